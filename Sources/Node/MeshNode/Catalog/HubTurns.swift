public import Policies
internal import Primitives
public import Wire

/// A piece that the driver should make from the files on a model's hub.
public struct HubOrder: Hashable, Sendable {
    public let model: CuratedCatalog.Model
    public let pieceIndex: Int

    public var piece: PieceEntry { model.manifest.pieces[pieceIndex] }
}

/// Decides whether a curated model's pieces come from its hub or from peers. The hub goes first,
/// because volunteers' uplinks are slow and capped.
struct HubTurns: Sendable {
    /// How long peers take over after a failure of the hub. It doubles with each further one.
    private static let rests = Interval.minutes(1)...Interval.hours(1)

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
