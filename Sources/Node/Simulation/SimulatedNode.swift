internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// One simulated computer: its running production node, if any, and the state that survives a
/// restart.
final class SimulatedNode {
    let keys: NodeKeys
    var machine: Machine?
    var address: PeerAddress
    /// The position on the unit square, in thousandths. Distance determines latency.
    let place: (x: Int, y: Int)
    /// The location and router of the computer in an internet scenario.
    var site: Site?
    var router: SimulatedRouter?
    /// The access link, or nil if only distance delays packets.
    var link: AccessLink?
    /// The side of a network partition that the computer is on.
    var side = 0
    /// Events for this computer are postponed until this time.
    var pausedUntil = Instant.origin
    /// The number of starts so far. Events scheduled before the latest start are ignored.
    var life = 0
    /// The time of the scheduled wakeup, which prevents scheduling a deadline twice.
    var nextWake = Instant.never
    /// The time of the latest wakeup, and the number of wakeups at that instant.
    var lastWake = (at: Instant.origin, count: 0)
    var startedAt = Instant.origin
    /// Whether the computer is on a metered connection, and therefore does no work for others.
    var isMetered = false
    /// The share of steps whose result this node falsifies.
    var liesPerMillion = 0
    /// The traffic sent and received so far.
    var traffic = LinkTraffic()
    /// Whether the computer is frozen. Nothing runs, and incoming datagrams wait in `inbox`.
    var isPaused = false
    var inbox: [(bytes: [UInt8], from: PeerAddress)] = []
    /// The peer records saved on disk, which survive a restart.
    var keptPeers: [NodeRecord] = []
    let layerMicroseconds: Int
    /// The memory that the node offers, and the maximum number of layers that it holds.
    let memoryByteCount: UInt64
    let layerLimit: Int?
    /// Whether each piece of the model is on disk.
    var hasPiece: [Bool] = []
    /// The queue of pieces to download, and the time until which the uplink is busy serving pieces
    /// to peers.
    var downloads: [Int] = []
    var sendsUntil = Instant.origin
    /// The running requests for which this node is the entry.
    var prompts = OrderedTable<RequestID, SimulatedPrompt>()
    /// The KV caches of the requests that this node serves.
    var caches = OrderedTable<RequestID, SimulatedCache>()
    /// The prefix cache: results of earlier steps, keyed by prefix hash and layer range.
    var kept = OrderedTable<Digest, KeptStep>()
    /// The input activations of this node's previous prompt, one element per step.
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

    /// Buffers a datagram while the computer is frozen, and drops it if the socket buffer is full.
    func buffer(_ bytes: [UInt8], from address: PeerAddress) {
        if inbox.count < 1_000 { inbox.append((bytes, address)) }
    }
}

/// Counts the datagrams that a computer has sent and received across all restarts, including IPv4
/// and UDP headers.
struct LinkTraffic: Sendable {
    private static let headerByteCount = 28

    private(set) var packetCount = 0
    private(set) var byteCount = 0

    mutating func add(datagramOf byteCount: Int) {
        packetCount += 1
        self.byteCount += byteCount + Self.headerByteCount
    }
}

/// A reference wrapper that keeps a running `Node` at a fixed address. Stored as an optional value,
/// the node would be moved out and back on every call.
final class Machine {
    var node: Node

    init(_ node: consuming Node) { self.node = node }

    /// Reads the node through an `inout` argument, because a plain read would copy its tables.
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
    /// Returns the value of a counter, given its public name and module.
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
