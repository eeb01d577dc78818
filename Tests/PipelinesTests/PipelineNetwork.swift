import Identity
import Pipelines
import Primitives
import TestNetwork
import Wire

/// A simulated entry and stage nodes. Messages take half a millisecond each way, and layers a
/// millisecond. Every node runs the production core, without sessions.
final class PipelineNetwork: VirtualNetwork<NodeID, PipelineNetwork.Member> {
    /// A node's pipeline core and the state of its simulated shell.
    final class Member: NetworkNode<NodeID> {
        let keys: NodeKeys
        let record: NodeRecord
        let layers: LayerRange
        var core: PipelineCore
        var caches: [RequestID: TinyCache] = [:]
        var stepTime = Interval.milliseconds(1)
        /// The most steps of one request that the shell held at once.
        var handedMaximum = 0
        /// Whether the shell abandons the steps that it is running.
        var abandons = false
        /// The prefix cache; nil if this member has none.
        var kept: [Digest: KeptRow]?
        /// Whether the member falsely claims to have cached prefixes.
        var boasts = false
        var keptStepCount = 0
        /// The duration of a prefix cache lookup.
        var lookupTime = Interval.microseconds(10)
        /// How long an exported part of a KV cache takes to reach the core.
        var exportTime = Interval.microseconds(10)
        var partPositionCount = 10

        init(_ number: Int, layers: LayerRange, keptByteLimit: Int) {
            keys = .seeded(UInt64(40 + number))
            record = NodeRecord(
                keys: keys, sequence: 1,
                addresses: [PeerAddress(127, 0, 0, 1, port: UInt16(7_000 + number))])
            self.layers = layers
            core = PipelineCore(
                keys: keys, record: record, puzzleBitCount: 0, firstNumber: 1,
                keptByteLimit: keptByteLimit)
            super.init(address: keys.id)
        }

        override var nextDeadline: Instant { core.nextDeadline }

        var link: StageAssignment { StageAssignment(record: record, layers: layers) }
    }

    static let hiddenSize = 2
    static let rowByteCount = hiddenSize * 4
    let model = Digest(Bytes32(first: 1, second: 2, third: 3, fourth: 4))
    let layerCount: Int
    var members: [Member] { nodes }

    // The state of the entry's shell.
    var request: RequestID?
    var steps: [(position: Int, rowCount: Int, rows: [UInt8])] = []
    var expected: [[UInt8]] = []
    var results: [[UInt8]] = []
    var resultTimes: [Instant] = []
    var sentStepCount = 0
    var decodeCount = 0
    /// The draft tokens per decoding step. Alternately none and one of them is accepted.
    var draftCount = 0
    private var promptCount = 0
    var alone: TinyCache
    var losses: [StageLoss] = []
    var receipts: [StageReceipt] = []
    var failure: RequestFailure?
    var repairCount = 0
    var rewindCount = 0
    /// The source and successor of each completed migration.
    var migrations: [[Int]] = []
    /// The members that failed as successors.
    var lostSuccessors: [Int] = []
    /// The number of positions that successors received.
    var inheritedPositions = 0
    /// Chooses a leaving stage's successor; nil for none.
    var successors: (PipelineNetwork, LayerRange) -> StageAssignment? = { network, layers in
        network.spareSuccessor(for: layers, besides: [])
    }
    /// Observes each message (kind, sender, recipient) as it is sent. Returning false drops it.
    var onMessage: (PipelineNetwork, UInt8, Int, Int) -> Bool = { _, _, _, _ in true }
    /// Chooses the stages that fill a gap; nil leaves it open until the next attempt.
    var filler: (PipelineNetwork, LayerRange) -> [StageAssignment]? = { network, gap in
        network.spare(for: gap)
    }

    /// Member 0 is the entry; the others hold `layers`, one each.
    init(layerCount: Int, _ layers: [LayerRange], keptByteLimit: Int = Limits.keptByteCount) {
        self.layerCount = layerCount
        alone = TinyCache(layers: LayerRange(0, layerCount))
        super.init(seed: 1)
        link = SimulatedLink(latency: .microseconds(500))
        nodes = ([LayerRange(0, 0)] + layers).enumerated().map { number, layers in
            Member(number, layers: layers, keptByteLimit: keptByteLimit)
        }
        filter = { [unowned self] packet in
            guard let sender = index(of: packet.from), let recipient = index(of: packet.to) else {
                return false
            }
            return onMessage(self, packet.bytes[0], sender, recipient)
        }
        for number in members.indices.dropFirst() { accept(number) }
    }

    // MARK: the environment

    private func index(of id: NodeID) -> Int? { nodes.firstIndex { $0.address == id } }

    func after(_ time: Interval, _ act: @escaping (PipelineNetwork) -> Void) {
        schedule(after: time) { [unowned self] in act(self) }
    }

    func isUp(_ number: Int) -> Bool { nodes[number].isUp && !nodes[number].isPaused }
    func kill(_ number: Int) { nodes[number].isUp = false }
    func pause(_ number: Int) { pause(nodes[number]) }
    func wake(_ number: Int) { resume(nodes[number]) }

    func run(_ time: Interval, until isDone: (PipelineNetwork) -> Bool = { _ in false }) {
        run(for: time) { isDone(self) }
    }

    /// Simulates the owner's return: the member computes for `serve` more milliseconds, and keeps
    /// its state for `keep`.
    func drain(_ number: Int, serve: Int = 500, keep: Int = 2_000) {
        speak(number) { core, now, outgoing in
            core.server.migrateAll(
                computeUntil: now + .milliseconds(serve), until: now + .milliseconds(keep),
                at: now, into: &outgoing)
        }
    }

    /// Lets the member accept stages, including after a drain.
    func accept(_ number: Int) {
        let holding = Holding(
            model: model, layers: members[number].layers, layerCount: layerCount, hasEnds: false)
        members[number].core.server.setHoldings([holding], acceptsStages: true)
    }

    /// Tells all other members that their session with this node has ended.
    func tellLost(_ number: Int) {
        let id = members[number].keys.id
        for member in members.indices where member != number && members[member].isUp {
            speak(member) { core, now, outgoing in core.peerLost(id, at: now, into: &outgoing) }
        }
    }

    override func receive(_ packet: Packet, at member: Member) {
        speak(member) { core, now, outgoing in
            core.receive(packet.bytes, from: packet.from, at: now, into: &outgoing)
        }
    }

    override func fire(_ member: Member) {
        speak(member) { core, now, outgoing in core.fire(at: now, into: &outgoing) }
    }

    /// Runs `finish` on a member after a simulated compute time.
    func work(_ number: Int, for time: Interval, _ finish: @escaping () -> Void) {
        schedule(after: time) { [unowned self] in perform(at: nodes[number], finish) }
    }

    /// Completes a step. The queued step then starts, unless the member abandons them all.
    func computed(_ id: RequestID, _ step: Step, _ output: [UInt8]?, by number: Int) {
        let member = members[number]
        var given = [(step, member.abandons ? nil : output)]
        if member.caches[id]?.steps.first == step {
            if member.abandons {
                member.caches[id]?.truncate(to: step.position)
                given += member.caches[id]?.steps.dropFirst().map { ($0, nil) } ?? []
                member.caches[id]?.steps = []
            } else {
                member.caches[id]?.steps.removeFirst()
                if let next = member.caches[id]?.steps.first { run(next, by: number) }
            }
        }
        for (step, output) in given {
            speak(number) { core, now, outgoing in
                core.finish(
                    .computed(step, output: output, microseconds: 5), at: now, into: &outgoing)
            }
        }
    }

    private func run(_ step: Step, by number: Int) {
        let member = members[number]
        var output: [UInt8]?
        if let position = member.caches[step.request]?.position, position > step.position {
            member.caches[step.request]?.truncate(to: step.position)
        }
        if step.isHashed { return look(up: step, by: number) }
        if member.caches[step.request]?.position == step.position {
            let whole =
                member.caches[step.request]?.run(step.rows, PipelineNetwork.rowByteCount) ?? []
            member.keep(whole, of: step)
            output = whole.suffix(step.outputCount * PipelineNetwork.rowByteCount)
        }
        work(number, for: member.stepTime) { [unowned self, output] in
            computed(step.request, step, output, by: number)
        }
    }

    @discardableResult
    func speak<Value>(
        _ number: Int, _ body: (inout PipelineCore, Instant, inout MessageQueue) -> Value
    ) -> Value { speak(nodes[number], body) }

    @discardableResult
    private func speak<Value>(
        _ member: Member, _ body: (inout PipelineCore, Instant, inout MessageQueue) -> Value
    ) -> Value {
        var outgoing = MessageQueue()
        let value = body(&member.core, now, &outgoing)
        while let event = member.core.nextEvent() { answer(event, of: member, &outgoing) }
        send(&outgoing, from: member)
        return value
    }

    private func answer(_ event: PipelineEvent, of member: Member, _ outgoing: inout MessageQueue) {
        switch event {
        case .stage(.openCache(let offer)):
            let hashes = PrefixHashes(
                entry: offer.request.entry, model: offer.model, layer: offer.layers.lower)
            member.caches[offer.request] = TinyCache(layers: offer.layers, hashes: hashes)
            let hasCachedRows = member.boasts || member.kept?.isEmpty == false
            member.core.finish(
                .cacheOpened(offer.request, refusal: nil, hasCachedRows: hasCachedRows), at: now,
                into: &outgoing)
        case .stage(.compute(_, let step)):
            member.caches[step.request]?.steps.append(step)
            let handedCount = member.caches[step.request]?.steps.count ?? 0
            member.handedMaximum = max(member.handedMaximum, handedCount)
            if handedCount == 1, let number = index(of: member.address) {
                run(step, by: number)
            }
        case .stage(.exportCache(let id, let from, let end)):
            let end = min(end, from + member.partPositionCount)
            let bytes = member.caches[id]?.bytes(of: from..<end)
            let result = StageResult.cacheExported(id, from: from, upTo: end, bytes: bytes)
            guard let number = index(of: member.address) else { return }
            work(number, for: member.exportTime) { [unowned self] in
                speak(number) { core, now, outgoing in
                    _ = core.finish(result, at: now, into: &outgoing)
                }
            }
        case .restored, .generated, .stage(.tagRows), .stage(.generate),
            .stage(.halt):
            break
        case .stage(.importCache(let id, let from, let bytes)):
            let position = member.caches[id]?.append(bytes, at: from)
            inheritedPositions += (position ?? from) - from
            member.core.finish(
                .cacheImported(id, position: position), at: now, into: &outgoing)
        case .leaving(let id, let node, let layers):
            guard let successor = successors(self, layers) else { return }
            member.core.client.migrate(id, from: node, to: successor, at: now, into: &outgoing)
        case .migrated(_, let from, let to):
            migrations.append(
                [from, to].compactMap { id in members.firstIndex { $0.keys.id == id } })
        case .stage(.closeCache(let id)): member.caches[id] = nil
        case .opened: sendSteps(&outgoing)
        case .stepDone(let step): receive(step, &outgoing)
        case .broken(_, let lost):
            losses += lost
            fill(&outgoing)
        case .repaired: repairCount += 1
        case .hopReport, .delivered, .computed, .ended: break
        case .rewound:
            rewindCount += 1
            sentStepCount = 0
            results = []
            sendSteps(&outgoing)
        case .failed(_, let why): failure = why
        case .receipt(let receipt): receipts.append(receipt)
        case .testimony: break
        case .successorLost(_, let node, _):
            lostSuccessors += members.indices.filter { members[$0].keys.id == node }
        case .meet, .layersWanted, .overdue: break
        }
    }

    // MARK: the entry's shell

    /// Opens a request over `chain` and generates: prompt steps with the given token counts, then
    /// `decodeCount` decoding steps, each derived from the previous result.
    func ask(_ chain: [StageAssignment], prompt: [Int], decodeCount: Int) {
        self.decodeCount = decodeCount
        promptCount = prompt.count
        var byte = UInt8(1)
        for rowCount in prompt {
            var rows: [UInt8] = []
            for _ in 0..<rowCount * PipelineNetwork.rowByteCount {
                rows.append(byte)
                byte = byte &* 5 &+ 1
            }
            addStep(rows)
        }
        request = speak(0) { core, now, outgoing in
            let id = core.client.newRequest()
            core.client.open(
                id, model: model, chain: chain, hiddenSize: PipelineNetwork.hiddenSize,
                positionLimit: 4_096,
                at: now, into: &outgoing)
            return id
        }
    }

    func addStep(_ rows: [UInt8]) {
        let rowCount = rows.count / PipelineNetwork.rowByteCount
        // Draft steps need all their results, and prompt steps some or none.
        let wanted = steps.count % 3 + (steps.count + 1 == promptCount ? 1 : 0)
        let resultCount = steps.count < promptCount ? min(rowCount, wanted) : rowCount
        steps.append((alone.position, rowCount, rows))
        expected.append(alone.run(rows, outputCount: resultCount))
    }

    private func sendSteps(_ outgoing: inout MessageQueue) {
        guard let request else { return }
        while sentStepCount < steps.count {
            let step = steps[sentStepCount]
            let isSent = members[0].core.step(
                request, position: step.position, rowCount: step.rowCount,
                resultCount: expected[sentStepCount].count / PipelineNetwork.rowByteCount,
                rows: step.rows,
                mayBeCached: sentStepCount < promptCount, at: now, into: &outgoing)
            guard isSent else { return }
            sentStepCount += 1
        }
    }

    private func receive(_ step: Step, _ outgoing: inout MessageQueue) {
        results.append(step.rows)
        resultTimes.append(now)
        if results.count == steps.count, decodeCount > 0 {
            decodeCount -= 1
            let isPrompt = results.count <= promptCount
            let held = isPrompt ? step.rowCount - 1 : min(draftCount, decodeCount % 2)
            alone.truncate(to: step.position + held + 1)
            let row = Array(
                step.rows.dropFirst(held * PipelineNetwork.rowByteCount).prefix(
                    PipelineNetwork.rowByteCount))
            let guesses = (0..<draftCount * PipelineNetwork.rowByteCount).map {
                UInt8($0 & 0xFF) ^ row[0]
            }
            addStep(row + guesses)
        }
        sendSteps(&outgoing)
    }

    /// Fills every gap that can be filled, and retries the others soon.
    private func fill(_ outgoing: inout MessageQueue) {
        guard let request else { return }
        for gap in gaps(of: request) {
            if let links = filler(self, gap) {
                members[0].core.client.replace(
                    request, layers: gap, with: links, at: now, into: &outgoing)
            } else {
                after(.milliseconds(200)) { network in network.tryAgain() }
            }
        }
    }

    private func tryAgain() {
        guard let request else { return }
        for gap in gaps(of: request) {
            guard let links = filler(self, gap) else {
                after(.milliseconds(200)) { network in network.tryAgain() }
                continue
            }
            speak(0) { core, now, outgoing in
                core.client.replace(request, layers: gap, with: links, at: now, into: &outgoing)
            }
        }
    }

    func close() {
        guard let request else { return }
        speak(0) { core, now, outgoing in core.client.close(request, at: now, into: &outgoing) }
    }

    /// Whether generation finished, with the same results as on a single machine.
    var isRight: Bool { decodeCount == 0 && results == expected }
    var isDone: Bool { decodeCount == 0 && results.count == expected.count }

    /// The longest wait between two results.
    var longestStall: Interval {
        zip(resultTimes.dropFirst(), resultTimes).map { $0.since($1) }.max() ?? .zero
    }
}
