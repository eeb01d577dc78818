internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// Many production nodes in virtual time, in one thread: the same `Node` that epoll drives.
///
/// A run has two phases. While faults last, only what must never happen is checked: a wrong
/// answer, a trap. Then the world is healed, and must converge: every node has peers, every layer
/// is held, prompts are answered from everywhere, and nothing is left over.
public final class World {
    enum Event {
        case datagram([UInt8], from: PeerAddress, to: PeerAddress)
        /// The same in front of a router, which may let it in.
        case knock([UInt8], from: PeerAddress, to: PeerAddress)
        /// The same in front of the access link of node `index`.
        case downlink([UInt8], from: PeerAddress, to: PeerAddress, index: Int32)
        case wake(index: Int, life: Int)
        /// Indirect since it is rare and large: the others stay small.
        indirect case task(ShellAnswer, index: Int, life: Int)
        case crash
        case loseStage
        case restart(index: Int)
        /// The computer's owner has left it idle again.
        case idle(index: Int, life: Int)
        case partition
        case rejoin
        case prompt
        case check
    }

    /// Answers of a simulated shell that take time.
    enum ShellAnswer {
        case loaded(model: Digest, LayerRange)
        case downloaded(pieceIndex: Int)
        case stage(StageResult)
    }

    let settings: WorldSettings
    var random: SeededRandom
    var plan: FaultPlan
    var queue = EventQueue<Event>()
    var nodes: [SimulatedNode] = []
    var indexOfAddress = OrderedTable<PeerAddress, Int>()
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
    /// Steps whose result a stage had kept: a hash was sent instead of rows.
    var keptStepCount = 0
    var longestStall = Interval.zero
    /// When some layer was last held by nobody at all.
    var uncoveredAt = Instant.origin
    /// The world is whole: no more prompts, and what is under way must end and leave nothing.
    var isClosing = false
    var fetchedByteCount: UInt64 = 0
    var crashCount = 0
    var partitionCount = 0
    /// Only so many first nodes ask; nil for all.
    var prompterCount: Int?
    /// Prompts that had a wrong result; nil where a single one ends the world.
    var wrongTextCount: Int?
    /// Rows that nodes have run, once for each layer.
    var layerRowCount = 0
    /// Sees every effect before it is performed.
    var watch: ((NodeEffect, Int) -> Void)?
    /// Prompts that began after the heal and ended well or not.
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
        // Rows only need a size where links have a rate.
        let hasLinks = settings.isInternet && settings.hasAccessLinks
        model =
            settings.size.map { SimulatedModel($0, hiddenSize: 4, keys: author) }
            ?? SimulatedModel(
                layerCount: settings.layerCount, hiddenSize: hasLinks ? 1_024 : 4,
                name: "simulated", keys: author)
        for index in 0..<settings.nodeCount {
            let keys = NodeKeys.seeded(settings.seed << 20 | UInt64(index), suite: suite)
            let memory = settings.memoryByteCounts
            let node = SimulatedNode(
                keys: keys, address: World.address(index, life: 0), random: &random,
                memoryByteCount: memory[index % memory.count],
                layerLimit: settings.size == nil ? settings.layersPerNode : nil)
            node.hasPiece = Array(
                repeating: settings.size == nil || index == 0, count: model.layerCount + 1)
            nodes.append(node)
            var wait = Interval.milliseconds(random.below(500))
            if settings.isInternet {
                let site = Site(number: index, random: &random)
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

    /// On the internet the last node starts so long after the first.
    static let internetJoinTime = Interval.seconds(60)

    /// Where a computer is in its present life, as it sees itself.
    func ownAddress(of index: Int) -> PeerAddress {
        let inner = World.address(index, life: nodes[index].life)
        guard let site = nodes[index].site, site.routerKind ?? .firewall == .firewall else {
            return inner
        }
        return Site.host(index, port: inner.port)
    }

    /// 10.x.y.z, at another port in each life: a node that comes back has moved.
    static func address(_ index: Int, life: Int) -> PeerAddress {
        PeerAddress(
            10, UInt8(index >> 16 & 255), UInt8(index >> 8 & 255), UInt8(index & 255),
            port: UInt16(7_000 + life % 1_000))
    }

    func schedule(_ event: Event, about interval: Interval) {
        queue.add(event, at: now + random.interval(interval / 2, interval + interval / 2))
    }

    /// Runs the world to its end.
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
        }
    }

    /// Folds what happened into the digest (FNV-1a).
    func addToDigest(_ value: UInt64) {
        digest = (digest ^ value) &* 0x0000_0100_0000_01B3
    }
}

// MARK: links

extension World {
    /// Sends what a node left in the outbox, and schedules its next wake.
    func sendDatagrams(of index: Int) {
        let node = nodes[index]
        let from = node.address
        outbox.drain { bytes, address in
            var copy: [UInt8] = []
            copy.reserveCapacity(bytes.count)
            for offset in bytes.indices { copy.append(bytes[offset]) }
            send(copy, from: from, to: address)
        }
        scheduleWake(index)
    }

    func scheduleWake(_ index: Int) {
        let node = nodes[index]
        let deadline = node.machine?.nextDeadline ?? .never
        guard deadline != .never else { return }
        let instant = max(deadline, now)
        // A wake that is scheduled earlier will look again by itself.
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

    /// Half a millisecond one way, and more with distance.
    private func link(from source: Int, to target: Int) -> SimulatedLink {
        let (one, other) = (nodes[source].place, nodes[target].place)
        let distance = max(abs(one.x - other.x), abs(one.y - other.y))
        var link = plan.link
        if let here = nodes[source].site, let there = nodes[target].site {
            link.latency = here.latency(to: there)
            // Access links add their own jitter, and keep the order of packets.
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
        // A wake that an earlier one has replaced is void: otherwise each would breed another.
        guard node.life == life, node.isAlive, !node.isPaused, node.nextWake == now else { return }
        node.nextWake = .never
        node.lastWake = (now, node.lastWake.at == now ? node.lastWake.count + 1 : 1)
        // In a real process this would be a busy loop.
        precondition(node.lastWake.count < 10_000, "a timer of node \(index) does not advance")
        // Each core looks for itself whether it is due.
        node.machine?.node.fire(at: now, into: &outbox)
        performEffects(of: index)
    }
}
