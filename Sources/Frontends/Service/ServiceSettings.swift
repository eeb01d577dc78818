public import Identity
import MeshNode
public import Primitives
public import Runtime

/// What an `AnswerService` needs to begin.
public struct ServiceSettings: Sendable {
    public var keys: NodeKeys
    public var loop: NodeLoopSettings
    public var store: ModelStore
    /// Whether this process computes everything itself: it is a node that nobody else knows then.
    public var isAlone = false
    /// Whether it runs as the service of this machine, whose models only an administrator changes.
    public var isInstalled = false
    /// Whom to ask first. It is called again and again while no peer answers, on a thread that may
    /// wait for names.
    public var findContacts: @Sendable () -> [PeerAddress] = { [] }
    /// What a request gets that names no model; nil for the usual one (`DefaultModel`).
    public var modelName: String?
    /// The node that runs on this computer now. It may read a file.
    public var findNode: @Sendable () -> RunningNode? = { nil }
    /// How long a request waits for nodes that are busy, and for layers that none has.
    public var patience = Interval.seconds(15)
    /// For requests that name no activation format.
    public var activations = ActivationFormat.f32

    /// Is called for each SIGTERM and SIGINT; where it is nil, they end the process.
    public var signalled: (@Sendable () -> Void)?

    /// Whether this process itself can write text with a model that its store has.
    var computesText: Bool { isAlone || loop.node.runsOwnLayers }

    public init(keys: NodeKeys, loop: NodeLoopSettings, store: ModelStore) {
        self.keys = keys
        self.loop = loop
        self.store = store
    }
}

/// The pace of every service.
extension ServiceSettings {
    /// How often a service without peers looks for some: ever more rarely, up to ten times this.
    static let peerLookInterval = Interval.seconds(1)
    /// How long a stream's headers wait for its chain: a mesh that can't answer says so by status.
    static let streamHeaderTime = Interval.seconds(10)
    /// After so much silence a stream gets a comment, before a proxy closes it.
    static let streamSilenceTime = Interval.seconds(15)
    /// How long answers may go on after a signal.
    static let gatewayStopTime = Interval.seconds(20)
    /// How long the last bytes may take to go out.
    static let gatewayFarewellTime = Interval.milliseconds(200)
    /// How often a node's metrics of the mesh are counted anew.
    static let metricsMeshInterval = Interval.seconds(1)
    /// How long peers are asked for a model before its name counts as wrong.
    static let modelSearchTime = Interval.seconds(3)
    /// How long nothing may come of a model's ends before the search ends; a node gives up a piece
    /// that nobody has before that.
    static let modelPartTime = Interval.seconds(60)
    /// Of the answers that are computed at once, so many are kept for clients that have few.
    static let keptPlaceCount = 8
    /// Many requests have the same status at once: a log shows a few of them.
    public static let noticeRate = TokenBucket(burst: 2, each: .minutes(1), at: .origin)
    /// A first token that takes this long is worth advice about its cause.
    static let slowPromptTime = Interval.seconds(3)
    /// How long an observer waits for the peers' answers.
    static let lookTime = Interval.milliseconds(500)
    /// Peers are asked for news at most so often.
    static let lookInterval = Interval.seconds(1)
}
