import Foundation
import Identity
import Pipelines
import Primitives
import TestFigures
import Testing
import Wire

/// `BORED_LIAR_MOVES` sets how many moves each seed makes.
private let moveCount =
    ProcessInfo.processInfo.environment["BORED_LIAR_MOVES"].flatMap { Int($0) } ?? 20_000

/// A node whose peers are all dishonest. Its own shell is correct but slow.
private struct Victim: ~Copyable {
    var liar: Liar
    var core: PipelineCore
    var now = Instant.origin + .seconds(1)
    private var outgoing = MessageQueue()
    /// The work that the shell has not finished yet.
    private var pending: [StageWork] = []
    /// The position of the next step in each of the victim's own requests.
    private var positions: [RequestID: Int] = [:]
    private(set) var doneCount = 0

    init(seed: UInt64) {
        liar = Liar(seed: seed)
        core = PipelineCore(
            keys: liar.nodes[0].keys, record: liar.nodes[0].record, puzzleBitCount: 0,
            firstNumber: 1, keptByteLimit: 400)
        serve()
    }

    private mutating func serve() {
        let holding = Holding(
            model: liar.model, layers: LayerRange(0, Liar.layerCount),
            layerCount: Liar.layerCount, hasEnds: true)
        core.server.setHoldings([holding], acceptsStages: true)
    }

    private mutating func below(_ bound: Int) -> Int { liar.random.below(bound) }

    mutating func turn() {
        now = now + .microseconds(below(200) == 0 ? below(5_000_000) : below(4_000))
        switch below(100) {
        case 0: open()
        case 1: core.peerLost(liar.nodes[liar.someone()].keys.id, at: now, into: &outgoing)
        case 2 where below(20) == 0:
            core.server.migrateAll(
                computeUntil: now + .milliseconds(50), until: now + .seconds(1), at: now,
                into: &outgoing)
        case 3 where below(20) == 0: serve()
        case 4, 5: send()
        case 6...30: answerPending()
        default:
            let message = liar.message()
            core.receive(message.bytes, from: message.from, at: now, into: &outgoing)
        }
        settle()
        if core.nextDeadline <= now { core.fire(at: now, into: &outgoing) }
        settle()
    }

    private mutating func open() {
        guard core.client.requestCount < 3 else { return }
        let chain = [liar.link(LayerRange(0, 3)), liar.link(LayerRange(3, 6))]
        let id = core.client.newRequest()
        core.client.open(
            id, model: liar.model, chain: chain, hiddenSize: Liar.hiddenSize, positionLimit: 64,
            at: now, into: &outgoing)
        positions[id] = 0
    }

    private mutating func send() {
        let ids = positions.keys.sorted { $0.number < $1.number }
        guard let id = ids.randomElement(using: &liar.random) else { return }
        let position = min(positions[id] ?? 0, 50)
        let rowCount = 1 + below(4)
        let isSent = core.step(
            id, position: position, rowCount: rowCount, resultCount: below(rowCount + 1),
            rows: [UInt8](repeating: 9, count: rowCount * 4 * Liar.hiddenSize),
            mayBeCached: below(2) == 0, at: now, into: &outgoing)
        if isSent { positions[id] = position + rowCount }
    }

    /// Drains the core's events and messages.
    private mutating func settle() {
        while let event = core.nextEvent() { take(event) }
        while let letter = outgoing.next() { liar.note(letter) }
    }

    private mutating func take(_ event: PipelineEvent) {
        switch event {
        case .stage(.closeCache(let id)):
            pending.removeAll { work in
                if case .compute(_, let step) = work { return step.request == id }
                return false
            }
        case .stage(let work): pending.append(work)
        case .broken(let id, let losses):
            for loss in losses {
                let isFilled = core.client.replace(
                    id, layers: loss.layers, with: [liar.link(loss.layers)], at: now,
                    into: &outgoing)
                guard !isFilled || below(8) == 0 else { continue }
                core.client.cancel(id, into: &outgoing)
                positions[id] = nil
                return
            }
        case .leaving(let id, let node, let layers):
            core.client.migrate(id, from: node, to: liar.link(layers), at: now, into: &outgoing)
        case .rewound(let id): positions[id] = 0
        case .stepDone: doneCount += 1
        case .failed(let id, _): positions[id] = nil
        default: break
        }
    }

    private mutating func answerPending() {
        guard !pending.isEmpty else { return }
        switch pending.remove(at: below(pending.count)) {
        case .openCache(let offer):
            let refusal: RefusalReason? = below(10) == 0 ? .memory : nil
            core.finish(
                .cacheOpened(offer.request, refusal: refusal, hasCachedRows: below(2) == 0),
                at: now,
                into: &outgoing)
        case .compute(_, let step):
            if step.isHashed, below(2) == 0 {
                core.finish(.rowsNotKnown(step), at: now, into: &outgoing)
                return
            }
            let output = [UInt8](repeating: 7, count: step.outputCount * 4 * Liar.hiddenSize)
            core.finish(
                .computed(step, output: below(30) == 0 ? nil : output, microseconds: 5), at: now,
                into: &outgoing)
        case .exportCache(let id, let from, let end):
            let bytes: [UInt8]? = below(10) == 0 ? nil : [1, 2, 3]
            let upTo = from + 1 + below(max(1, end - from))
            core.finish(
                .cacheExported(id, from: from, upTo: upTo, bytes: bytes), at: now, into: &outgoing)
        case .tagRows(let tags):
            core.finish(.prefixRestored(tags.request, count: 0), at: now, into: &outgoing)
        case .importCache(let id, let from, _):
            let position = below(10) == 0 ? nil : from + 1 + below(3)
            core.finish(.cacheImported(id, position: position), at: now, into: &outgoing)
        case .generate(_, let order):
            var progress = GenerationProgress(position: order.ids.count, isLast: below(2) == 0)
            progress.tokens = [1]
            core.finish(
                .generated(order.request, seat: order.seat, progress), at: now, into: &outgoing)
        case .closeCache, .halt: break
        }
    }
}

@Suite struct `a node between liars` {
    @Test(.slow, arguments: 0..<40) func `lives on, whatever they say in whatever order`(seed: Int)
    {
        var victim = Victim(seed: UInt64(seed))
        for _ in 0..<moveCount { victim.turn() }
        let counters = victim.core.counters
        // The messages were well-formed enough for both the client and the server to do work.
        #expect(counters.stagesOpened > 20 && counters.stepsRun > 20, "\(counters)")
        #expect(victim.doneCount > 5 && counters.requestsRepaired > 0, "\(counters)")
    }
}
