import MeshNode
public import MeshSession
import Platform
public import Primitives
import Runtime
import Store
import Tasks

/// The configuration of `AnswerService`.
public struct AnswerSettings: Sendable {
    public var session: ClientSettings
    /// The model for requests that name none. If nil, the client picks one from the local node's,
    /// the store's or the mesh's models.
    public var modelName: String?
    /// The formats of the activations and the KV cache, for requests that do not specify them.
    public var precision = Precision.full
    /// The most tokens that an image may take in a prompt, or nil for each model's default.
    public var imageTokenLimit: Int?
    public var draft = DraftSource.automatic
    /// The most rejected draft tokens per generated token.
    public var draftWasteLimit = Double.infinity
    public var chatTemplates = ChatTemplates()
    /// How long peers are queried for a model before its name counts as unknown.
    public var modelSearchTime = Interval.seconds(3)
    /// How long a download of model pieces from peers may make no progress. A node gives up sooner
    /// on a piece that no peer has.
    public var downloadStallTime = Interval.seconds(60)
    /// Whether a request waits for its model's download for as long as that makes progress. If not,
    /// the request fails after the timeout for finding nodes (`--wait`), and the download
    /// continues.
    public var waitsForDownloads = true
    /// Whether the client downloads a model's multi-token prediction (MTP) layer in the background,
    /// so that later requests can use it for speculative decoding.
    public var fetchesMTPLayers = true
    /// Whether a name comes to mean a model's update. The results of a batch must not mix versions.
    public var followsUpdates = false

    /// What a later process of this user is called that may take over the tasks which this one
    /// leaves with its workers, or nil if none may.
    public private(set) var backlogName: String?

    /// Prepares a client to run batches on as many workers as a job can have.
    public mutating func runBatches(as name: String) {
        backlogName = name
        session.loop.node.neighbourhoodLimit = Limits.jobWorkerCount
    }

    public init(_ session: ClientSettings) { self.session = session }

    /// Whether this process can generate text with models from its own store.
    var computesText: Bool { session.isAlone || session.loop.node.runsOwnLayers }

    /// The user's computers and models, with those in this client's store. It reads files.
    func report(on fleet: FleetSnapshot) -> FleetReport {
        let room = session.isAlone ? MachineMemory.byteCount : fleet.clientMemoryByteCount
        let here = FleetReport.Client(
            session.store, node: session.findNode(), memoryByteCount: computesText ? room : 0)
        return FleetReport(fleet, here: here)
    }

    var searchTimeouts: ModelSearch.Timeouts {
        .init(
            name: modelSearchTime, peer: session.timeout,
            part: max(session.timeout, downloadStallTime))
    }
}

/// The intervals of `AnswerService` that are not configurable.
extension AnswerSettings {
    /// The minimum time between two reports on the progress of encoding an image.
    static let imageProgressInterval = Interval.milliseconds(500)
    /// How long a newly started client waits for peers to name their models before it picks a
    /// default model.
    static let defaultModelTime = Interval.seconds(1)
    /// How long a finished response waits for the signed receipts of its stages.
    static let receiptTime = Interval.milliseconds(250)
    /// How many of a client process's slots for concurrent responses are reserved for API clients
    /// that have few responses running.
    static let reservedSlotCount = 8
    /// How long background responses that gave way wait before they try again.
    static let readmissionInterval = Interval.seconds(2)
    /// Rate-limits log lines about waiting requests, because many requests share the same status.
    public static let noticeRate = TokenBucket(burst: 2, each: .minutes(1), at: .origin)
    /// The time to first token from which the user gets advice, if uploading activations caused
    /// most of the delay.
    static let slowPromptTime = Interval.seconds(3)
    /// How long a client waits for peers to report their states before it returns a snapshot of the
    /// mesh.
    static let lookTime = Interval.milliseconds(500)
    /// The minimum interval between a client's queries for node states to build mesh snapshots.
    static let lookInterval = Interval.seconds(1)
}
