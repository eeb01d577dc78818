internal import Identity
internal import Kademlia
internal import MeshNode
internal import Primitives
internal import Sessions
internal import Wire

/// The nodes of a `World` that run only the DHT, the one protocol whose work depends on a swarm's
/// size. Each has a production `KademliaCore`.
///
/// They talk to complete nodes through production sessions. Among themselves, a handshake is just a
/// round trip, and nothing is lost.
final class LightNodes {
    enum Event {
        case wake(place: Int)
        case datagram([UInt8], from: PeerAddress, to: PeerAddress)
        /// No bytes stand for a handshake alone.
        case message([UInt8], from: NodeRecord, to: NodeRecord)
        case unreachable(NodeRecord, from: NodeRecord)
        case sessionEnds(NodeRecord, NodeRecord)
    }

    /// One run of a light node, from its start until it leaves.
    private final class Run {
        let record: NodeRecord
        var dht: KademliaCore
        var transport: Transport?
        /// The light nodes with which it has a session.
        var peers: [NodeRecord] = []
        var nextWake = Instant.never
        var search: (model: ModelManifest, lookup: LookupID)?

        init(_ record: NodeRecord, seed: UInt64) {
            self.record = record
            dht = KademliaCore(
                own: record, suite: .simulated, puzzleBitCount: 0, settings: KademliaSettings(),
                seed: seed)
        }
    }

    private final class Transport {
        var sessions: SessionCore

        init(_ sessions: consuming SessionCore) { self.sessions = sessions }
    }

    private static let region = "light"
    private static let handshakeTimeout = Interval.seconds(5)
    /// About what a complete node has in a bucket after it has joined.
    private static let bucketEntryCount = 8

    /// Is called with the running light holders that a search for a model has found.
    var watchSearch: ((ModelManifest, [Ad]) -> Void)?
    private unowned let world: World
    private let ids: IDSpace
    private let sites: [Site]
    private var runs: [Run?] = []
    private var keptPeers = OrderedTable<Int, [NodeRecord]>()
    private var sessionSettings = SessionSettings(swarm: SwarmKey(name: "world"))
    private var outgoing = MessageQueue()
    private var outbox = Outbox()

    static func isLight(_ record: NodeRecord) -> Bool { record.region == region }

    /// Starts nodes that joined long ago, and so know each other.
    init(count: Int, in world: World) {
        self.world = world
        ids = IDSpace(count: count, seed: ~world.settings.seed)
        sites = (0..<count).map { Site(number: $0, random: &world.random) }
        sessionSettings.puzzleBitCount = 0
        let all = ids.indices.map(newRun)
        runs = all
        for (place, run) in all.enumerated() {
            let table = ids.routingTable(of: place, perBucket: Self.bucketEntryCount, &world.random)
            run.dht.assumeJoined(with: table.map { all[$0].record }, at: world.now)
            settle(run)
        }
    }

    var count: Int { ids.count }

    /// The record of a node, or nil while it is away.
    func record(_ place: Int) -> NodeRecord? { runs[place]?.record }

    /// The DHT queries that a node has received since it started.
    func queryCount(_ place: Int) -> Int {
        runs[place].map { Int($0.dht.counters.requestsServed + $0.dht.counters.requestsRefused) }
            ?? 0
    }

    // MARK: orders

    func stop(_ place: Int) {
        keptPeers[place] = runs[place]?.dht.seeds(count: Limits.seedCount)
        runs[place] = nil
    }

    /// Starts a node again at a new address. It joins through the peers that it has kept.
    func start(_ place: Int) {
        let run = newRun(place)
        runs[place] = run
        for peer in keptPeers.remove(place) ?? [] { send([], from: run, to: peer) }
        settle(run)
    }

    func findHolders(of model: ModelManifest, from place: Int) {
        guard let run = runs[place] else { return }
        run.search = (
            model,
            run.dht.findAds(
                topic: Topic.layers(of: model.digest, block: 0), wanted: Limits.holderAdCount,
                urgent: true, at: world.now, into: &outgoing)
        )
        settle(run)
    }

    func publish(_ layers: LayerRange, of model: ModelManifest, isOptional: Bool, from place: Int) {
        guard let run = runs[place] else { return }
        let holding = Holding(
            model: model.digest, layers: layers, layerCount: model.layerCount,
            hasEnds: true, hasAllPieces: true)
        let ad = Ad(
            holding: holding, sequence: world.now.nanoseconds, lifetimeSeconds: 3_600,
            record: run.record, keys: keys(place))
        run.dht.publish(
            ad, topics: Topic.layers(of: holding) + [Topic.name(model.name)],
            isOptional: isOptional, at: world.now,
            into: &outgoing)
        settle(run)
    }

    // MARK: the network

    /// Carries a datagram between a light and a complete node, in either direction.
    func carry(_ bytes: [UInt8], from: PeerAddress, to: PeerAddress) {
        guard !world.random.chance(perMillion: world.plan.link.lossPerMillion) else { return }
        let event: World.Event =
            place(at: to) < 0
            ? .datagram(bytes, from: from, to: to) : .light(.datagram(bytes, from: from, to: to))
        world.queue.add(event, at: world.now + latency(from, to))
    }

    func handle(_ event: Event) {
        let now = world.now
        switch event {
        case .wake(let place):
            guard let run = runs[place], run.nextWake == now else { return }
            run.nextWake = .never
            run.transport?.sessions.fire(at: now, into: &outbox)
            run.dht.fire(at: now, into: &outgoing)
            settle(run)
        case .datagram(let bytes, let from, let to):
            guard let run = run(at: to) else { return }
            transport(of: run).sessions.receive(bytes.span, from: from, at: now, into: &outbox)
            settle(run)
        case .message(let bytes, let from, let to):
            guard let sender = run(at: from.addresses[0]) else { return }
            guard let receiver = run(at: to.addresses[0]) else {
                return schedule(.unreachable(to, from: from), after: Self.handshakeTimeout)
            }
            connect(sender, receiver)
            if !bytes.isEmpty {
                receiver.dht.receive(bytes, from: from.id, at: now, into: &outgoing)
            }
            settle(receiver)
        case .unreachable(let peer, let from):
            guard let run = run(at: from.addresses[0]) else { return }
            run.peers.removeAll { $0.id == peer.id }
            run.dht.peerUnreachable(peer.id, at: now, into: &outgoing)
            settle(run)
        case .sessionEnds(let one, let other):
            for (own, peer) in [(one, other), (other, one)] {
                guard let run = run(at: own.addresses[0]) else { continue }
                run.peers.removeAll { $0.id == peer.id }
                run.dht.peerClosed(peer.id, at: now, into: &outgoing)
                settle(run)
            }
        }
    }

    private func connect(_ one: Run, _ other: Run) {
        guard !one.peers.contains(other.record) || !other.peers.contains(one.record) else { return }
        let roundTrip = latency(one.record.addresses[0], other.record.addresses[0]) * 2
        for (run, peer) in [(one, other.record), (other, one.record)] {
            run.peers.append(peer)
            run.dht.peerEstablished(
                peer, address: peer.addresses[0], roundTrip: roundTrip, at: world.now,
                into: &outgoing)
            settle(run)
        }
        schedule(.sessionEnds(one.record, other.record), after: sessionSettings.idleTimeout)
    }

    private func send(_ bytes: [UInt8], from run: Run, to peer: NodeRecord) {
        guard !Self.isLight(peer) else {
            let way = latency(run.record.addresses[0], peer.addresses[0])
            let wayCount = run.peers.contains(peer) ? 1 : 3
            return schedule(.message(bytes, from: run.record, to: peer), after: way * wayCount)
        }
        let transport = transport(of: run)
        transport.sessions.connect(to: peer, address: nil, at: world.now, into: &outbox)
        _ = transport.sessions.send(
            bytes, to: peer.id, priority: .control, at: world.now, into: &outbox)
    }

    /// Passes on all that a node's cores have produced, and sets its timer.
    private func settle(_ run: Run) {
        while true {
            if let event = run.transport?.sessions.nextEvent() {
                handle(event, of: run)
            } else if let message = outgoing.next() {
                guard let peer = run.dht.record(of: message.recipient) else { continue }
                send(message.bytes, from: run, to: peer)
            } else if let event = run.dht.nextEvent() {
                guard case .foundAds(let lookup, let ads) = event, let search = run.search,
                    search.lookup == lookup
                else { continue }
                watchSearch?(
                    search.model,
                    ads.filter {
                        Self.isLight($0.record) && self.run(at: $0.record.addresses[0]) != nil
                    })
            } else {
                break
            }
        }
        let address = run.record.addresses[0]
        outbox.drain { bytes, target in
            var copy: [UInt8] = []
            for offset in bytes.indices { copy.append(bytes[offset]) }
            carry(copy, from: address, to: target)
        }
        let deadline = min(run.dht.nextDeadline, run.transport?.sessions.nextDeadline ?? .never)
        guard max(deadline, world.now) < run.nextWake else { return }
        run.nextWake = max(deadline, world.now)
        world.queue.add(.light(.wake(place: place(at: address))), at: run.nextWake)
    }

    private func handle(_ event: SessionEvent, of run: Run) {
        let now = world.now
        switch event {
        case .established(let record, let address):
            run.dht.peerEstablished(
                record, address: address, roundTrip: nil, at: now, into: &outgoing)
        case .recordChanged(let record): run.dht.learn(record, at: now, into: &outgoing)
        case .message(let peer, let bytes):
            run.dht.receive(bytes, from: peer, at: now, into: &outgoing)
        case .closed(let peer, _): run.dht.peerClosed(peer, at: now, into: &outgoing)
        case .unreachable(let peer): run.dht.peerUnreachable(peer, at: now, into: &outgoing)
        default: break
        }
    }

    // MARK: nodes

    private func schedule(_ event: Event, after time: Interval) {
        world.queue.add(.light(event), at: world.now + time)
    }

    private func keys(_ place: Int) -> NodeKeys { .seeded(ids[place].keySeed, suite: .simulated) }

    private func newRun(_ place: Int) -> Run {
        let seconds = world.now.nanoseconds / 1_000_000_000
        let address = Site.host(world.nodes.count + place, port: UInt16(7_000 + seconds % 50_000))
        let record = NodeRecord(
            keys: keys(place), sequence: seconds, addresses: [address], region: Self.region)
        return Run(record, seed: world.random.next())
    }

    private func transport(of run: Run) -> Transport {
        if let known = run.transport { return known }
        let transport = Transport(
            SessionCore(
                keys: keys(place(at: run.record.addresses[0])), record: run.record,
                settings: sessionSettings, entropy: Bytes32(random: &world.random), at: world.now))
        run.transport = transport
        return transport
    }

    /// Negative for a complete node.
    private func place(at address: PeerAddress) -> Int {
        (Site.number(at: address) ?? 0) - world.nodes.count
    }

    private func run(at address: PeerAddress) -> Run? {
        runs[place(at: address)].flatMap { $0.record.addresses[0] == address ? $0 : nil }
    }

    private func latency(_ one: PeerAddress, _ other: PeerAddress) -> Interval {
        func site(_ place: Int) -> Site? {
            place < 0 ? world.nodes[world.nodes.count + place].site : sites[place]
        }
        guard let here = site(place(at: one)), let there = site(place(at: other)) else {
            return .zero
        }
        return here.latency(to: there)
    }
}
