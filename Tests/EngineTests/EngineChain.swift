import Engine
import Grammars
import Identity
import MeshNode
import Pipelines
import Platform
import Primitives
import Store
import Tensors
import Transformers
import Wire

/// A simulated chain: an entry and three stages, each with a spare node, all running a model's real
/// layers. The production cores exchange messages on one thread in virtual time.
final class EngineChain {
    final class Member {
        let record: NodeRecord
        let layers: LayerRange
        let engine: StageEngine
        /// How many tokens an engine drafts depends on how long its steps take.
        let clock = TestClock()
        var core: PipelineCore
        var isUp = true

        init(
            _ number: Int, layers: LayerRange, cacheByteLimit: Int, keepTime: Interval,
            isOlder: Bool = false, disk: DiskCache? = nil
        ) throws {
            let keys = NodeKeys.make(
                entropy: Array(repeating: UInt8(number + 1), count: 64), puzzleBitCount: 0,
                suite: .simulated)
            record = NodeRecord(
                keys: keys, sequence: 1,
                addresses: [PeerAddress(127, 0, 0, 1, port: UInt16(7_000 + number))],
                flags: .linkAware, reach: Reach(),
                capabilities: [
                    .quantizedCache, .restoresPrefixes, .generates, isOlder ? [] : .tentativeSteps,
                ])
            self.layers = layers
            core = PipelineCore(keys: keys, record: record, puzzleBitCount: 0, firstNumber: 1)
            engine = StageEngine(
                kernels: Kernels(level: .detected), pool: try ThreadPool(threadCount: 1),
                cacheByteLimit: cacheByteLimit, keepTime: keepTime, disk: disk, clock: clock.now)
        }

        var assignment: StageAssignment { StageAssignment(record: record, layers: layers) }
    }

    static let model = Digest(Bytes32(Array(repeating: 7, count: 32)))
    let shape: ModelShape
    private let ends: EmbeddingAndHead
    /// The entry, the three stages, and the spare holders of the same layers.
    let members: [Member]
    private var letters: [(bytes: [UInt8], from: Int, to: NodeID)] = []
    private var now = Instant.origin + .seconds(1)
    /// Actions to perform once the response reaches a given number of tokens.
    var plan: [(tokenCount: Int, act: (EngineChain) -> Void)] = []
    private(set) var losses: [StageLoss] = []
    private(set) var migrationCount = 0
    /// The number of steps that were in flight at each kill.
    private(set) var killedStepCounts: [Int] = []
    /// The sizes of the messages that each member has sent.
    private(set) var sentByteCounts: [Int: [Int]] = [:]

    // The entry's request.
    private(set) var id: RequestID?
    private(set) var generation: Generation
    private let stageCount: Int
    var cacheKey: Digest?
    /// Whether the entry has an only stage generate the tokens, and whether stages can do that.
    var placesOrders = false
    var storesHead = true
    /// The tokens that a stage is told to expect, as for a backlog's task.
    var expectedIDs: [Int] = []
    /// What stages compile constraints with. Without it, they decline such orders.
    var compiler: ConstraintCompiler?
    private var hasOrder = false
    private var tags: TagSequence?
    /// The length of each prefix that the stages have restored.
    private(set) var restoredCounts: [Int] = []
    /// The files that stages have asked to have copied when their requests ended.
    private(set) var wantedNames: [Digest] = []
    /// Runs once, when a stage is in the middle of restoring.
    var whileRestoring: ((EngineChain) -> Void)?
    private var drafter: (any Drafter)?
    /// The generation's clock, by which a round trip is long and the stages are fast.
    private var draftTime = Instant.origin
    private var inFlight: [Generation.Rows] = []
    private var waiting: Generation.Rows?
    private var hidden: FloatBuffer
    private var scratch: HeadScratch

    /// - Parameters:
    ///   - holderCount: how many nodes hold each third of the layers.
    ///   - olderMembers: the members that predate tentative steps.
    ///   - disk: the cache that all stages share. With it, the entry uses cache tags.
    ///   - bounds: where the stages begin and end, if not at thirds.
    init(
        _ model: LocalModel, pieces: [WeightBytes], holderCount: Int = 2, olderMembers: [Int] = [],
        cacheByteLimit: Int = 1 << 28, keepTime: Interval = .zero, disk: DiskCache? = nil,
        bounds: [Int]? = nil
    ) throws {
        shape = model.shape
        ends = model.ends
        let count = shape.layerCount
        var members = [
            try Member(0, layers: shape.layers, cacheByteLimit: 1, keepTime: .zero)
        ]
        let bounds = bounds ?? (0...3).map { count * $0 / 3 }
        (stageCount, cacheKey) = (bounds.count - 1, disk.map { _ in Self.model })
        for number in 0..<stageCount * holderCount {
            let layers = LayerRange(bounds[number % stageCount], bounds[number % stageCount + 1])
            let member = try Member(
                number + 1, layers: layers, cacheByteLimit: cacheByteLimit, keepTime: keepTime,
                isOlder: olderMembers.contains(number + 1), disk: disk)
            _ = try member.engine.load(
                Self.model, shape: shape, layers: layers, pieces: Array(pieces[layers.range]))
            let holding = Holding(
                model: Self.model, layers: layers, layerCount: count, hasEnds: false)
            member.core.server.setHoldings([holding], acceptsStages: true)
            members.append(member)
        }
        self.members = members
        generation = try Generation(
            promptIDs: [1], settings: GenerationSettings(), vocabularySize: shape.vocabularySize,
            contextLength: shape.contextLength)
        hidden = FloatBuffer(count: Limits.promptStepRowCount * shape.rowSize)
        scratch = HeadScratch(shape: shape, rowCountMaximum: Limits.shortStepRowCount)
    }

    /// The number of tokens that stages served from the prefix cache.
    var sharedRowCount: Int {
        members.reduce(0) { $0 + Int($1.engine.counters.rowsShared) }
    }

    // MARK: stage failures

    /// Kills a stage's node and notifies its neighbors.
    func kill(stage: Int) {
        guard let number = member(ofStage: stage) else { return }
        members[number].isUp = false
        killedStepCounts.append(inFlight.count)
        let gone = members[number].record.id
        for other in members.indices where members[other].isUp {
            speak(other) { core, now, outgoing in core.peerLost(gone, at: now, into: &outgoing) }
        }
    }

    /// The owner of a stage's node is back.
    func reclaim(stage: Int, isAtOnce: Bool = false) {
        guard let number = member(ofStage: stage) else { return }
        if isAtOnce { members[number].engine.abandon(at: .origin) }
        speak(number) { core, now, outgoing in
            core.server.migrateAll(
                computeUntil: isAtOnce ? now : now + NodeSettings.reclaimServeTime,
                until: now + NodeSettings.reclaimKeepTime, at: now, into: &outgoing)
        }
    }

    /// Evicts the request from a stage, as if another request needed its memory.
    func drop(stage: Int) {
        guard let number = member(ofStage: stage), let id else { return }
        members[number].engine.close(id)
        speak(number) { core, now, outgoing in
            core.finish(.cacheDropped(id), at: now, into: &outgoing)
        }
    }

    private func member(ofStage stage: Int) -> Int? {
        guard let id else { return nil }
        let chain = members[0].core.client.chain(of: id)
        guard stage < chain.count else { return nil }
        return members.firstIndex { $0.record.id == chain[stage].node }
    }

    // MARK: generation

    /// Generates the response to a prompt, or a partial one if the chain stalls.
    func answer(
        to promptIDs: [Int], settings: GenerationSettings, draftedBy drafter: (any Drafter)? = nil
    ) throws -> [Int] {
        var settings = settings
        settings.prefillRowCount = Limits.promptStepRowCount
        settings.lastStepRowCount = Limits.promptLastStepRowCount
        generation = try Generation(
            promptIDs: promptIDs, settings: settings, vocabularySize: shape.vocabularySize,
            contextLength: shape.contextLength, shape: shape)
        self.drafter = drafter
        (inFlight, waiting) = ([], nil)
        let limit = generation.cachePositionCount
        id = speak(0) { core, now, outgoing in
            let id = core.client.newRequest()
            core.client.open(
                id, model: Self.model, chain: members[1...stageCount].map(\.assignment),
                hiddenSize: shape.rowSize, imageValueCount: imageValueCount, positionLimit: limit,
                precision: settings.precision, at: now, into: &outgoing)
            return id
        }
        var turnCount = 0
        while generation.finishReason == nil, turnCount < 100_000 {
            turn()
            turnCount += 1
        }
        if let id {
            sendTags(upTo: generation.acceptedCount, of: id)
            speak(0) { core, now, outgoing in core.client.close(id, at: now, into: &outgoing) }
        }
        for _ in 0..<100 { turn() }
        return Array(generation.answerIDs)
    }

    private var imageValueCount: Int { generation.images == nil ? 0 : shape.imageValueCount }

    /// Delivers a message, runs a batch, or advances time.
    private func turn() {
        if !letters.isEmpty {
            now = now + .microseconds(50)
            let letter = letters.removeFirst()
            guard let target = members.firstIndex(where: { $0.record.id == letter.to }),
                members[target].isUp, members[letter.from].isUp
            else { return }
            let sender = members[letter.from].record.id
            return speak(target) { core, now, outgoing in
                core.receive(letter.bytes, from: sender, at: now, into: &outgoing)
            }
        }
        if runEngines() { return }
        let next = members.filter(\.isUp).map { $0.core.nextDeadline }.min() ?? .never
        if next != .never { now = max(now, next) }
        for number in members.indices
        where members[number].isUp && members[number].core.nextDeadline <= now {
            speak(number) { core, now, outgoing in core.fire(at: now, into: &outgoing) }
        }
    }

    /// Runs the engines, and returns whether any had work.
    private func runEngines() -> Bool {
        var isBusy = false
        for number in members.indices.dropFirst() where members[number].isUp {
            var results: [StageResult] = []
            switch members[number].engine.runRound({ results.append($0) }) {
            case .again: isBusy = true
            case .wait(let until):
                isBusy = isBusy || until < members[number].clock.now() + .seconds(1)
            case .rest: break
            }
            for result in results { finish(result, by: number) }
        }
        return isBusy
    }

    private func finish(_ result: StageResult, by number: Int) {
        if case .blocksMissing(let id, _) = result {
            whileRestoring.take()?(self)
            members[number].engine.resumeRestoring(id)
        }
        speak(number) { core, now, outgoing in
            core.finish(result, at: now, into: &outgoing)
        }
    }

    @discardableResult
    private func speak<Value>(
        _ number: Int, _ body: (inout PipelineCore, Instant, inout MessageQueue) -> Value
    ) -> Value {
        var outgoing = MessageQueue()
        let value = body(&members[number].core, now, &outgoing)
        while let message = outgoing.next() {
            letters.append((message.bytes, number, message.recipient))
            sentByteCounts[number, default: []].append(message.bytes.count)
        }
        while let event = members[number].core.nextEvent() { take(event, of: number) }
        return value
    }

    private func take(_ event: PipelineEvent, of number: Int) {
        switch event {
        case .stage(let work): start(work, by: number)
        case .opened(let id): begin(id)
        case .repaired(let id): sendTags(upTo: 0, of: id)
        case .restored(_, let count):
            restoredCounts.append(count)
            generation.skip(count)
            sendRows()
        case .stepDone(let step): receive(step)
        case .generated(_, let progress):
            hasOrder = !progress.isLast
            if progress.tokens.isEmpty { generation.skip(progress.position) }
            for id in progress.tokens { generation.adopt(id) { _ in true } }
            goOn()
        case .broken(_, let losses):
            self.losses += losses
            fill()
        case .leaving(let id, let node, let layers):
            let chain = members[0].core.client.chain(of: id).map(\.node)
            let successor = members.dropFirst().first {
                $0.isUp && $0.layers == layers && !chain.contains($0.record.id)
            }
            guard let successor else { return }
            speak(0) { core, now, outgoing in
                core.client.migrate(
                    id, from: node, to: successor.assignment, at: now, into: &outgoing)
            }
        case .migrated: migrationCount += 1
        case .rewound(let id):
            (inFlight, waiting, hasOrder) = ([], nil, false)
            generation.rewind()
            begin(id)
        default: break
        }
    }

    /// Replaces lost stages with live nodes, preferring a different node.
    private func fill() {
        guard let id else { return }
        let client = members[0].core.client.gaps(of: id).map(\.layers)
        let chain = members[0].core.client.chain(of: id).map(\.node)
        for gap in client {
            let holders = members.dropFirst().filter { $0.isUp && gap.contains($0.layers) }
            let others = holders.filter { !chain.contains($0.record.id) }
            var links: [StageAssignment] = []
            while links.last?.layers.upper ?? gap.lower < gap.upper {
                let place = links.last?.layers.upper ?? gap.lower
                guard let next = (others + holders).first(where: { $0.layers.lower == place })
                else { return }
                links.append(next.assignment)
            }
            speak(0) { core, now, outgoing in
                core.client.replace(id, layers: gap, with: links, at: now, into: &outgoing)
            }
        }
    }

    // MARK: the shells

    private func start(_ work: StageWork, by number: Int) {
        let engine = members[number].engine
        switch work {
        case .openCache(let offer):
            var (refusal, hasCachedRows) = (StageRefusal?.none, false)
            do throws(StageRefusal) { hasCachedRows = try engine.open(offer) } catch {
                refusal = error
            }
            finish(
                .cacheOpened(
                    offer.request, refusal: refusal?.reason, hasCachedRows: hasCachedRows,
                    statePartCount: engine.statePartCount(of: offer.request)), by: number)
        case .compute(_, let step): engine.submit(step)
        case .exportCache(let id, let from, let end):
            let part = engine.exportPart(id, from: from, upTo: end)
            finish(
                .cacheExported(
                    id, from: from, upTo: part?.positions.upperBound ?? end, bytes: part?.bytes),
                by: number)
        case .importCache(let id, let from, let bytes):
            let position = engine.take(bytes, at: from, for: id)
            finish(.cacheImported(id, position: position), by: number)
        case .closeCache(let id): wantedNames += engine.close(id)
        case .tagRows(let tags): engine.tag(tags)
        case .generate(let offer, var order):
            order.expectedIDs = expectedIDs
            let needsHead =
                engine.begin(order)
                || engine.resume(order, with: try? compiler?.compile(order.constraints))
            if needsHead { engine.install(storesHead ? ends : nil, for: offer.model) }
        case .halt(let id): engine.halt(id)
        }
    }

    private func begin(_ id: RequestID) {
        tags = cacheKey.map(TagSequence.init)
        tags?.extend(to: generation.ids.count, of: generation)
        guard let tags else { return sendRows() }
        speak(0) { $0.client.restorePrefix(of: id, tags: tags.tags, at: $1, into: &$2) }
    }

    private func sendTags(upTo count: Int, of id: RequestID) {
        tags?.extend(to: count, of: generation)
        guard let tags else { return }
        speak(0) { $0.client.tag(id, with: tags.tags, on: { _ in true }, into: &$2) }
    }

    private func sendRows() {
        guard let id, generation.finishReason == nil else { return }
        if placesOrders, waiting == nil, members[0].core.client.acceptsOrder(id) {
            let (ids, settings) = (generation.ids, generation.settings)
            var order = GenerationOrder(
                id, position: generation.acceptedCount, ids: ids,
                promptCount: generation.promptCount,
                tokenLimit: generation.positionCountMaximum - ids.count, stopIDs: settings.stopIDs,
                sampling: settings.sampling.encoded)
            order.constraints =
                Constraints.encode(stopStrings: [], grammar: settings.grammar?.grammar) ?? []
            hasOrder = true
            speak(0) { [shape] in
                $0.client.place(order, vocabularySize: shape.vocabularySize, at: $1, into: &$2)
            }
        }
        guard !hasOrder else { return }
        generation.draftConditions.isRemote = true
        generation.draftConditions.isPipelined = members[0].core.client.acceptsTentativeSteps(id)
        generation.draftConditions.repeatsDrafts = shape.hasRecurrentState
        if let drafter { generation.draft(with: Drafting(drafter) { [draftTime] in draftTime }) }
        while let rows = waiting ?? nextRows() {
            waiting = nil
            let ids = generation.ids(of: rows)
            let bytes = ends.rows(
                of: ids, after: generation.ids(before: rows), images: generation.images)
            let isSent = speak(0) { core, now, outgoing in
                core.step(
                    id, position: rows.start, rowCount: ids.count,
                    resultCount: rows.yieldingRowCount, rows: bytes,
                    settledPosition: generation.settledPosition(before: rows),
                    mayBeCached: rows.start + ids.count <= generation.promptCount, at: now,
                    into: &outgoing)
            }
            guard isSent else {
                waiting = rows
                return
            }
            inFlight.append(rows)
        }
    }

    private func nextRows() -> Generation.Rows? {
        if let rows = generation.nextRows(at: draftTime) { return rows }
        guard generation.nextDeadline != .never else { return nil }
        draftTime = generation.nextDeadline
        return generation.nextRows(at: draftTime)
    }

    private func receive(_ step: Step) {
        let rows = inFlight.removeFirst()
        if generation.discardStale() { return sendRows() }
        draftTime = draftTime + .milliseconds(100)
        if rows.yieldingRowCount == 0 {
            generation.accept(rows)
        } else {
            if imageValueCount == 0 {
                hidden.write(littleEndian: step.rows)
            } else {
                _ = ImageValues(splitting: step.rows[...], into: &hidden, at: 0, shape: shape)
            }
            hidden.withSpan { all in
                ends.computeLogits(
                    of: all.extracting(0..<rows.yieldingRowCount * shape.rowSize),
                    scratch: &scratch, kernels: Kernels(level: .detected), pool: SerialFor())
            }
            let count = rows.yieldingRowCount * shape.vocabularySize
            scratch.logits.withSpan { logits in
                generation.accept(
                    rows, logits: logits.extracting(0..<count), stageMicroseconds: [100],
                    at: draftTime
                ) { _ in true }
            }
        }
        goOn()
    }

    private func goOn() {
        sendRows()
        while let next = plan.first, generation.answerIDs.count >= next.tokenCount {
            plan.removeFirst()
            next.act(self)
        }
    }
}

extension EmbeddingAndHead {
    /// The first layer's input for the tokens that follow `earlier`, as an entry sends it.
    func rows(of ids: [Int], after earlier: ArraySlice<Int> = [], images: ImageTokens?) -> [UInt8] {
        let start = earlier.count
        var hidden = FloatBuffer(count: ids.count * shape.rowSize)
        embed(
            ids[...], after: earlier, images: images, start: start, into: &hidden,
            kernels: Kernels(level: .detected))
        let values = images?.values(at: start..<start + ids.count)
        return values?.joined(to: hidden, 0..<hidden.count)
            ?? hidden.littleEndianBytes(numberCount: hidden.count)
    }
}

/// A drafter that proposes the single-machine response with occasional mistakes.
final class CarelessDrafter: Drafter {
    let name = "careless"
    private let text: [Int]

    init(_ text: [Int]) { self.text = text }

    func draft(_ request: DraftRequest) -> DraftOutcome {
        let position = request.ids.count
        guard position < text.count else { return .nothing }
        return .token(text[position] ^ (position % 7 % 5 == 0 ? 1 : 0), confidence: 0.9)
    }
}
