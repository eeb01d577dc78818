import Identity
import Pipelines
import Primitives
import TestVectors
import Testing
import Wire

/// One side of a whole request, to which a test passes messages.
private final class Side {
    var core: PipelineCore
    let record: NodeRecord
    private(set) var events: [PipelineEvent] = []
    var now = Instant.origin + .seconds(1)

    /// Has the keys of `Node(number)` in `Tests/Vectors/pipelines.py`.
    init(_ number: UInt8, model: Digest) {
        let keys = NodeKeys(
            signingSeed: Bytes32([UInt8](repeating: number, count: 32)),
            agreementSecret: Bytes32([UInt8](repeating: number + 100, count: 32)), puzzleNonce: 0)
        record = NodeRecord(
            keys: keys, sequence: 1, addresses: [PeerAddress(10, 0, 0, number, port: 4_000)],
            flags: .linkAware, reach: Reach(), capabilities: .generates)
        core = PipelineCore(keys: keys, record: record, puzzleBitCount: 0, firstNumber: 1)
        let all = Holding(model: model, layers: LayerRange(0, 6), layerCount: 6, hasEnds: true)
        core.server.setHoldings([all], acceptsStages: true)
    }

    /// Returns the messages that a call sends, with a driver that opens every KV cache.
    @discardableResult
    func act(_ body: (inout PipelineCore, Instant, inout MessageQueue) -> Void) -> [[UInt8]] {
        var outgoing = MessageQueue()
        body(&core, now, &outgoing)
        while let event = core.nextEvent() {
            events.append(event)
            guard case .stage(.openCache(let offer)) = event else { continue }
            core.finish(
                .cacheOpened(offer.request, refusal: nil, hasCachedRows: false), at: now,
                into: &outgoing)
        }
        var sent: [[UInt8]] = []
        while let message = outgoing.next() { sent.append(message.bytes) }
        return sent
    }

    @discardableResult
    func receive(_ messages: [[UInt8]], from peer: NodeID) -> [[UInt8]] {
        var sent: [[UInt8]] = []
        for bytes in messages { sent += act { $0.receive(bytes, from: peer, at: $1, into: &$2) } }
        return sent
    }

    var isHalted: Bool { events.contains { if case .stage(.halt) = $0 { true } else { false } } }

    var orders: [GenerationOrder] {
        events.compactMap { if case .stage(.generate(_, let order)) = $0 { order } else { nil } }
    }

    /// Has the driver report on the latest order.
    func advance(
        to position: Int, _ tokens: [Int] = [], isLast: Bool = false, microseconds: UInt64 = 0
    ) throws -> [[UInt8]] {
        let order = try #require(orders.last)
        var progress = GenerationProgress(position: position, isLast: isLast)
        progress.tokens = tokens
        (progress.figures.cachedCount, progress.figures.microseconds) = (32, microseconds)
        (progress.figures.draftedCount, progress.figures.acceptedCount) = (3, 1)
        (progress.figures.plainMicroseconds, progress.figures.logitSum) = (250, 0xCAFE_F00D)
        return act {
            $0.finish(.generated(order.request, seat: order.seat, progress), at: $1, into: &$2)
        }
    }

    var progress: [GenerationProgress] {
        events.compactMap { if case .generated(_, let new) = $0 { new } else { nil } }
    }

    /// The steps that this side has counted.
    var steps: [CountedStep] {
        events.flatMap { event -> [CountedStep] in
            switch event {
            case .delivered(_, let steps), .computed(_, let steps): steps
            default: []
            }
        }
    }

    var losses: [LossCause] {
        events.flatMap { event -> [LossCause] in
            if case .broken(_, let losses) = event { losses.map(\.cause) } else { [] }
        }
    }
}

@Suite struct `a stage that generates by itself` {
    private static let model = Digest(Bytes32(Array(repeating: 7, count: 32)))
    private static let stop = 2

    /// An entry that has ordered up to 20 tokens after a prompt of 70, and its stage.
    private func ordered(reportCount: Int = 1) -> (entry: Side, stage: Side, id: RequestID) {
        let (entry, stage) = (Side(1, model: Self.model), Side(2, model: Self.model))
        let id = entry.core.client.newRequest()
        let offer = entry.act {
            $0.client.open(
                id, model: Self.model,
                chain: [StageAssignment(record: stage.record, layers: LayerRange(0, 6))],
                hiddenSize: 2, positionLimit: 100, at: $1, into: &$2)
        }
        entry.receive(stage.receive(offer, from: entry.record.id), from: stage.record.id)
        var order = GenerationOrder(
            id, position: 0, ids: Array(100..<170), promptCount: 70, tokenLimit: 20,
            stopIDs: [Self.stop], sampling: [])
        order.reportCount = reportCount
        stage.receive(
            entry.act { $0.client.place(order, vocabularySize: 1_000, at: $1, into: &$2) },
            from: entry.record.id)
        return (entry, stage, id)
    }

    @Test func `answers with the bytes of another implementation`() throws {
        let (plain, vectors) = (try ByteVectors("pipelines.json"), try ByteVectors("orders.json"))
        let stage = Side(2, model: Digest(try plain.raw("modelDigest")))
        let entry = NodeID(try plain.raw("entryID"))
        func reply(to name: String) throws -> [[UInt8]] {
            stage.receive([try vectors[name]], from: entry)
        }
        stage.receive([try plain["openLastStage"]], from: entry)
        #expect(try reply(to: "generateTooMuch") == [vectors["declined"]])
        #expect(try reply(to: "generate").isEmpty)
        let order = try #require(stage.orders.first)
        #expect(order.ids == Array(120..<154) && order.promptCount == 33 && order.tokenLimit == 7)
        #expect(try order.stopIDs == [2, 1_000] && order.sampling == vectors["sampling"])
        #expect(try stage.advance(to: 32).isEmpty && stage.advance(to: 34, [7]).isEmpty)
        #expect(try stage.advance(to: 35, [300], microseconds: 600) == [vectors["generated"]])
        #expect(try reply(to: "halt").isEmpty)
        #expect(stage.isHalted)
        #expect(
            try stage.advance(to: 36, [9], isLast: true, microseconds: 900) == [vectors["halted"]])
        #expect(try reply(to: "generate") == [vectors["repeated"]] && stage.orders.count == 1)
        #expect(try stage.receive([plain["closeLastStage"]], from: entry) == [vectors["receipt"]])
    }

    @Test(arguments: 0..<50)
    func `is paid the same steps, however it divides its work and its reports arrive`(seed: UInt64)
        throws
    {
        var random = SeededRandom(seed: seed)
        let (entry, stage, id) = ordered(reportCount: 1 + random.below(4))
        var (reports, position) = ([[UInt8]](), 1 + random.below(30))
        while position < 70 {
            reports += try stage.advance(to: position)
            position += 1 + random.below(30)
        }
        let tokens = Array(500..<512) + [Self.stop]
        var count = 0
        while count < tokens.count {
            let new = Array(tokens[count...].prefix(1 + random.below(3)))
            count += new.count
            reports += try stage.advance(to: 69 + count, new, isLast: count == tokens.count)
        }
        reports += reports.prefix(2)
        while !reports.isEmpty {
            entry.receive([reports.remove(at: random.below(reports.count))], from: stage.record.id)
        }
        #expect(entry.progress.flatMap(\.tokens) == tokens)
        #expect(entry.progress.map(\.isLast).firstIndex(of: true) == entry.progress.count - 1)
        let expected = [0..<32, 32..<64, 64..<70] + (70..<82).map { $0..<$0 + 1 }
        #expect(stage.steps.map(\.positions) == expected && entry.steps == stage.steps)
        #expect(stage.steps.filter(\.isCached).map(\.index) == [0])
        #expect(entry.core.client.acceptsOrder(id) == true)
    }

    @Test(arguments: [false, true])
    func `gets no other order if it declines one, unless the entry has halted it`(isHalted: Bool)
        throws
    {
        let (entry, stage, id) = ordered()
        if isHalted { stage.receive(entry.act { $0.client.halt(id, into: &$2) }, from: id.entry) }
        entry.receive(try stage.advance(to: 0, isLast: true), from: stage.record.id)
        #expect(entry.core.client.acceptsOrder(id) == isHalted)
    }

    @Test(arguments: [(1, 6, false), (1, 7, true), (32, 14, false), (32, 15, true)])
    func `stops for an entry that has gone silent`(reportCount: Int, seconds: Int, stops: Bool) {
        let (_, stage, id) = ordered(reportCount: reportCount)
        stage.act { core, now, _ in
            core.server.haltIfAbandoned(id, heardAt: now, at: now + .seconds(seconds))
        }
        #expect(stage.isHalted == stops)
    }

    @Test func `takes steps from where it has given up an order`() throws {
        let (entry, stage, id) = ordered()
        #expect(entry.core.client.acceptsStep(id) == false)
        entry.receive(try stage.advance(to: 40, isLast: true), from: stage.record.id)
        #expect(entry.steps.map(\.positions) == [0..<32, 32..<40])
        let step = entry.act {
            _ = $0.step(
                id, position: 40, rowCount: 1, resultCount: 0, rows: Array(repeating: 0, count: 8),
                at: $1, into: &$2)
        }
        stage.receive(step, from: id.entry)
        guard case .stage(.compute(_, let next)) = stage.events.last else {
            Issue.record("The step does not run.")
            return
        }
        #expect(next.index == 2 && next.position == 40)
    }

    @Test(arguments: [(70, [1_000]), (90, Array(500..<521)), (70, [])])
    func `is replaced if it reports what can't be`(position: Int, tokens: [Int]) throws {
        let (entry, stage, _) = ordered()
        entry.receive(try stage.advance(to: position, tokens), from: stage.record.id)
        #expect(entry.losses == [.failed(.computeFailed)] && entry.progress.isEmpty)
    }

    @Test func `repeats the reports that an outage has swallowed`() throws {
        let (entry, stage, _) = ordered()
        entry.receive(try stage.advance(to: 70, [500]), from: stage.record.id)
        _ = try stage.advance(to: 72, [501, 502])
        var messages: [[UInt8]] = []
        while entry.losses.isEmpty || messages.isEmpty {
            entry.now = entry.core.nextDeadline
            messages = entry.act { $0.fire(at: $1, into: &$2) }
        }
        while !messages.isEmpty {
            let replies = stage.receive(messages, from: entry.record.id)
            messages = entry.receive(replies, from: stage.record.id)
        }
        #expect(entry.losses == [.silent] && stage.orders.count == 1)
        #expect(entry.progress.flatMap(\.tokens) == [500, 501, 502] && entry.steps == stage.steps)
    }
}
