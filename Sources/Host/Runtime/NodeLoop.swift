public import Engine
import Glibc
public import Identity
public import Mailboxes
public import MeshNode
import Networking
import Pieces
public import Pipelines
public import Platform
import Presence
public import Primitives
public import Sensors
public import Store
public import Tensors
import Transformers
public import Wire

/// Settings of a node and of the machine's resources for it.
public struct NodeLoopSettings: Sendable {
    public var node: NodeSettings
    /// Where to listen; port 0 takes any.
    public var listen: PeerAddress
    public var threadCount: Int
    public var kernels: Kernels
    /// Memory for the KV caches of all requests together.
    public var cacheByteLimit: Int
    /// How long pages of an ended request are kept for the client's next one.
    public var cacheKeepTime = Limits.cacheKeepTimeDefault
    /// When to work for others; nil for a client, which never does.
    public var presence: PresenceSettings?
    /// Has the owner's pause, the day's traffic, and what is known of peers.
    public var directory: DataDirectory?
    /// Tells the owner what they should know, whichever request has brought it to light.
    public var warn: @Sendable (String) -> Void = { _ in }
    /// Computes only on cores that no other program wants.
    public var isBackground: Bool
    /// Asks the home's router to open a port for the node.
    public var asksRouter = false

    public init(node: NodeSettings, listen: PeerAddress) {
        self.node = node
        self.listen = listen
        threadCount = 1
        kernels = Kernels(level: .detected)
        cacheByteLimit = Limits.cacheByteCountDefault
        presence = nil
        directory = nil
        isBackground = false
    }
}

/// Runs a node (`Node`, a value without I/O) on a real socket. The thread that owns the loop serves
/// the socket; a second thread runs layers, and a third one reads and writes the disk.
///
/// The owner calls `turn` again and again, and gets the effects that the loop does not perform
/// itself: results of requests, and notes for the log.
public struct NodeLoop: ~Copyable {
    public internal(set) var node: Node
    public let address: PeerAddress
    var socket: DatagramSocket
    private var events: EventLoop
    /// Nil where the socket has one address, or the kernel tells nothing.
    private var interfaces: InterfaceWatch?
    var outbox = Outbox()
    var openedCaches = OpenedCaches()
    let answers: Mailbox<LoopAnswer>
    package let compute: WorkerThread
    let disk: WorkerThread
    public let engine: StageEngine
    let store: ModelStore?
    private let directory: DataDirectory?
    /// Each holder that was asked tells of a model; its owner hears of it once.
    private var lastFound: Digest?
    private let warn: @Sendable (String) -> Void
    private let watch: PresenceWatch?
    private let routerPort: PortMapper?
    private let board: CounterBoard
    private let dailyByteLimit: UInt64?
    /// Not where the owner has said that nothing but a pause stops the node.
    private let fallsSilent: Bool
    private var toldPieceBudget = Int.min
    /// Effects of this turn that the owner of the loop gets.
    private var remaining: [NodeEffect] = []
    /// Whether SIGTERM or SIGINT has come.
    public private(set) var isSignalled = false

    /// Results of other threads.
    enum LoopAnswer: Sendable {
        case loaded(model: Digest, LayerRange, layerMicroseconds: Int?)
        case lost(model: Digest)
        case stage(StageResult)
        case disk(DiskAnswer)
        case presence(PresenceChange)
        case routerPort(PeerAddress?)
    }

    /// Binds the socket and starts the threads. Throws if the port is taken, or the machine has no
    /// more threads or descriptors.
    public init(keys: NodeKeys, settings: NodeLoopSettings, store: ModelStore?) throws(SystemError)
    {
        let socket = try DatagramSocket(binding: settings.listen)
        let events = try EventLoop(socket)
        var interfaces: InterfaceWatch?
        if socket.address.isWildcard, let watch = try? InterfaceWatch(socket) {
            try events.watchInterfaces(watch)
            interfaces = consume watch
        }
        let isBackground = settings.isBackground
        let pool = try ThreadPool(
            threadCount: settings.threadCount, isBackground: isBackground)
        let answers = Mailbox<LoopAnswer>(
            capacity: Limits.loopAnswerCount, doorbell: events.doorbell)
        let engine = StageEngine(
            kernels: settings.kernels, pool: pool,
            cacheByteLimit: settings.cacheByteLimit, keepTime: settings.cacheKeepTime)
        // Everything that can throw comes before the first property is set.
        let compute = try WorkerThread(name: "bored-compute", isBackground: isBackground) {
            let round = engine.runRound { answers.post(.stage($0)) }
            for model in engine.takeLostModels() { answers.post(.lost(model: model)) }
            return round
        }
        let disk = try WorkerThread(name: "bored-disk", isBackground: isBackground)
        let routerPort =
            settings.asksRouter
            ? try PortMapper(of: socket.address, keys: keys) { answers.post(.routerPort($0)) } : nil
        let board = CounterBoard()
        watch = try settings.presence.map { presence throws(SystemError) in
            try PresenceWatch(
                settings: presence, directory: settings.directory, board: board
            ) { news in
                // The engine first, directly: it must not wait for the loop.
                if case .verdict(let verdict) = news {
                    let end = SystemClock.now() + RuntimeSettings.reclaimAbandonTime
                    engine.abandon(at: verdict == .idle ? nil : end)
                    // Delayed batches are abandoned, too.
                    compute.wake()
                }
                answers.post(.presence(news))
            }
        }
        self.routerPort = routerPort
        self.board = board
        self.compute = compute
        self.disk = disk
        self.answers = answers
        self.engine = engine
        address = socket.address
        self.store = store
        directory = settings.directory
        warn = settings.warn
        node = Node(
            keys: keys, addresses: reachableAddresses(of: socket.address),
            settings: settings.node, entropy: Bytes32(SystemEntropy.bytes(32)),
            seed: SystemEntropy.seed(), at: SystemClock.now())
        self.socket = socket
        self.events = events
        self.interfaces = interfaces
        dailyByteLimit = settings.presence?.policy.dailyByteLimit
        fallsSilent = settings.presence?.policy.mode != .always
        for news in watch?.first ?? [] { answers.post(.presence(news)) }
        tellCalendar()
    }

    private mutating func tellCalendar() {
        node.setCalendar(seconds: UInt64(clamping: time(nil)), at: SystemClock.now(), into: &outbox)
    }

    /// Wakes `turn` from any thread.
    public var doorbell: Doorbell { events.doorbell }

    /// SIGTERM and SIGINT end the loop in order instead of killing the process.
    public mutating func watchSignals() throws(SystemError) { try events.watchSignals() }

    /// Whether SIGTERM or SIGINT has come since the last time.
    public mutating func takeSignal() -> Bool {
        defer { isSignalled = false }
        return isSignalled
    }

    /// Calls the node and sends what it wrote. Its effects are performed in the next turn.
    @discardableResult
    public mutating func with<Result>(
        _ body: (inout Node, Instant, inout Outbox) -> Result
    ) -> Result {
        let result = body(&node, SystemClock.now(), &outbox)
        socket.send(&outbox)
        return result
    }

    /// Sleeps until something happens or `limit` comes, lets the node handle it, and returns the
    /// remaining effects.
    public mutating func turn(until limit: Instant) throws(SystemError) -> [NodeEffect] {
        perform()
        if !remaining.isEmpty { return takeRemaining() }
        socket.send(&outbox)
        let deadline = min(node.nextDeadline, interfaces?.nextLook ?? .never)
        let happened = try events.wait(until: min(limit, deadline))
        if happened.contains(.signal) { isSignalled = true }
        tellCalendar()
        if happened.contains(.datagrams) { try receive() }
        takeAnswers()
        let now = SystemClock.now()
        lookAtInterfaces(hasNews: happened.contains(.interfaces), at: now)
        if node.nextDeadline <= now { node.fire(at: now, into: &outbox) }
        perform()
        // Acknowledgements are sent last, so that the steps that came start first. If there are
        // remaining effects, the owner handles them even before that.
        if remaining.isEmpty { socket.send(&outbox) }
        watch?.note(
            isWorking: node.isWorkingForOthers, trafficByteCount: socket.trafficByteCount)
        if watch != nil { board.update(node, socket.counters, engine, at: now) }
        routerPort?.note(doubtCount: node.portMappingDoubtCount)
        tellPieceBudget(at: now)
        return takeRemaining()
    }

    /// Tells the node where it is, if its machine is in another network.
    private mutating func lookAtInterfaces(hasNews: Bool, at now: Instant) {
        if hasNews { interfaces?.wake(at: now) }
        guard let addresses = interfaces?.look(at: now) else { return }
        socket.networkChanged()
        node.networkChanged(to: addresses, at: now, into: &outbox)
    }

    /// Tells the node how many bytes it may spend on fetching pieces today: what is left of the
    /// daily limit, less a reserve for steps and gossip. At the limit the socket falls silent.
    private mutating func tellPieceBudget(at now: Instant) {
        guard let limit = dailyByteLimit, let watch else { return }
        if fallsSilent {
            socket.trafficByteLimit = UInt64(clamping: Int(limit) - watch.trafficOffset)
        }
        let kept = UInt64(Limits.pieceBudgetReserve)
        let left = Int(clamping: limit - min(limit, watch.todayByteCount + kept))
        guard left / Limits.chunkByteCount != toldPieceBudget / Limits.chunkByteCount else {
            return
        }
        toldPieceBudget = left
        node.setPieceBudget(byteCount: left, at: now, into: &outbox)
        socket.send(&outbox)
    }

    /// Receives at most a few batches in a row, so that timers and other threads' results are not
    /// delayed.
    private mutating func receive() throws(SystemError) {
        var batchCount = 0
        while batchCount < RuntimeSettings.datagramBatchesPerTurn || socket.isHolding {
            let now = SystemClock.now()
            let isMore = try socket.receiveWhile { bytes, address in
                node.receive(bytes, from: address, at: now, into: &outbox)
                return !node.isCrowded
            }
            makeRoom()
            guard isMore else { return }
            batchCount += 1
        }
    }

    /// Performs the node's effects, and keeps the remaining ones for the owner of the loop.
    private mutating func perform() {
        while let effect = node.nextEffect() {
            if !start(effect) { remaining.append(effect) }
        }
    }

    private mutating func takeRemaining() -> [NodeEffect] {
        defer { remaining = [] }
        return remaining
    }

    /// Makes room for what the next input may cause: in the outbox and in the node's effects.
    mutating func makeRoom() {
        if outbox.room < outbox.capacity / 2 { socket.send(&outbox) }
        if node.isCrowded { perform() }
    }

    /// Posts a result into the loop; never blocks.
    func post(_ answer: LoopAnswer) { answers.post(answer) }

    /// Leaves the mesh: migrates stages to other nodes, tells the peers, and waits a moment for
    /// their acknowledgements. `tell` gets the remaining effects meanwhile.
    public mutating func leave(_ tell: (NodeEffect) -> Void = { _ in }) throws(SystemError) {
        let migrated = SystemClock.now() + RuntimeSettings.leaveMigrationTime
        if node.stageCount > 0 {
            with { node, now, outbox in node.beginLeaving(until: migrated, at: now, into: &outbox) }
        }
        while node.stageCount > 0, SystemClock.now() < migrated {
            for effect in try turn(until: migrated) { tell(effect) }
        }
        with { node, now, outbox in node.leave(at: now, into: &outbox) }
        let end = SystemClock.now() + NodeSettings.leaveTime
        while SystemClock.now() < end { _ = try turn(until: end) }
    }

    /// Ends the other threads.
    public consuming func finish() {
        routerPort?.finish()
        watch?.finish()
        compute.finish()
        disk.finish()
    }
}

/// Results of the disk thread.
enum DiskAnswer: Sendable {
    case chunk(ReadToken, [UInt8]?)
    case chunkList(ReadToken, [Digest]?)
    case manifestStored(Digest, [PieceStatus])
    case piecesFound(Digest, [PieceStatus])
    case pieceStored(Digest, Int, isWhole: Bool)
}

/// Performing effects: starting jobs of the disk and compute threads.
extension NodeLoop {
    /// Starts an effect; false if it is for the owner of the loop.
    mutating func start(_ effect: NodeEffect) -> Bool {
        switch effect {
        case .load(let model, let layers): load(model, layers)
        case .unload(let model):
            compute.require { [engine] in engine.unload(model) }
        case .stage(let work): start(work)
        case .readChunk(let token, let piece, let index):
            submit(disk, otherwise: .disk(.chunk(token, nil))) { [store] answers in
                let bytes = (try? store?.readChunk(index, of: piece)) ?? nil
                answers.post(.disk(.chunk(token, bytes)))
            }
        case .readChunkList(let token, let piece):
            submit(disk, otherwise: .disk(.chunkList(token, nil))) { [store] answers in
                answers.post(.disk(.chunkList(token, store?.chunkDigests(of: piece))))
            }
        case .storeManifest(let manifest): storeManifest(manifest)
        // A chunk that can't be written is missing when the piece is checked, and fetched again.
        case .storeChunkList(let piece, let digests):
            disk.submit { [store] in _ = try? store?.begin(piece, chunkDigests: digests) }
        case .storeChunk(let piece, let index, let bytes):
            disk.submit { [store] in _ = try? store?.store(bytes, chunk: index, of: piece) }
        case .completePiece(let model, let index, let piece):
            let isMissing = DiskAnswer.pieceStored(model, index, isWhole: false)
            submit(disk, otherwise: .disk(isMissing)) { [store] answers in
                let isWhole = store?.isComplete(piece) ?? false
                answers.post(.disk(.pieceStored(model, index, isWhole: isWhole)))
            }
        case .removePiece(let piece):
            let isTaken = disk.submit { [store] in try? store?.remove(piece) }
            if !isTaken { try? store?.remove(piece) }
        // These are written at once: a prompt's process ends a moment later.
        case .keepReputation(let reputation): try? directory?.keep(reputation)
        case .keepRevocations(let list): try? directory?.keep(list)
        case .keepEvidence(let evidence): keep(evidence)
        case .manifestFound(let signed):
            let model = signed.manifest
            guard exchange(&lastFound, with: model.digest) != model.digest else { return false }
            warn(
                "\(model.name) is from the mesh: digest \(model.digest), published by the key "
                    + "\(signed.publisher.short); the name means this model from now on")
            return false
        case .keepSeeds, .manifestMissing, .pieceReady, .pieceFailed,
            .requestOpened,
            .requestWaiting, .requestRepaired, .requestRewound, .stepDone, .requestFailed,
            .receiptArrived, .hopMeasured, .statesArrived, .note:
            return false
        }
        return true
    }

    private func keep(_ evidence: Evidence) {
        var sentence =
            "node \(evidence.record.id.short) has signed a wrong result, and is left out for a week"
        do throws(DataError) {
            if let file = try directory?.keep(evidence) {
                sentence += "; bored audit \(file) shows it"
            }
        } catch {
            sentence += "; the evidence is not kept: \(error)"
        }
        warn(sentence)
    }

    private mutating func start(_ work: StageWork) {
        switch work {
        case .openCache(let offer): open(offer)
        case .compute(_, let step): run(step)
        case .exportCache(let id, let from, let end): export(id, from, end)
        case .importCache(let id, let from, let bytes):
            submit(compute, otherwise: .stage(.cacheImported(id, position: nil))) {
                [engine] answers in
                let position = engine.take(bytes, at: from, for: id)
                answers.post(.stage(.cacheImported(id, position: position)))
            }
        case .closeCache(let id):
            if openedCaches.close(id) { compute.require { [engine] in engine.close(id) } }
        }
    }

    private mutating func open(_ offer: StageOffer) {
        let id = offer.request
        let isTaken = compute.submit { [engine, answers] in
            var (refusal, hasCachedRows) = (StageRefusal?.none, false)
            do throws(StageRefusal) { hasCachedRows = try engine.open(offer) } catch {
                refusal = error
            }
            answers.post(
                .stage(
                    .cacheOpened(
                        id, refusal: refusal?.reason, hasCachedRows: hasCachedRows,
                        statePartCount: engine.statePartCount(of: id))))
        }
        if isTaken {
            openedCaches.ask(id)
        } else {
            node.finish(
                .cacheOpened(id, refusal: .busy, hasCachedRows: false), at: SystemClock.now(),
                into: &outbox)
            socket.send(&outbox)
        }
    }

    private mutating func storeManifest(_ signed: SignedManifest) {
        let manifest = signed.manifest
        let none = Array(repeating: PieceStatus.absent, count: manifest.pieces.count)
        submit(disk, otherwise: .disk(.manifestStored(manifest.digest, none))) { [store] answers in
            try? store?.add(signed)
            let pieces = store?.statuses(of: manifest) ?? none
            answers.post(.disk(.manifestStored(manifest.digest, pieces)))
        }
    }

    /// Gives a thread a job. If its queue is full, the node gets the result of a failed job at
    /// once.
    private mutating func submit(
        _ thread: WorkerThread, otherwise answer: LoopAnswer,
        _ job: @escaping @Sendable (Mailbox<LoopAnswer>) -> Void
    ) {
        let isTaken = thread.submit { [answers] in job(answers) }
        guard !isTaken else { return }
        give(answer)
        socket.send(&outbox)
    }

    private func load(_ model: Digest, _ layers: LayerRange) {
        let manifest = node.manifest(model)?.manifest
        compute.require { [engine, store, answers] in
            var microseconds: Int?
            if let manifest, let store, let shape = try? ModelShape(decoding: manifest.shape) {
                let pieces = layers.range.map { layer in
                    try? store.readPiece(manifest.piece(ofLayer: layer), isGuarded: true)
                }
                if !pieces.contains(where: { $0 == nil }) {
                    microseconds = try? engine.load(
                        model, shape: shape, layers: layers, pieces: pieces.compactMap { $0 })
                }
                if microseconds == nil {
                    answers.post(.disk(.piecesFound(model, store.statuses(of: manifest))))
                }
            }
            answers.post(.loaded(model: model, layers, layerMicroseconds: microseconds))
        }
    }

    private mutating func export(_ id: RequestID, _ from: Int, _ end: Int) {
        let nothing = StageResult.cacheExported(id, from: from, upTo: end, bytes: nil)
        submit(compute, otherwise: .stage(nothing)) { [engine] answers in
            let part = engine.exportPart(id, from: from, upTo: end)
            answers.post(
                .stage(
                    .cacheExported(
                        id, from: from, upTo: part?.positions.upperBound ?? end,
                        bytes: part?.bytes)))
        }
    }

    private func run(_ step: Step) {
        engine.submit(step)
        compute.wake()
    }
}

extension ModelStore {
    /// Which chunks of each piece of a model are on the disk.
    public func statuses(of manifest: ModelManifest) -> [PieceStatus] {
        manifest.pieces.map { piece in
            if isComplete(piece) { return .complete }
            guard let digests = chunkDigests(of: piece), let missing = try? missingChunks(of: piece)
            else { return .absent }
            let absent = Set(missing)
            let present = (0..<piece.chunkCount).filter { !absent.contains($0) }
            return .partial(chunkDigests: digests, presentChunks: present)
        }
    }
}

/// Passing the results of other threads to the node.
extension NodeLoop {
    /// Passes on all results. What the node writes is sent together, so that the next stage gets
    /// the steps of one batch together.
    mutating func takeAnswers() {
        guard let first = answers.next() else { return }
        give(first)
        while let answer = answers.next() {
            makeRoom()
            give(answer)
        }
        socket.send(&outbox)
    }

    /// Passes one result to the node; what the node writes waits in the outbox.
    mutating func give(_ answer: LoopAnswer) {
        let now = SystemClock.now()
        switch answer {
        case .loaded(let model, let layers, let microseconds):
            node.layersLoaded(
                model: model, layers: layers, layerMicroseconds: microseconds, at: now,
                into: &outbox)
        case .lost(let model):
            if let manifest = node.manifest(model)?.manifest {
                compute.require { [store] in store?.doubtPieces(of: manifest) }
            }
            node.layersLost(model: model, at: now, into: &outbox)
        case .stage(let result): give(result, at: now)
        case .disk(let answer): give(answer, at: now)
        case .presence(.verdict(let verdict)):
            node.setPresence(verdict, at: now, into: &outbox)
        case .presence(.line(let isSpared)):
            node.setLine(isSpared: isSpared, at: now, into: &outbox)
        case .routerPort(let address): node.portMapped(to: address, at: now, into: &outbox)
        }
    }

    private mutating func give(_ result: StageResult, at now: Instant) {
        guard case .cacheOpened(let id, let refusal, _, _) = result else {
            node.finish(result, at: now, into: &outbox)
            return
        }
        guard openedCaches.answer(id, isOpen: refusal == nil) else { return }
        let isWanted = node.finish(result, at: now, into: &outbox)
        if refusal == nil, !isWanted, openedCaches.close(id) {
            compute.require { [engine] in engine.close(id) }
        }
    }

    private mutating func give(_ answer: DiskAnswer, at now: Instant) {
        switch answer {
        case .chunk(let token, let bytes):
            node.chunkRead(token, bytes: bytes, at: now, into: &outbox)
        case .chunkList(let token, let digests):
            node.chunkListRead(token, digests: digests, at: now, into: &outbox)
        case .manifestStored(let model, let pieces):
            node.manifestStored(model, pieces: pieces, at: now, into: &outbox)
        case .piecesFound(let model, let pieces):
            node.piecesFound(of: model, pieces, at: now, into: &outbox)
        case .pieceStored(let model, let index, let isWhole):
            node.pieceStored(
                model: model, pieceIndex: index, isWhole: isWhole, at: now, into: &outbox)
        }
    }
}

/// The requests for which the engine has, or will have, a KV cache to free.
public struct OpenedCaches {
    private var ids: Set<RequestID> = []
    /// Unanswered openings: a request may be opened again before the first answer.
    private var pending: [RequestID: Int] = [:]

    public init() {}

    /// The engine was told to open it.
    public mutating func ask(_ id: RequestID) {
        ids.insert(id)
        pending[id, default: 0] += 1
    }

    /// The engine has answered an opening. False where a later one is still to be answered: this
    /// cache is about to be closed, and would take the steps with it that came meanwhile.
    @discardableResult
    public mutating func answer(_ id: RequestID, isOpen: Bool) -> Bool {
        let count = (pending[id] ?? 1) - 1
        pending[id] = count == 0 ? nil : count
        if count == 0, !isOpen { ids.remove(id) }
        return count == 0
    }

    /// Removes it; whether there was a cache to free.
    public mutating func close(_ id: RequestID) -> Bool { ids.remove(id) != nil }

    /// The number of requests, open or being opened.
    public var count: Int { max(ids.count, pending.count) }
}

extension NodeLoop {
    /// Bytes sent and received, IP and UDP headers included.
    public var trafficByteCount: UInt64 { socket.trafficByteCount }
}
