public import Gateway
public import Generating
public import Primitives
public import Store

/// The configuration of the API server, `bored serve`.
public struct GatewaySettings: Sendable {
    public var listen: [PeerAddress]
    public var access = AccessRules()
    public let customers: CustomerAccounts
    /// The data directory whose node, ledger and jobs the server reports on.
    public let data: DataDirectory
    /// This machine's power at full load, from which energy is estimated if it can't be measured.
    public var watts: Double?
    /// The price of a kilowatt-hour, in any currency.
    public var price: Double?
    /// Receives the API server's log lines about requests, such as one that is waiting for a node.
    public var log: @Sendable (String) -> Void = { _ in }
    public var service: AnswerSettings
    /// Whether this process is the installed system service.
    public var isInstalled = false
    /// The `BORED_` environment variables, as `NAME=VALUE`, that give the `bored model` commands
    /// which the API server runs its data directory and swarm.
    public var commandOptions: [String] = []
    /// Returns whether the local node has joined another swarm, which the server has to follow by
    /// starting again. It is called every second, and may read a file.
    public var isOutdated: @Sendable () -> Bool = { false }
    /// Copies the named model from the user's other computers, if they have it. It blocks.
    public var copyModel: @Sendable (String) throws -> Void = { _ in }
    /// Returns the summary of the diagnosis. It reads files.
    public var diagnose: @Sendable (MeshView) -> [Finding] = { _ in [] }
    /// Encodes text as the rows of a QR code, with `1` for a dark module. Nil if it can't.
    public var encodeQRCode: @Sendable (String) -> [String]? = { _ in nil }
    let phones: PhoneAccess

    public init(
        listen: [PeerAddress], service: AnswerSettings, customers: CustomerAccounts,
        data: DataDirectory
    ) {
        self.data = data
        phones = PhoneAccess(in: data)
        self.customers = customers
        self.listen = listen
        self.service = service
    }
}

/// The timeouts and intervals of the API server that are not configurable.
extension GatewaySettings {
    /// How long a streaming HTTP response holds back its headers while its chain opens, so that an
    /// early failure still gets an error status.
    static let streamHeaderTime = Interval.seconds(10)
    /// The idle time after which a stream gets an empty event, so that neither its client nor a
    /// proxy closes it.
    static let streamSilenceTime = Interval.seconds(15)
    /// How long the API server lets running responses continue after SIGTERM or SIGINT.
    static let stopTime = Interval.seconds(20)
    /// How long the API server spends flushing output to its HTTP clients at shutdown.
    static let flushTime = Interval.milliseconds(200)
    /// How long a `bored model` command that the API server runs may print nothing before it is
    /// stopped.
    static let actionSilenceTime = Interval.minutes(60)
    /// How long a `bored model` command that the API server stops has to exit before it is killed.
    static let actionStopTime = Interval.seconds(2)
    /// How often the API server saves its customers' usage, which is the most that a crash loses.
    static let usageSaveInterval = Interval.seconds(1)
    /// How long HTTP requests wait for the API server to read changed API keys, before the keys
    /// that it has in memory decide.
    static let keyReloadTime = Interval.seconds(30)
    /// How often HTTP requests that wait for changed API keys check whether those have been read.
    static let keyReloadPollInterval = Interval.milliseconds(2)
    /// How often a node refreshes its Prometheus metrics about the mesh.
    static let metricsMeshInterval = Interval.seconds(1)
}
