public import Circle
public import Identity
public import MeshNode
import Platform
public import Primitives
public import Runtime
public import Store
import Trust

/// The configuration of a client's node that several threads share, and of what it may hand out.
public struct ClientSettings: Sendable {
    /// The keys with which a client's node signs its requests.
    public var keys: NodeKeys
    @Indirect public var loop: NodeLoopSettings
    public var store: ModelStore
    /// The keys that sign the built-in model's manifest when it is added to the store.
    public var storeKeys: NodeKeys
    /// Whether the client runs every layer in its own process and contacts no peers (`--alone`).
    public var isAlone = false
    /// The bootstrap peers to contact at startup.
    public var peers: [PeerAddress] = []
    /// Finds bootstrap peers for a client. It is called repeatedly while no peer responds, on a
    /// thread that may block on DNS.
    public var findPeers: @Sendable () -> [PeerAddress] = { [] }
    /// Saves the addresses of nodes that the client has come to know. It may write a file.
    public var keepPeers: (@Sendable ([PeerAddress]) -> Void)?
    /// Reads the current key of the user's circle, after each search for bootstrap peers.
    public var findCircleKey: @Sendable () -> CircleKey? = { nil }
    /// Returns the node currently running on this computer. It may read a file.
    public var findNode: @Sendable () -> RunningNode? = { nil }
    /// Reads the key for cache tags. Without one, KV caches are kept only in memory.
    public var findCacheKey: @Sendable () -> Digest? = { nil }
    /// Carries out the node's `HubOrder`s. It is called on each turn of the event loop.
    public var tendHub: (@Sendable (inout NodeLoop) -> Void)? {
        didSet { loop.node.usesHubAsClient = tendHub != nil }
    }
    /// How long a request waits for busy nodes and missing layers, and a task for a worker.
    public var timeout = Interval.seconds(15)
    /// Returns whether the user has joined a mesh, invited someone or named a peer, which decides
    /// the `Audience`. It may read a file.
    public var hasChosenMesh: @Sendable () -> Bool = { true }
    /// Returns whether the client talks to no other computer. It may read a file.
    public var isClosed: @Sendable () -> Bool = { false }
    /// Whether the user is told when a prompt first goes to a node on another computer.
    public var announcesReaders = false
    public var privateLayerCount = PrivateLayerCount.none

    /// The handler for SIGTERM and SIGINT. If nil, those signals end the process.
    public var onSignal: (@Sendable () -> Void)?

    /// Makes the client use these bootstrap peers and no others.
    public mutating func use(_ addresses: [PeerAddress]) {
        peers = addresses
        findPeers = { addresses }
    }

    /// Who may see some of the user's data now. It reads files, because the owner can choose a mesh
    /// while a server runs.
    public func audience(of content: Audience.Content) -> Audience {
        let choices = Audience.Choices(
            isAlone: isAlone,
            hasChosenMesh: !isAlone && (hasChosenMesh() || findNode()?.hasChosenMesh == true),
            privateLayerCount: privateLayerCount, trustedNodes: loop.node.trust.trusted)
        return Audience(of: content, given: choices)
    }

    /// The settings of a client whose prompts run on the nodes of a swarm. Its node is transient,
    /// so peers keep it out of their tables.
    ///
    /// - Parameters:
    ///   - firstSequence: must exceed every sequence number that these keys have signed.
    ///   - runsOwnLayers: whether the client runs stored layers itself when no node can.
    public init(
        client keys: NodeKeys, swarm: Swarm, firstSequence: UInt64, store: ModelStore,
        runsOwnLayers: Bool
    ) {
        var loop = NodeLoopSettings(clientOf: swarm, firstSequence: firstSequence)
        loop.node.runsOwnLayers = runsOwnLayers
        loop.node.memoryByteCount = runsOwnLayers ? MachineMemory.byteCount : 0
        self.init(keys: keys, loop: loop, store: store)
    }

    /// The settings of a client that runs every layer itself. Its node is the only member of a
    /// swarm with a random name, and listens on loopback.
    public init(alone store: ModelStore) {
        let name = SystemEntropy.bytes(16).map { String($0, radix: 16) }.joined()
        var node = NodeSettings(swarm: SwarmKey(name: name), firstSequence: 1)
        node.memoryByteCount = MachineMemory.byteCount
        self.init(
            keys: NodeKeys.make(entropy: SystemEntropy.bytes(64)),
            loop: NodeLoopSettings(node: node, listen: PeerAddress(127, 0, 0, 1, port: 0)),
            store: store)
        isAlone = true
    }

    private init(keys: NodeKeys, loop: NodeLoopSettings, store: ModelStore) {
        (self.keys, storeKeys, self.loop, self.store) = (keys, keys, loop, store)
        self.loop.cacheByteLimit = Int(clamping: MachineMemory.byteCount / 4)
        // The node computes only for its own user, so the limit that protects owners is lifted.
        self.loop.positionCountMaximum = Limits.positionCount
    }
}

extension NodeLoopSettings {
    /// The settings of a client's node. It is transient, so peers keep it out of their tables.
    public init(clientOf swarm: Swarm, firstSequence: UInt64) {
        var node = NodeSettings(swarm: swarm.key, firstSequence: firstSequence)
        node.flags = [.transient]
        self.init(client: node)
    }

    /// Binds a client to all addresses even if every bootstrap peer is local, because other nodes
    /// may not be.
    public init(client node: NodeSettings) {
        self.init(node: node, listen: PeerAddress(high: 0, low: 0, port: 0))
    }
}
