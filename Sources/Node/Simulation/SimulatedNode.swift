internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// One computer of a world: the production node, and what stays while it is off.
final class SimulatedNode {
    let keys: NodeKeys
    var machine: Machine?
    var address: PeerAddress
    /// Where it stands on the unit square, in thousandths: distance makes latency.
    let place: (x: Int, y: Int)
    /// The same on the internet, and what stands between it and the others there.
    var site: Site?
    var router: SimulatedRouter?
    /// Nil where only distance delays its packets.
    var link: AccessLink?
    /// Which side of a partition it is on.
    var side = 0
    /// While it is paused, what comes to it waits.
    var pausedUntil = Instant.origin
    /// Counts its starts: what was scheduled for an earlier life is void.
    var life = 0
    /// The wake that is scheduled, so that each deadline is scheduled once.
    var nextWake = Instant.never
    /// The latest wake, and how many there were at that same instant.
    var lastWake = (at: Instant.origin, count: 0)
    var startedAt = Instant.origin
    /// Its owner pays for each byte, and so it works for nobody.
    var isMetered = false
    /// Steps whose result it falsifies.
    var liesPerMillion = 0
    /// What went over its line.
    var traffic = LinkTraffic()
    /// It stands still: nothing runs, and what arrives waits in the socket.
    var isPaused = false
    var inbox: [(bytes: [UInt8], from: PeerAddress)] = []
    /// Peers that its disk keeps from one life to the next.
    var keptPeers: [NodeRecord] = []
    let layerMicroseconds: Int
    /// Memory that it lends, and layers that it holds at most.
    let memoryByteCount: UInt64
    let layerLimit: Int?
    /// By piece: whether its disk has it.
    var hasPiece: [Bool] = []
    /// Pieces that it fetches, and until when its line is busy with others' ones.
    var downloads: [Int] = []
    var sendsUntil = Instant.origin
    /// Prompts under way here, by ticket.
    var prompts = OrderedTable<RequestID, SimulatedPrompt>()
    /// KV caches of the requests this node serves.
    var caches = OrderedTable<RequestID, SimulatedCache>()
    /// What came of steps of earlier requests, by the name of their last row behind the layers.
    var kept = OrderedTable<Digest, KeptStep>()
    /// Rows with which the last prompt of this node began, step by step.
    var lastPrompt: [[UInt8]] = []

    init(
        keys: NodeKeys, address: PeerAddress, random: inout SeededRandom, memoryByteCount: UInt64,
        layerLimit: Int?
    ) {
        self.keys = keys
        self.address = address
        place = (random.below(1_000), random.below(1_000))
        layerMicroseconds = 50 + random.below(400)
        self.memoryByteCount = memoryByteCount
        self.layerLimit = layerLimit
    }

    var isAlive: Bool { machine != nil }

    /// A socket's buffer: what does not fit is lost.
    func buffer(_ bytes: [UInt8], from address: PeerAddress) {
        if inbox.count < 1_000 { inbox.append((bytes, address)) }
    }
}

/// Datagrams that a computer sent and got, in all its lives, with the headers of IPv4 and UDP.
struct LinkTraffic: Sendable {
    private static let headerByteCount = 28

    private(set) var packetCount = 0
    private(set) var byteCount = 0

    mutating func add(datagramOf byteCount: Int) {
        packetCount += 1
        self.byteCount += byteCount + Self.headerByteCount
    }
}

/// A running node that stays in one place in memory: as an optional value it would be moved out and
/// back by each call.
final class Machine {
    var node: Node

    init(_ node: consuming Node) { self.node = node }

    /// Reads through an `inout` argument: a plain read would copy the node's tables.
    private func read<Value>(_ body: (inout Node) -> Value) -> Value { body(&node) }

    var nextDeadline: Instant { read { $0.nextDeadline } }
    var ownState: NodeState { read { $0.ownState } }
    var knownStates: [SignedState] { read { $0.knownStates } }
    var peerCount: Int { read { $0.peerCount } }
    var requestCounts: (own: Int, served: Int) { read { $0.requestCounts } }
    var stageCount: Int { read { $0.stageCount } }
    var placementMoveCount: Int { read { $0.placementMoveCount } }
    var handshakeCount: UInt64 { read { $0.handshakeCount } }
    var metrics: NodeMetrics { read { $0.metrics } }
    var record: NodeRecord { read { $0.record } }
    func hasPeer(_ id: NodeID) -> Bool { read { $0.hasPeer(id) } }
    func isLookingUp(_ id: NodeID) -> Bool { read { $0.isLookingUp(id) } }
    /// A counter by its public name.
    func count(_ name: String, of module: String) -> Int {
        let counts = metrics.modules.first { $0.name == module }?.counts
        return Int(counts?.first { $0.name == name }?.value ?? 0)
    }
    var sent: ModuleTraffic { read { $0.counters.sent } }
    func shortage(of model: Digest, at now: Instant) -> ModelShortage? {
        read { $0.shortage(of: model, at: now) }
    }
    func awaits(_ pieceIndex: Int, of model: Digest) -> Bool {
        read { $0.awaits(pieceIndex: pieceIndex, of: model) }
    }
}
