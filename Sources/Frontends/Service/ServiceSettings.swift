public import Identity
import MeshNode
public import Primitives
public import Runtime
public import Store

/// The configuration of an `AnswerService`.
public struct ServiceSettings: Sendable {
    public var keys: NodeKeys
    public var loop: NodeLoopSettings
    public var store: ModelStore
    /// Whether this process computes everything itself, as a node without peers.
    public var isAlone = false
    /// Whether this is the installed system service, whose models only an administrator can change.
    public var isInstalled = false
    /// Returns the bootstrap peers. It is called repeatedly while no peer responds, on a thread
    /// that may block on DNS.
    public var findContacts: @Sendable () -> [PeerAddress] = { [] }
    /// The model for requests that name none. If nil, `DefaultModel` chooses.
    public var modelName: String?
    /// Returns the node currently running on this computer. It may read a file.
    public var findNode: @Sendable () -> RunningNode? = { nil }
    /// How long a request waits for busy nodes and missing layers.
    public var patience = Interval.seconds(15)
    /// For requests that name no activation format.
    public var activations = ActivationFormat.f32

    /// The handler for SIGTERM and SIGINT. If nil, those signals end the process.
    public var signalled: (@Sendable () -> Void)?

    /// Whether this process can generate text with models from its own store.
    var computesText: Bool { isAlone || loop.node.runsOwnLayers }

    public init(keys: NodeKeys, loop: NodeLoopSettings, store: ModelStore) {
        self.keys = keys
        self.loop = loop
        self.store = store
    }
}

/// Timeouts and limits shared by all services.
extension ServiceSettings {
    /// How often a service without peers searches for them. It backs off to ten times this
    /// interval.
    static let peerLookInterval = Interval.seconds(1)
    /// How long a stream's headers wait for its chain, so that an early failure gets an HTTP
    /// status.
    static let streamHeaderTime = Interval.seconds(10)
    /// The idle time after which a stream gets a keepalive comment, so that proxies don't close it.
    static let streamSilenceTime = Interval.seconds(15)
    /// The grace period for running responses after a signal.
    static let gatewayStopTime = Interval.seconds(20)
    /// The time allowed for flushing output at shutdown.
    static let gatewayFarewellTime = Interval.milliseconds(200)
    /// How often a node's mesh metrics are refreshed.
    static let metricsMeshInterval = Interval.seconds(1)
    /// How long peers are queried for a model before its name counts as unknown.
    static let modelSearchTime = Interval.seconds(3)
    /// The inactivity timeout for downloading a model's embedding and output head. A node gives up
    /// sooner on a piece that no peer has.
    static let modelPartTime = Interval.seconds(60)
    /// The number of concurrent response slots reserved for clients that hold few.
    static let keptPlaceCount = 8
    /// Rate-limits status lines in the log, because many requests share the same status.
    public static let noticeRate = TokenBucket(burst: 2, each: .minutes(1), at: .origin)
    /// A first token that takes this long is worth advice about its cause.
    static let slowPromptTime = Interval.seconds(3)
    /// How long a mesh snapshot waits for peers' replies.
    static let lookTime = Interval.milliseconds(500)
    /// The minimum interval between queries for peers' states.
    static let lookInterval = Interval.seconds(1)
}
