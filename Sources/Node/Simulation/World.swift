internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Tasks
internal import Wire

/// A deterministic simulation of a swarm, on one thread and in virtual time. Each simulated node is
/// the same `Node` that epoll drives in production.
///
/// A run has two phases. During the fault phase, only safety is checked: there must be no wrong
/// result and no trap. Then the faults end and the world must converge: every node has peers, every
/// layer has a holder, requests complete, and no request state is left over.
public final class World {
    /// An entry in the simulation's event queue: a delivery, a timer, a fault or a request.
    enum Event {
        case datagram([UInt8], from: PeerAddress, to: PeerAddress)
        /// A simulated datagram reaches a NAT or firewall, which may forward or drop it.
        case knock([UInt8], from: PeerAddress, to: PeerAddress)
        /// A simulated datagram reaches the receiving computer's internet connection, which may
        /// delay or drop it.
        case downlink([UInt8], from: PeerAddress, to: PeerAddress, index: Int32)
        case wake(index: Int, life: Int)
        /// A simulated node's disk or compute job finishes. This case is large and rare, so it is
        /// indirect to keep the enum small.
        indirect case task(ShellAnswer, index: Int, life: Int)
        case crash
        case loseStage
        case restart(index: Int)
        /// The computer becomes idle again after its owner has used it.
        case idle(index: Int, life: Int)
        case partition
        case rejoin
        case prompt
        case check
        case light(LightNodes.Event)
        /// A scenario's action, which lapses when the node stops.
        indirect case action(() -> Void, index: Int, life: Int)
    }

    /// The completion of a simulated node's asynchronous job: loading layers, a download or a
    /// stage's work.
    enum ShellAnswer {
        case loaded(DriverState.Load)
        case downloaded(pieceIndex: Int)
        case stage(StageResult)
        case taskEnded(TaskToken, TaskEnding)
    }

    let settings: WorldSettings
    var random: SeededRandom
    var plan: FaultPlan
    var queue = EventQueue<Event>()
    var nodes: [SimulatedNode] = []
    var indexOfAddress = OrderedTable<PeerAddress, Int>()
    /// Further nodes that run only the DHT, if any.
    var lightNodes: LightNodes?
    var outbox = Outbox()
    var now = Instant(nanoseconds: 1_000_000_000)
    let model: SimulatedModel
    var isHealed = false
    var verdict: WorldVerdict?
    var convergedAt: Instant?
    var healedAt = Instant.never
    var digest: UInt64 = 0xCBF2_9CE4_8422_2325
    var eventCount: UInt64 = 0
    var datagramCount: UInt64 = 0
    var datagramByteCount: UInt64 = 0
    var promptsFinished = 0
    var promptsFailed = 0
    var promptsFailedCovered = 0
    var stagesLostCount = 0
    /// The number of simulated steps that were sent as hashes instead of activations, and served
    /// from a stage's prefix cache.
    var keptStepCount = 0
    var longestStall = Interval.zero
    /// The last time at which some layer had no holder.
    var uncoveredAt = Instant.origin
    /// Whether a simulation is winding down: no new requests start, and running ones must end
    /// without leaking state.
    var isClosing = false
    var fetchedByteCount: UInt64 = 0
    var crashCount = 0
    var partitionCount = 0
    /// How many simulated nodes, starting with node 0, send requests. If nil, any node can send
    /// one.
    var prompterCount: Int?
    /// The number of simulated requests with a wrong result. If nil, the first wrong result ends
    /// the simulation.
    var wrongTextCount: Int?
    /// The total work done by all nodes, in tokens times layers.
    var layerRowCount = 0
    var accounts = SimulatedAccounts()
    /// The mean time that a simulated task takes, or nil if the nodes run no tasks.
    var taskTime: Interval?
    /// Computes the result of a task for an honest simulated worker.
    var runTask: (TaskBundle) -> TaskResult = TaskResult.simulated
    /// If steps queue, when the last one that a stage has taken from each entry will be computed.
    var queuedUntil: [NodeID: Instant] = [:]
    /// An observer that is called with each effect and its node's index, before the effect is
    /// performed.
    var watch: ((NodeEffect, Int) -> Void)?
    /// Is called with each request that completes, its start, and whether its results were right.
    var watchFinished: ((RequestID, Instant, Bool) -> Void)?
    /// Changes the settings of each node that starts.
    var configure: ((inout NodeSettings) -> Void)?
    /// Does a node's work as a stage, if a scenario has its own model of that.
    var runStage: ((StageWork, Int) -> Void)?
    /// How many simulated requests completed and failed, of those that started after the injected
    /// faults ended.
    var healedPrompts = (finished: 0, failed: 0)

    public init(_ settings: WorldSettings) {
        precondition(settings.nodeCount > 1)
        self.settings = settings
        random = SeededRandom(seed: settings.seed)
        plan =
            settings.size != nil
            ? .home
            : settings.isCalm
                ? .calm
                : .drawn(
                    from: &random, nodeCount: settings.nodeCount,
                    lossPerMillion: settings.lossPerMillion)
        let suite: CryptoSuite = settings.usesRealCurves ? .sodium : .simulated
        let author = NodeKeys.seeded(settings.seed, suite: suite)
        // Activations need a realistic size only if links are rate-limited.
        let hasLinks = settings.isInternet && settings.hasAccessLinks
        model =
            settings.size.map { SimulatedModel($0, hiddenSize: 1, keys: author) }
            ?? SimulatedModel(
                layerCount: settings.layerCount, hiddenSize: hasLinks ? 1_024 : 4,
                name: "simulated", keys: author)
        for index in 0..<settings.nodeCount + (settings.isHousehold ? 1 : 0) {
            let keys = NodeKeys.seeded(settings.seed << 20 | UInt64(index), suite: suite)
            let memory = settings.memoryByteCounts
            let node = SimulatedNode(
                keys: keys, address: World.address(index, life: 0), model: model, random: &random,
                memoryByteCount: memory[index % memory.count],
                layerLimit: settings.size == nil ? settings.layersPerNode : nil,
                layerMicroseconds: settings.layerMicroseconds)
            node.isClient = index == settings.nodeCount
            node.disk.hasPiece = Array(
                repeating: settings.size == nil || index == 0 || node.isClient,
                count: model.layerCount + 1)
            nodes.append(node)
            var wait = Interval.milliseconds(random.below(500))
            if settings.isInternet {
                let site = Site(
                    number: index, publicPerMillion: settings.publicPerMillion, random: &random)
                node.site = site
                node.router = site.routerKind.map {
                    SimulatedRouter($0, host: Site.host(index, port: 1))
                }
                if hasLinks {
                    node.link = AccessLink(isServer: site.routerKind == nil, random: &random)
                }
                wait = World.internetJoinTime * index / settings.nodeCount
            }
            queue.add(.restart(index: index), at: now + wait)
        }
        if let interval = plan.crashInterval { schedule(.crash, about: interval) }
        if let interval = plan.partitionInterval { schedule(.partition, about: interval) }
        if let interval = settings.stageLossInterval { schedule(.loseStage, about: interval) }
        queue.add(.check, at: now + .seconds(1))
        schedule(.prompt, about: settings.promptInterval)
    }

    /// In an internet scenario, the time between the first and the last node's start.
    static let internetJoinTime = Interval.seconds(60)

    /// Returns a computer's current local address, before any NAT.
    func ownAddress(of index: Int) -> PeerAddress {
        let inner = World.address(index, life: nodes[index].life)
        guard let site = nodes[index].site, site.routerKind ?? .firewall == .firewall else {
            return inner
        }
        return Site.host(index, port: inner.port)
    }

    /// Returns a 10.x.y.z address whose port changes with each restart, so a restarted node appears
    /// to have moved.
    static func address(_ index: Int, life: Int) -> PeerAddress {
        PeerAddress(
            10, UInt8(index >> 16 & 255), UInt8(index >> 8 & 255), UInt8(index & 255),
            port: UInt16(7_000 + life % 1_000))
    }

    /// Does something a whole number of times whose mean is `count`.
    func times(_ count: Double, _ body: () -> Void) {
        for _ in 0..<Int(count + Double(random.below(1_000_000)) / 1e6) { body() }
    }

    func schedule(_ event: Event, about interval: Interval) {
        queue.add(event, at: now + random.interval(interval / 2, interval + interval / 2))
    }

    func after(_ time: Interval, on index: Int, _ action: @escaping () -> Void) {
        queue.add(.action(action, index: index, life: nodes[index].life), at: now + time)
    }

    /// Runs a simulation, first with injected faults and then without them until the swarm has
    /// recovered, and returns the report.
    public func run() -> WorldReport {
        let start = now
        let end = now + settings.roughFor
        advance(to: end)
        if verdict == nil { heal() }
        let deadline = now + settings.healWithin
        while verdict == nil, convergedAt == nil, now < deadline {
            advance(to: min(deadline, now + .seconds(1)))
        }
        if verdict == nil {
            verdict = convergedAt == nil ? .stuck(whatIsMissing() ?? "time") : .converged
        }
        if verdict == .converged { endRequests() }
        let seconds = now.since(start).seconds
        return WorldReport(
            verdict: verdict ?? .converged, digest: digest, eventCount: eventCount,
            datagramCount: datagramCount, datagramByteCount: datagramByteCount,
            promptsFinished: promptsFinished, promptsFailed: promptsFailed,
            promptsFailedCovered: promptsFailedCovered,
            longestStallSeconds: longestStall.seconds, stagesLostCount: stagesLostCount,
            keptStepCount: keptStepCount,
            crashCount: crashCount, partitionCount: partitionCount,
            healSeconds: (convergedAt ?? now).since(healedAt).seconds, virtualSeconds: seconds,
            bytesPerNodeSecond: Int(
                Double(datagramByteCount) / seconds / Double(settings.nodeCount)))
    }

    func advance(to limit: Instant) {
        while verdict == nil, let (instant, event) = queue.next(before: limit) {
            now = instant
            eventCount += 1
            handle(event)
        }
        if verdict == nil { now = limit }
    }

    private func handle(_ event: Event) {
        if isPostponed(event) { return }
        switch event {
        case .datagram(let bytes, let from, let to): receive(bytes, from: from, to: to)
        case .knock(let bytes, let from, let to):
            let router = Site.number(at: to).flatMap { nodes[$0].router }
            guard let inner = router?.receiver(of: to, from: from, at: now) else { return }
            handle(.datagram(bytes, from: from, to: inner))
        case .downlink(let bytes, let from, let to, let index):
            guard let time = nodes[Int(index)].link?.receive(bytes.count, at: now, random: &random)
            else { return }
            queue.add(arrival(of: bytes, from: from, to: to, index: Int(index)), at: time)
        case .wake(let index, let life): wake(index, life: life)
        case .task(let task, let index, let life): finish(task, index: index, life: life)
        case .crash: crash()
        case .loseStage: loseStage()
        case .restart(let index): start(index)
        case .idle(let index, let life): setPresence(.idle, of: index, life: life)
        case .partition: partition()
        case .rejoin: for node in nodes { node.side = 0 }
        case .prompt: prompt()
        case .check: check()
        case .light(let event): lightNodes?.handle(event)
        case .action(let action, let index, let life):
            if nodes[index].life == life, nodes[index].isAlive { action() }
        }
    }

    /// Mixes a value into the FNV-1a hash that identifies the course of a simulation.
    func addToDigest(_ value: UInt64) {
        digest = (digest ^ value) &* 0x0000_0100_0000_01B3
    }
}

// MARK: links

extension World {
    /// Sends the datagrams in a node's outbox and schedules the node's next wakeup.
    func sendDatagrams(of index: Int) {
        let node = nodes[index]
        let from = node.address
        outbox.drain { bytes, address in
            // The buffer is only read during the call.
            let copy = unsafe bytes.withUnsafeBufferPointer { unsafe Array($0) }
            send(copy, from: from, to: address)
        }
        scheduleWake(index)
    }

    func scheduleWake(_ index: Int) {
        let node = nodes[index]
        let deadline = node.machine?.nextDeadline ?? .never
        guard deadline != .never else { return }
        let instant = max(deadline, now)
        // If an earlier wakeup is already scheduled, it will reschedule when it fires.
        guard instant < node.nextWake else { return }
        node.nextWake = instant
        queue.add(.wake(index: index, life: node.life), at: instant)
    }

    private func send(_ bytes: [UInt8], from: PeerAddress, to: PeerAddress) {
        datagramCount += 1
        datagramByteCount += UInt64(bytes.count)
        guard let source = indexOfAddress[from] else { return }
        nodes[source].traffic.add(datagramOf: bytes.count)
        guard let target = settings.isInternet ? Site.number(at: to) : indexOfAddress[to] else {
            return
        }
        let from = nodes[source].router?.translate(from, to: to, at: now) ?? from
        if let lightNodes, target >= nodes.count {
            return lightNodes.carry(bytes, from: from, to: to)
        }
        guard nodes[target].side == nodes[source].side else { return }
        var sentAt = now
        if nodes[source].link != nil {
            guard let time = nodes[source].link?.send(bytes.count, at: now, random: &random) else {
                return
            }
            sentAt = time
        }
        var bytes = bytes
        let copyCount = plan.link.copyCount(of: &bytes, random: &random)
        let link = link(from: source, to: target)
        for _ in 0..<copyCount {
            let event: Event =
                nodes[target].link == nil
                ? arrival(of: bytes, from: from, to: to, index: target)
                : .downlink(bytes, from: from, to: to, index: Int32(target))
            queue.add(event, at: sentAt + link.delay(random: &random))
        }
    }

    private func arrival(of bytes: [UInt8], from: PeerAddress, to: PeerAddress, index: Int) -> Event
    {
        nodes[index].router == nil
            ? .datagram(bytes, from: from, to: to) : .knock(bytes, from: from, to: to)
    }

    /// Returns the simulated network link between two nodes. Unless the internet is modeled, the
    /// one-way latency is 0.5 ms plus a part proportional to their distance.
    private func link(from source: Int, to target: Int) -> SimulatedLink {
        let (one, other) = (nodes[source].place, nodes[target].place)
        let distance = max(abs(one.x - other.x), abs(one.y - other.y))
        var link = plan.link
        if let here = nodes[source].site, let there = nodes[target].site {
            link.latency = here.latency(to: there)
            // Access links add their own jitter and preserve packet order.
            if nodes[source].link != nil { link.jitter = .zero }
            return link
        }
        link.latency =
            .microseconds(500)
            + Interval(nanoseconds: link.latency.nanoseconds * UInt64(distance) / 1_000)
        return link
    }

    func receive(_ bytes: [UInt8], from: PeerAddress, to: PeerAddress) {
        guard let index = indexOfAddress[to], nodes[index].isAlive else { return }
        guard !nodes[index].isPaused else {
            nodes[index].buffer(bytes, from: from)
            return
        }
        nodes[index].traffic.add(datagramOf: bytes.count)
        addToDigest(now.nanoseconds)
        addToDigest(UInt64(index) << 32 | UInt64(bytes.count))
        nodes[index].machine?.node.receive(bytes.span, from: from, at: now, into: &outbox)
        performEffects(of: index)
    }

    func wake(_ index: Int, life: Int) {
        let node = nodes[index]
        // Ignore a wakeup that an earlier one has replaced. Otherwise wakeups would multiply.
        guard node.life == life, node.isAlive, !node.isPaused, node.nextWake == now else { return }
        node.nextWake = .never
        node.lastWake = (now, node.lastWake.at == now ? node.lastWake.count + 1 : 1)
        // In a real process, this would be a busy loop.
        precondition(node.lastWake.count < 10_000, "a timer of node \(index) does not advance")
        // Each core checks its own deadline.
        node.machine?.node.fire(at: now, into: &outbox)
        performEffects(of: index)
    }
}
