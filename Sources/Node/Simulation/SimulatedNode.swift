internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Tasks
internal import Wire

/// One simulated computer: its running production node, if any, and the state that survives a
/// restart.
final class SimulatedNode {
    let keys: NodeKeys
    var machine: Machine?
    var address: PeerAddress
    /// A simulated computer's position on a unit square, in thousandths. The distance between two
    /// computers determines their latency.
    let place: (x: Int, y: Int)
    /// A simulated computer's city and kind of NAT, if the simulation models the internet.
    var site: Site?
    var router: SimulatedRouter?
    /// A simulated computer's internet connection with its rate limits and losses, or nil if only
    /// distance delays packets.
    var link: AccessLink?
    /// The side of a network partition that the computer is on.
    var side = 0
    /// Until when a simulated computer is frozen, so that its events are postponed.
    var pausedUntil = Instant.origin
    /// How many times a simulated computer's node has started. Events scheduled before the latest
    /// start are ignored.
    var life = 0
    /// When a simulated node's timer is scheduled to fire, which prevents scheduling the same
    /// deadline twice.
    var nextWake = Instant.never
    /// When a simulated node's timer last fired, and how many times it fired at that instant.
    var lastWake = (at: Instant.origin, count: 0)
    var startedAt = Instant.origin
    /// Whether the computer is on a metered connection, and therefore does no work for others.
    var isMetered = false
    /// The share of steps or tasks whose result a dishonest simulated node falsifies, per million.
    var liesPerMillion = 0
    /// Whether the computer runs an ephemeral client instead of a node.
    var isClient = false
    /// The task that occupies a simulated computer's only core.
    var runningTask: TaskToken?
    var bookkeeping = Bookkeeping.honest
    /// The traffic that a simulated computer has sent and received so far.
    var traffic = LinkTraffic()
    /// Whether the computer is frozen. Nothing runs, and incoming datagrams wait in `inbox`.
    var isPaused = false
    var inbox: [(bytes: [UInt8], from: PeerAddress)] = []
    let driver: DriverState
    let disk: SimulatedDisk
    var layerMicroseconds: Int
    /// If steps are queued: when the last one ends, and the time that all have taken.
    var computesUntil = Instant.origin
    var busyTime = Interval.zero
    /// The memory that the node offers, and the maximum number of layers that it holds.
    var memoryByteCount: UInt64
    let layerLimit: Int?
    /// The model pieces that a simulated computer has queued for download, and the time until which
    /// its uplink is busy serving pieces to peers.
    var downloads: [Int] = []
    var sendsUntil = Instant.origin
    /// The running requests for which this node is the entry.
    var prompts = OrderedTable<RequestID, SimulatedPrompt>()
    /// The KV caches of the requests that this node serves.
    var caches = OrderedTable<RequestID, SimulatedCache>()
    /// The prefix cache: results of earlier steps, keyed by prefix hash and layer range.
    var kept = OrderedTable<Digest, KeptStep>()
    /// The input activations of a simulated node's previous prompt, one element per step. The next
    /// prompt may repeat them to hit the prefix cache.
    var lastPrompt: [[UInt8]] = []

    init(
        keys: NodeKeys, address: PeerAddress, model: SimulatedModel, random: inout SeededRandom,
        memoryByteCount: UInt64, layerLimit: Int?, layerMicroseconds times: Range<Int>
    ) {
        self.keys = keys
        self.address = address
        disk = SimulatedDisk(model)
        driver = DriverState(store: disk)
        place = (random.below(1_000), random.below(1_000))
        layerMicroseconds = times.lowerBound + random.below(times.count)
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

    /// Reads a value from a simulated node through an `inout` argument, because a plain read would
    /// copy the node's tables.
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
    var tableCount: Int { read { $0.routingTableCount } }
    var hubOrder: HubOrder? { read { $0.hubOrder } }
    var topicLoad: TopicLoad { read { $0.topicLoad } }
    var record: NodeRecord { read { $0.record } }
    func hasPeer(_ id: NodeID) -> Bool { read { $0.hasPeer(id) } }
    func isRelayed(_ id: NodeID) -> Bool { read { $0.isRelayed(id) } }
    func isCheck(_ id: RequestID) -> Bool { read { $0.isCheck(id) } }
    func isLookingUp(_ id: NodeID) -> Bool { read { $0.isLookingUp(id) } }
    /// Returns the value of one of a simulated node's counters, given its public name and module.
    func count(_ name: String, of module: String) -> Int {
        let counts = metrics.modules.first { $0.name == module }?.counts
        return Int(counts?.first { $0.name == name }?.value ?? 0)
    }
    var sent: ModuleTraffic { read { $0.counters.sent } }
    func shortage(of model: Digest, at now: Instant) -> ModelShortage? {
        read { $0.circleShortage(of: model, at: now) }
    }
    func awaits(_ pieceIndex: Int, of model: Digest) -> Bool {
        read { $0.awaits(pieceIndex: pieceIndex, of: model) }
    }
}
