public import Policies
internal import Primitives
public import Wire

/// A piece that the driver should make from the files on a model's hub.
public struct HubOrder: Hashable, Sendable {
    public let model: CuratedCatalog.Model
    public let pieceIndex: Int

    public var piece: PieceEntry { model.manifest.pieces[pieceIndex] }
}

/// Decides whether a curated model's pieces come from its hub or from peers. In a small swarm the
/// hub goes first, as volunteers' uplinks are slow and capped. A larger one runs a `PieceRace`.
struct HubTurns: Sendable {
    /// How long peers take over after a failure of the hub. It doubles with each further one.
    private static let rests = Interval.minutes(1)...Interval.hours(1)

    /// A swarm is small while a node knows fewer other nodes.
    static let racingNodeCount = 5
    /// How long after a download begins the neighbors' plans are known, and the time between
    /// further looks. It is below the time for which a download waits without sources.
    static let firstLookDelay = Interval.seconds(4)
    static let lookInterval = Interval.seconds(20)

    var nextLook = Instant.never
    /// When the node began to wait for peers, or last completed a piece.
    var progressedAt: Instant?
    /// The pieces that were left to the hub.
    var pieces: Set<Digest> = []
    var progress = 0.0
    private var failures = OrderedTable<Digest, (until: Instant, rest: Interval)>()

    func isOpen(for model: Digest, at now: Instant) -> Bool {
        failures[model]?.until ?? .origin <= now
    }

    mutating func failed(_ model: Digest, at now: Instant) {
        let rest = min(
            failures[model].map { $0.rest * 2 } ?? Self.rests.lowerBound, Self.rests.upperBound)
        failures[model] = (now + rest, rest)
    }

    mutating func forget(_ model: Digest) { failures[model] = nil }
}
