import Circle
public import Engine
import Exchanges
import Glibc
import Groups
public import Identity
public import Mailboxes
public import MeshNode
import Networking
import Pieces
package import Pipelines
public import Platform
import Policies
import Presence
public import Primitives
import Sensors
import Sessions
public import Store
import Tasks
import Tensors
import Transformers
import Trust
public import Wire
import Workloads

/// Runs a `Node`, which performs no I/O itself, on a real socket. The thread that owns the loop
/// serves the socket, a second thread runs layers, and a third does disk I/O.
///
/// The caller invokes `turn` repeatedly and receives the node's events, such as request results and
/// log entries. The loop performs all I/O effects itself.
public struct NodeLoop: ~Copyable {
    public internal(set) var node: Node {
        _read { yield boxedNode.value }
        _modify { yield &boxedNode.value }
    }
    /// A call that takes another property as `inout` must go through this one, because `node`
    /// accesses all of `self`.
    var boxedNode: UniqueBox<Node>
    public let address: PeerAddress
    var socket: DatagramSocket
    private var events: EventLoop
    /// Watches for changes of the machine's network addresses. Nil if the node's socket is bound to
    /// a single address, or netlink is unavailable.
    private var interfaces: InterfaceWatch?
    var outbox = Outbox()
    var openedCaches = OpenedCaches()
    var weightChecks = WeightCheckSchedule()
    var convictionWatch = ConvictionWatch()
    var auditor: Auditor
    var ledger: LedgerFeed?
    let answers: Mailbox<LoopAnswer>
    package let compute: WorkerThread
    let disk: WorkerThread
    private let loader: LayerLoader
    var memory: MemoryWatch
    var retirement: RetirementWatch
    var nextTidying = Instant.origin
    public let engine: StageEngine
    let leader: GroupLeader
    let helper: GroupHelper
    /// Runs the node's tasks. Nil for a node without a store, which runs none.
    let tasks: TaskEngine?
    let store: ModelStore?
    let storeWatch: StoreWatch?
    let patrol: StorePatrol?
    let directory: DataDirectory?
    let fleet: Fleet?
    /// The last model whose manifest was found in the mesh. Every queried holder reports it, but
    /// the user is told only once.
    private var lastFound: Digest?
    let warn: @Sendable (String) -> Void
    let watch: PresenceWatch?
    private let routerPort: PortMapper?
    private let board: CounterBoard
    private let pairing: PairingDesk
    private let dailyByteLimit: UInt64?
    /// The daily traffic limit of the fleet's policy. Unlike the owner's, it never silences the
    /// socket, so that the next policy can still arrive.
    var fleetDailyByteLimit: UInt64?
    private var toldPieceBudget = Int.max
    /// How many more bytes of pieces a curated swarm's monthly limit lets the node download.
    public private(set) var downloadLimit = UInt64.max
    private var isDiskBehind = false
    /// The node's events that the event loop has yet to return to its caller.
    private var pendingEvents: [NodeEvent] = []
    /// Whether SIGTERM or SIGINT has arrived.
    public private(set) var isSignalled = false

    /// A result that a worker thread posts to the node's event loop, such as a computed step or a
    /// disk read.
    enum LoopAnswer: Sendable {
        case loaded(model: Digest, LayerRange, layerMicroseconds: Int?)
        case retimed(model: Digest, layerMicroseconds: Int)
        case lost(model: Digest)
        /// A model's layers on this node produced NaN or infinity.
        case notFinite(model: Digest)
        case weightsChecked(isDamaged: Bool)
        case patrolled(damaged: Set<Digest>, spareByteCount: UInt64)
        case helpPrepared(link: UInt32, port: UInt16?)
        case exchanges(ExchangeReport)
        case stage(StageResult)
        case blocks(BlockMessage, to: NodeID)
        /// The files that would let this node run a finished request's next turn without help.
        case blocksWanted([Digest])
        case disk(DiskAnswer)
        case presence(PresenceChange)
        case routerPort(PeerAddress?)
    }

    /// Creates a node's event loop: binds its UDP socket and starts its worker threads. Throws if
    /// the port is in use, or the machine is out of threads or file descriptors.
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
        let pool = try ThreadPool(threadCount: settings.threadCount, isBackground: isBackground)
        let answers = Mailbox<LoopAnswer>(
            capacity: Limits.loopAnswerCount, doorbell: events.doorbell)
        let (engine, leader, helper) = settings.computing(on: pool, answers: answers)
        // Everything that can throw comes before the first property is set.
        let compute = try WorkerThread(name: "bored-compute", isBackground: isBackground) {
            helper.yielding { Self.runRound(of: engine, answers: answers) }
        }
        let loader = try LayerLoader(
            settings, store: store, engine: engine, compute: compute, answers: answers)
        let (board, pairing) = (CounterBoard(), PairingDesk())
        let ledger = LedgerFeed(settings, board: board)
        let disk = try WorkerThread(name: "bored-disk", isBackground: isBackground) {
            ledger?.write() ?? .rest
        }
        let routerPort =
            settings.asksRouter
            ? try PortMapper(of: socket.address, keys: keys) { answers.post(.routerPort($0)) } : nil
        let servesDuring = settings.node.circle.servesDuring
        watch = try settings.presence.map { presence throws(SystemError) in
            try PresenceWatch(
                settings: presence, directory: settings.directory, board: board, pairing: pairing
            ) { news in
                // Notify the engine first and directly: it must not wait for the loop.
                if case .verdict(let verdict) = news {
                    let end = SystemClock.now() + RuntimeSettings.reclaimAbandonTime
                    engine.abandon(
                        at: verdict == .idle || servesDuring.contains(verdict) ? nil : end)
                    // Delayed batches are abandoned, too.
                    compute.wake()
                }
                answers.post(.presence(news))
            }
        }
        tasks = TaskEngine(settings, store: store, doorbell: events.doorbell)
        auditor = Auditor(kernels: settings.kernels, doorbell: events.doorbell)
        (self.routerPort, self.board, self.ledger) = (routerPort, board, ledger)
        (self.pairing, address) = (pairing, socket.address)
        (self.compute, self.disk, self.loader) = (compute, disk, loader)
        (memory, retirement) = (MemoryWatch(settings), RetirementWatch(settings))
        (self.answers, self.engine, self.leader, self.helper) = (answers, engine, leader, helper)
        (self.store, directory, warn) = (store, settings.directory, settings.warn)
        storeWatch = settings.node.circle.hasInventory ? store.map(StoreWatch.init) : nil
        (fleet, patrol) = (settings.node.policySigner, store.map(StorePatrol.init))
        let node = Node(
            keys: keys, addresses: reachableAddresses(of: socket.address),
            settings: settings.completedNode(hasStore: store != nil),
            entropy: Bytes32(SystemEntropy.bytes(32)),
            seed: SystemEntropy.seed(), at: SystemClock.now())
        boxedNode = UniqueBox(node)
        self.socket = socket
        self.events = events
        self.interfaces = interfaces
        dailyByteLimit = settings.presence?.policy.dailyByteLimit
        for news in watch?.first ?? [] { answers.post(.presence(news)) }
        if let store { self.node.setSpareDisk(byteCount: store.spareByteCount) }
        tellCalendar()
        restoreSavedState()
    }

    private mutating func restoreSavedState() {
        restorePolicy()
        restoreBacklogs()
        tendVerdicts(at: SystemClock.now())
    }

    /// Runs one batch of steps on the compute thread, and posts the results to the event loop.
    private static func runRound(of engine: StageEngine, answers: Mailbox<LoopAnswer>)
        -> ComputeRound
    {
        // Orders go on without the event loop, and must not outrun it: their tokens can't be lost.
        guard answers.count < Limits.loopAnswerCount / 2 else {
            return .wait(until: SystemClock.now() + .milliseconds(5))
        }
        let round = engine.runRound { unchecked in
            let (result, failedModel) = engine.screen(unchecked)
            if let failedModel { answers.post(.notFinite(model: failedModel)) }
            answers.post(.stage(result))
        }
        for (model, time) in engine.takeLayerTimes() {
            answers.post(.retimed(model: model, layerMicroseconds: time))
        }
        for model in engine.takeLostModels() { answers.post(.lost(model: model)) }
        return round
    }

    private mutating func tellCalendar() {
        boxedNode.value.setCalendar(
            seconds: UInt64(clamping: time(nil)), at: SystemClock.now(), into: &outbox)
    }

    /// Lets any thread wake the node's event loop while it sleeps.
    public var doorbell: Doorbell { events.doorbell }

    /// Makes SIGTERM and SIGINT stop the node's event loop gracefully instead of killing the
    /// process.
    public mutating func watchSignals() throws(SystemError) { try events.watchSignals() }

    /// Whether SIGTERM or SIGINT has arrived since the last call.
    public mutating func takeSignal() -> Bool {
        defer { isSignalled = false }
        return isSignalled
    }

    /// Runs a closure on the sans-I/O node with the current time, and sends the resulting
    /// datagrams. Other effects are performed in the event loop's next iteration.
    @discardableResult
    public mutating func with<Result>(
        _ body: (inout Node, Instant, inout Outbox) -> Result
    ) -> Result {
        let result = body(&boxedNode.value, SystemClock.now(), &outbox)
        socket.send(&outbox)
        return result
    }

    /// Runs one iteration of a node's event loop: sleeps until there is input, a timer is due or
    /// `limit` passes, lets the node handle it, and returns the node's events.
    public mutating func turn(until limit: Instant) throws(SystemError) -> [NodeEvent] {
        perform()
        if !pendingEvents.isEmpty { return takeEvents() }
        socket.send(&outbox)
        let deadline = min(
            node.nextDeadline, interfaces?.nextLook ?? .never, weightChecks.nextDeadline,
            tasks?.nextDeadline ?? .never, memory.nextLook, verdictDeadline)
        let happened = try events.wait(until: min(limit, deadline, ledgerDeadline))
        if happened.contains(.signal) { isSignalled = true }
        tellCalendar()
        if happened.contains(.datagrams) { try receive() }
        takeAnswers()
        takeTaskAnswers()
        var now = SystemClock.now()
        // If this thread was stalled, the replies that it awaits may have arrived meanwhile.
        if node.nextDeadline + RuntimeSettings.stallTime <= now {
            try receive()
            now = SystemClock.now()
        }
        lookAtInterfaces(hasNews: happened.contains(.interfaces), at: now)
        lookAtMemory(at: now)
        tendVerdicts(at: now)
        if node.nextDeadline <= now { boxedNode.value.fire(at: now, into: &outbox) }
        perform()
        // Send acknowledgments last, so that newly arrived steps start first. If there are events,
        // the caller handles them before anything is sent.
        if pendingEvents.isEmpty { socket.send(&outbox) }
        watch?.note(
            isWorking: node.isWorkingForOthers, trafficByteCount: socket.trafficByteCount)
        if watch != nil { board.update(node, socket, engine, at: now) }
        routerPort?.note(doubtCount: node.portMappingDoubtCount)
        if let list = pairing.follow(node.memberList, at: now) {
            with { $0.publish(list, at: $1, into: &$2) }
        }
        tellPieceBudget(at: now)
        updateLedger(at: now)
        checkWeights(at: now)
        tidyDiskCache(at: now)
        trimRetiredModels(at: now)
        patrolStore(at: now)
        storeWatch?.look(for: node, on: disk, at: now, answers: answers)
        return takeEvents()
    }

    /// Cancels one of this node's own requests, and reports it as failed in the event loop's next
    /// iteration.
    package mutating func abandon(_ request: RequestID) {
        with { node, now, outbox in node.cancelRequest(request, at: now, into: &outbox) }
        pendingEvents.append(.requestFailed(request, .failed(.abandoned)))
    }

    /// Passes the new addresses to the node if the machine's network has changed.
    private mutating func lookAtInterfaces(hasNews: Bool, at now: Instant) {
        if hasNews { interfaces?.wake(at: now) }
        guard let addresses = interfaces?.look(at: now) else { return }
        socket.networkChanged()
        boxedNode.value.networkChanged(to: addresses, at: now, into: &outbox)
    }

    /// Tells the node how many bytes it may still spend on fetching pieces today: the rest of the
    /// daily limit, minus a reserve for steps and gossip. At the limit the socket goes silent.
    private mutating func tellPieceBudget(at now: Instant) {
        guard let watch else { return }
        if let limit = dailyByteLimit {
            socket.trafficByteLimit = UInt64(clamping: Int(limit) - watch.trafficOffset)
        }
        let limit = min(dailyByteLimit ?? .max, fleetDailyByteLimit ?? .max)
        let kept =
            UInt64(Limits.pieceBudgetReserve) + (limit - PresencePolicy.workingPart(of: limit))
        let isResting = node.isCurated && node.presence != .idle
        let left = isResting ? 0 : Int(clamping: limit - min(limit, watch.todayByteCount + kept))
        guard left / Limits.chunkByteCount != toldPieceBudget / Limits.chunkByteCount else {
            return
        }
        toldPieceBudget = left
        boxedNode.value.setPieceBudget(
            byteCount: limit == .max ? nil : left, downloadLimit: downloadLimit, at: now,
            into: &outbox)
        socket.send(&outbox)
    }

    /// Passes incoming datagrams to the node. It reads at most a few batches in a row, so that
    /// timers and other threads' results are not delayed.
    private mutating func receive() throws(SystemError) {
        var batchCount = 0
        while batchCount < RuntimeSettings.datagramBatchesPerTurn || socket.isHolding {
            let isMore = try boxedNode.value.receiveBatch(from: &socket, pairing, into: &outbox)
            makeRoom()
            guard isMore else { return }
            batchCount += 1
        }
    }

    /// Performs the node's effects, and keeps its events for the loop's caller.
    private mutating func perform() {
        while let effect = node.nextEffect() { start(effect) }
    }

    private mutating func takeEvents() -> [NodeEvent] {
        defer { pendingEvents = [] }
        return pendingEvents
    }

    /// Sends the queued datagrams and performs the node's queued effects if the next input could
    /// overflow either queue.
    mutating func makeRoom() {
        if outbox.room < outbox.capacity / 2 { socket.send(&outbox) }
        if node.isCrowded { perform() }
    }

    /// Posts the result of a job to the node's event loop, without blocking.
    func post(_ answer: LoopAnswer) { answers.post(answer) }

    /// Leaves the mesh: migrates stages to other nodes, notifies the peers, and waits briefly for
    /// their acknowledgments. `tell` receives the node's events in the meantime.
    ///
    /// - Parameter lingers: false to return as soon as the peers are notified and pending files are
    ///   written.
    public mutating func leave(lingers: Bool = true, _ tell: (NodeEvent) -> Void = { _ in })
        throws(SystemError)
    {
        defer { flushLedger() }
        let migrated = SystemClock.now() + RuntimeSettings.leaveMigrationTime
        if node.stageCount > 0 {
            with { node, now, outbox in node.beginLeaving(until: migrated, at: now, into: &outbox) }
        }
        while node.stageCount > 0, SystemClock.now() < migrated {
            for event in try turn(until: migrated) { tell(event) }
        }
        let settled = SystemClock.now() + RuntimeSettings.leaveSettlementTime
        while node.hasUnsettledWork, SystemClock.now() < settled {
            for event in try turn(until: settled) { tell(event) }
        }
        with { node, now, outbox in node.leave(at: now, into: &outbox) }
        let end = SystemClock.now() + NodeSettings.leaveTime
        guard lingers else { return flushDisk(until: end) }
        while SystemClock.now() < end { _ = try turn(until: end) }
    }

    /// Performs a node's remaining effects, and waits for the disk thread to catch up with them.
    private mutating func flushDisk(until end: Instant) {
        perform()
        socket.send(&outbox)
        let changes = Wakeup()
        let marks = Mailbox<Bool>(capacity: 1) { changes.signal() }
        disk.require { marks.post(true) }
        changes.wait(until: end) { marks.count > 0 }
    }

    /// Stops the helper threads of a node's event loop: port mapping, idle detection, tasks,
    /// compute and disk.
    public consuming func finish() {
        routerPort?.finish()
        watch?.finish()
        tasks?.finish()
        auditor.finish()
        flushLedger()
        loader.finish()
        compute.finish()
        disk.finish()
        helper.finish()
    }
}

/// The result of a job on the disk thread.
enum DiskAnswer: Sendable {
    case chunk(ReadToken, [UInt8]?)
    case chunkList(ReadToken, [Digest]?)
    case manifestStored(Digest, [PieceStatus], isKept: Bool)
    case storedModel(StoredModelQuery, StoredModel?, [PieceStatus])
    case manifestFound(SignedManifest)
    case depositChecked(PieceEntry, isComplete: Bool)
    case piecesFound(Digest, [PieceStatus])
    case pieceStored(Digest, Int, isWhole: Bool)
    case vouchers(VoucherPage, for: NodeID)
    indirect case proof(VerdictExchange.ProofRequest, byteCount: Int, [UInt8])
    indirect case inventory(Inventory, StoreNeeds?)
    case ownerModel(Digest, LayerRange, SignedManifest?)
    case caughtUp
}

/// Performs a node's effects by starting jobs on the disk and compute threads.
extension NodeLoop {
    /// Starts the I/O that a node's effect asks for, or queues an event for the loop's caller.
    mutating func start(_ effect: NodeEffect) {
        switch effect {
        case .load(let model, let layers): load(model, layers)
        case .unload(let model): loader.unload(model)
        case .findOwnerModel(let model, let layers): findForOwner(layers, of: model)
        case .stage(let work): start(work)
        case .task(let work): start(work)
        case .group(let work): start(work)
        case .blocks(let work): start(work)
        case .readChunk(let token, let piece, let index):
            submit(disk, otherwise: .disk(.chunk(token, nil))) { [store] answers in
                let bytes = (try? store?.readChunk(index, of: piece)) ?? nil
                answers.post(.disk(.chunk(token, bytes)))
            }
        case .readChunkList(let token, let piece):
            submit(disk, otherwise: .disk(.chunkList(token, nil))) { [store] answers in
                answers.post(.disk(.chunkList(token, store?.chunkDigests(of: piece))))
            }
        case .readVouchers(let position, let peer):
            readVouchers(after: position, for: peer)
        case .storeManifest(let manifest): storeManifest(manifest)
        case .findStoredModel(let query): findStoredModel(query)
        case .checkDeposit(let piece):
            let isMissing = DiskAnswer.depositChecked(piece, isComplete: false)
            submit(disk, otherwise: .disk(isMissing)) { [store] answers in
                let isComplete = store?.isComplete(piece) ?? false
                answers.post(.disk(.depositChecked(piece, isComplete: isComplete)))
            }
        case .discardDeposit(let piece):
            disk.submit { [store] in try? store?.removeUnused(among: [piece.root]) }
        case .keepSharedModels(let models): try? directory?.keep(models)
        case .keepInventories(let table): try? directory?.keep(table)
        case .deleteModel(let model): delete(model)
        case .setPause(let isPaused): setPause(isPaused)
        // A chunk that fails to be written shows up as missing later, and is fetched again.
        case .storeChunkList(let piece, let digests):
            disk.submit { [store] in _ = try? store?.begin(piece, chunkDigests: digests) }
        case .storeChunk(let piece, let index, let bytes):
            disk.submit { [store] in _ = try? store?.store(bytes, chunk: index, of: piece) }
            waitForDiskIfBehind()
        case .completePiece(let model, let index, let piece):
            let isMissing = DiskAnswer.pieceStored(model, index, isWhole: false)
            submit(disk, otherwise: .disk(isMissing)) { [store] answers in
                let isWhole = store?.isComplete(piece) ?? false
                answers.post(.disk(.pieceStored(model, index, isWhole: isWhole)))
            }
        case .removePiece(let piece):
            let isTaken = disk.submit { [store] in try? store?.evict(piece) }
            if !isTaken { try? store?.evict(piece) }
        // Write these synchronously: a client process may exit right afterwards.
        case .keepReputation(let reputation): try? directory?.keep(reputation)
        case .keepRevocations(let list): try? directory?.keep([list], of: fleet)
        case .keepMembers(let list): keep(list)
        case .keepBacklogs(let bytes): keep(backlogs: bytes)
        case .policy(let effect): start(effect)
        case .keepConviction(let conviction, let evidence): keep(conviction, evidence: evidence)
        case .readProof(let request): readProof(request)
        case .keepCertificate(let certificate):
            do { try directory?.keep(certificate) } catch {
                warn("the renewed fleet certificate will be lost on restart: \(error)")
            }
        case .event(let event):
            if case .manifestFound(let signed) = event { warnOfOrigin(of: signed) }
            pendingEvents.append(event)
        }
    }

    /// Suspends downloads before the disk thread's queue overflows, which would lose chunks.
    private mutating func waitForDiskIfBehind() {
        guard !isDiskBehind, disk.waitingCount >= RuntimeSettings.diskBacklogCount else { return }
        isDiskBehind = true
        boxedNode.value.setDiskBehind(true, at: SystemClock.now(), into: &outbox)
        disk.require { [answers] in answers.post(.disk(.caughtUp)) }
    }

    /// Tells the user that a model's name now refers to a manifest that came from the mesh.
    private mutating func warnOfOrigin(of signed: SignedManifest) {
        let model = signed.manifest
        guard exchange(&lastFound, with: model.digest) != model.digest,
            !node.isShared(model.digest), !node.isInFleet
        else { return }
        warn(
            "\(model.name) is from the mesh: digest \(model.digest), published by the key "
                + "\(signed.publisher.short); the name now refers to this model")
    }

    private mutating func start(_ work: StageWork) {
        switch work {
        case .openCache(let offer):
            followOwner()
            open(offer)
        case .compute(_, let step):
            followOwner()
            run(step)
        case .generate(let offer, let order):
            followOwner()
            begin(order, on: offer.model)
        // If the queue is full, the order only runs for longer.
        case .halt(let id): compute.submit { [engine] in engine.halt(id) }
        case .exportCache(let id, let from, let end): export(id, from, end)
        case .importCache(let id, let from, let bytes):
            submit(compute, otherwise: .stage(.cacheImported(id, position: nil))) {
                [engine] answers in
                let position = engine.take(bytes, at: from, for: id)
                answers.post(.stage(.cacheImported(id, position: position)))
            }
        case .tagRows(let tags):
            submit(compute, otherwise: .stage(.cacheDropped(tags.request))) { [engine] _ in
                engine.tag(tags)
            }
        case .closeCache(let id):
            if openedCaches.close(id) { close(id) }
            followOwner()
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
            boxedNode.value.finish(
                .cacheOpened(id, refusal: .busy, hasCachedRows: false), at: SystemClock.now(),
                into: &outbox)
            socket.send(&outbox)
        }
    }

    private mutating func storeManifest(_ signed: SignedManifest) {
        let manifest = signed.manifest
        let none = Array(repeating: PieceStatus.absent, count: manifest.pieces.count)
        let failure = DiskAnswer.manifestStored(manifest.digest, none, isKept: false)
        submit(disk, otherwise: .disk(failure)) { [store] answers in
            // The installed service's manifest of a partial model can't be opened by name.
            let known = store?.models().first { $0.manifest.digest == manifest.digest }
            if known == nil { try? store?.add(signed) }
            let pieces = store?.statuses(of: manifest) ?? none
            answers.post(
                .disk(.manifestStored(manifest.digest, pieces, isKept: known?.isKept ?? false)))
        }
    }

    private mutating func findStoredModel(_ query: StoredModelQuery) {
        submit(disk, otherwise: .disk(.storedModel(query, nil, []))) { [store] answers in
            let model =
                switch query.wanted {
                case .name(let name):
                    store?.models(matching: name).first { $0.manifest.name == name }
                case .digest(let digest): store?.model(digest)
                }
            let pieces = model.flatMap { store?.statuses(of: $0.manifest) } ?? []
            answers.post(.disk(.storedModel(query, model, pieces)))
        }
    }

    /// Submits a job to the disk or compute thread. If that thread's queue is full, the node
    /// immediately gets `answer` as the job's failure result.
    mutating func submit(
        _ thread: WorkerThread, otherwise answer: LoopAnswer,
        _ job: @escaping @Sendable (Mailbox<LoopAnswer>) -> Void
    ) {
        let isTaken = thread.submit { [answers] in job(answers) }
        guard !isTaken else { return }
        give(answer)
        socket.send(&outbox)
    }

    private func load(_ model: Digest, _ layers: LayerRange) {
        guard let manifest = node.manifest(model)?.manifest else {
            return post(.loaded(model: model, layers, layerMicroseconds: nil))
        }
        relyOnDevice()
        loader.load(layers, of: manifest, memory: node.settings.layerByteCounts(of: manifest))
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
    /// Which chunks of each of a model's pieces are on disk.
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
    /// Passes all pending results of worker threads to the node and sends its datagrams in one go,
    /// so that the steps of a batch reach the next stage together.
    mutating func takeAnswers() {
        guard let first = answers.next() else { return }
        give(first)
        while let answer = answers.next() {
            makeRoom()
            give(answer)
        }
        socket.send(&outbox)
    }

    /// Passes one result of a worker thread to the node. The datagrams that it causes are queued,
    /// but not yet sent.
    mutating func give(_ answer: LoopAnswer) {
        let now = SystemClock.now()
        switch answer {
        case .loaded(let model, let layers, let microseconds):
            boxedNode.value.layersLoaded(
                model: model, layers: layers, layerMicroseconds: microseconds, at: now,
                into: &outbox)
        case .retimed(let model, let microseconds):
            boxedNode.value.setLayerTime(
                microseconds: microseconds, of: model, at: now, into: &outbox)
        case .lost(let model):
            if let manifest = node.manifest(model)?.manifest {
                compute.require { [store] in store?.doubtPieces(of: manifest) }
            }
            boxedNode.value.layersLost(model: model, at: now, into: &outbox)
            // Wrong results may have reached the caches of this stage and of those after it.
            boxedNode.value.eraseCaches(at: now, into: &outbox)
        case .notFinite(let model): weightChecks.doubt(model, because: .notFinite)
        case .weightsChecked(let isDamaged):
            weightChecks.finish(at: now)
            // The results that wait for their clients would get the node convicted again.
            if isDamaged { boxedNode.value.dropBacklogs(at: now, into: &outbox) }
        case .patrolled(let damaged, let spareByteCount):
            node.setSpareDisk(byteCount: spareByteCount)
            if !damaged.isEmpty { unload(damaged: damaged, at: now) }
        case .helpPrepared(let link, let port):
            boxedNode.value.helpPrepared(link: link, port: port, at: now, into: &outbox)
        case .exchanges(let report):
            boxedNode.value.exchangesMeasured(report, at: now, into: &outbox)
        case .stage(let result): give(result, at: now)
        case .blocks(let message, let peer):
            boxedNode.value.reply(message, to: peer, at: now, into: &outbox)
        case .blocksWanted(let names): boxedNode.value.copyBlocks(names, at: now, into: &outbox)
        case .disk(let answer): give(answer, at: now)
        case .presence(.verdict(let verdict)):
            boxedNode.value.setPresence(verdict, at: now, into: &outbox)
        case .presence(.line(let isSpared)):
            boxedNode.value.setLine(isSpared: isSpared, at: now, into: &outbox)
        case .presence(.starved(let isStarved)): node.setStarved(isStarved)
        case .presence(.cacheErased): boxedNode.value.dropBacklogs(at: now, into: &outbox)
        case .presence(.hostMoved(let host)):
            // A second node in the same virtual machine has another port.
            let isOwn = host?.port == address.port && !address.isLoopback
            boxedNode.value.hostMoved(to: isOwn ? host : nil, at: now, into: &outbox)
        case .routerPort(let address):
            boxedNode.value.portMapped(to: address, at: now, into: &outbox)
        }
    }

    private mutating func give(_ result: StageResult, at now: Instant) {
        guard case .cacheOpened(let id, let refusal, _, _) = result else {
            boxedNode.value.finish(result, at: now, into: &outbox)
            return
        }
        guard openedCaches.answer(id, isOpen: refusal == nil) else { return }
        let isWanted = boxedNode.value.finish(result, at: now, into: &outbox)
        if refusal == nil, !isWanted, openedCaches.close(id) {
            compute.require { [engine] in engine.close(id) }
        }
    }

    private mutating func give(_ answer: DiskAnswer, at now: Instant) {
        switch answer {
        case .chunk(let token, let bytes):
            boxedNode.value.chunkRead(token, bytes: bytes, at: now, into: &outbox)
        case .chunkList(let token, let digests):
            boxedNode.value.chunkListRead(token, digests: digests, at: now, into: &outbox)
        case .vouchers(let page, let peer):
            boxedNode.value.vouchersRead(page, for: peer, at: now, into: &outbox)
        case .proof(let request, let byteCount, let bytes):
            boxedNode.value.proofRead(
                request, byteCount: byteCount, bytes: bytes, at: now, into: &outbox)
        case .manifestStored(let model, let pieces, let isKept):
            boxedNode.value.manifestStored(
                model, pieces: pieces, isKept: isKept, at: now, into: &outbox)
        case .storedModel(let query, let model, let pieces):
            let found = model.map { ($0.signed, pieces, $0.isKept) }
            boxedNode.value.answer(query, with: found, at: now, into: &outbox)
        case .ownerModel(let model, let layers, let manifest):
            boxedNode.value.ownerModelFound(
                manifest, of: model, layers: layers, at: now, into: &outbox)
        case .caughtUp:
            isDiskBehind = false
            boxedNode.value.setDiskBehind(false, at: now, into: &outbox)
        case .inventory(let inventory, let needs):
            boxedNode.value.setInventory(inventory, at: now, into: &outbox)
            if let needs { boxedNode.value.setNeeds(needs, at: now, into: &outbox) }
        case .manifestFound(let manifest):
            boxedNode.value.manifestFound(manifest, at: now, into: &outbox)
        case .depositChecked(let piece, let isComplete):
            boxedNode.value.depositChecked(piece, isComplete: isComplete, at: now, into: &outbox)
        case .piecesFound(let model, let pieces):
            boxedNode.value.piecesFound(of: model, pieces, at: now, into: &outbox)
        case .pieceStored(let model, let index, let isWhole):
            boxedNode.value.pieceStored(
                model: model, pieceIndex: index, isWhole: isWhole, at: now, into: &outbox)
        }
    }
}

extension NodeLoop {
    /// The bytes that the node's socket has sent and received, including IP and UDP headers.
    public var trafficByteCount: UInt64 { socket.trafficByteCount }

    /// Today's traffic, which counts toward the daily limit.
    public var todayByteCount: UInt64 { watch?.todayByteCount ?? 0 }

    /// How many more bytes of pieces the traffic limits let the node download.
    public var pieceBudget: Int {
        // A fast hub delivers several pieces before the day's count is read again.
        let latest = watch.map { $0.trafficOffset + Int(clamping: socket.trafficByteCount) } ?? 0
        let uncounted = max(0, latest - Int(clamping: todayByteCount))
        return max(0, min(toldPieceBudget - uncounted, Int(clamping: downloadLimit)))
    }

    /// The bytes of models that have come from hubs and peers since the node started.
    public var downloadedByteCount: UInt64 { socket.outsideByteCount + node.fetchedByteCount }

    public mutating func limitDownloads(to byteCount: UInt64) {
        guard byteCount != downloadLimit else { return }
        (downloadLimit, toldPieceBudget) = (byteCount, .max)
        tellPieceBudget(at: SystemClock.now())
    }

    /// Counts a download from a hub toward the daily traffic limit.
    public mutating func charge(trafficByteCount: Int) {
        socket.outsideByteCount += UInt64(trafficByteCount)
    }
}

extension Node {
    /// Receives a batch of datagrams, or as many as fit. Returns whether there may be more.
    fileprivate mutating func receiveBatch(
        from socket: inout DatagramSocket, _ pairing: PairingDesk, into outbox: inout Outbox
    ) throws(SystemError) -> Bool {
        let now = SystemClock.now()
        return try socket.receiveWhile { bytes, address in
            if pairing.receive(bytes, from: address, at: now, into: &outbox) { return true }
            receive(bytes, from: address, at: now, into: &outbox)
            return !isCrowded
        }
    }
}
