internal import Identity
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
    private static let racingNodeCount = 5
    /// How long after a download begins the neighbors' plans are known, and the time between
    /// further looks. It is below the time for which a download waits without sources.
    private static let firstLookDelay = Interval.seconds(4)
    private static let lookInterval = Interval.seconds(20)

    /// What a volunteer does about a piece that it has been waiting for from peers.
    enum RaceResult: Sendable {
        /// Stop that download, because the piece now comes from the hub.
        case won
        /// Also ask these likely winners. Nobody announces a piece before its layers are loaded.
        case ask([NodeID])
    }

    /// The fraction of the current order that has been downloaded.
    var progress = 0.0
    private let isClient: Bool
    private let usesHubAsClient: Bool
    /// When the races are next looked at, and when the node began to wait for peers or last
    /// completed a piece. Nil while it waits for none.
    private var race: (nextLook: Instant, progressedAt: Instant)?
    /// The pieces that were left to the hub.
    private var pieces: Set<Digest> = []
    private var failures = OrderedTable<Digest, (until: Instant, rest: Interval)>()

    init(_ settings: NodeSettings) {
        isClient = settings.flags.contains(.transient)
        usesHubAsClient = settings.usesHubAsClient
    }

    var isIdle: Bool { pieces.isEmpty }
    func awaits(_ piece: PieceEntry) -> Bool { pieces.contains(piece.root) }
    func isLookDue(at now: Instant) -> Bool { race?.nextLook ?? .never <= now }

    func isOpen(for model: Digest, at now: Instant) -> Bool {
        failures[model]?.until ?? .origin <= now
    }

    mutating func failed(_ model: Digest, at now: Instant) {
        let rest = min(
            failures[model].map { $0.rest * 2 } ?? Self.rests.lowerBound, Self.rests.upperBound)
        failures[model] = (now + rest, rest)
    }

    mutating func succeeded(_ order: HubOrder) {
        failures[order.model.manifest.digest] = nil
        pieces.remove(order.piece.root)
    }

    /// Takes a piece back from the hub. Returns false if it was not left to it.
    mutating func withdraw(_ piece: PieceEntry) -> Bool { pieces.remove(piece.root) != nil }

    mutating func forget(_ manifest: ModelManifest) {
        failures[manifest.digest] = nil
        pieces.subtract(manifest.pieces.map(\.root))
    }

    mutating func pieceStored(at now: Instant) { race?.progressedAt = now }

    /// Leaves a piece to the hub if it is the hub's turn, and returns whether it did.
    ///
    /// - Parameter listed: The piece's model, or nil if no catalog lists it.
    mutating func leave(
        _ piece: PieceEntry, of listed: CuratedCatalog.Model?, isComingFromPeers: Bool,
        neighborCount: Int, at now: Instant
    ) -> Bool {
        pieces.remove(piece.root)
        guard let manifest = listed?.manifest else { return false }
        if isClient {
            // Orders run one at a time, so a client uses the hub only for what it must wait for.
            guard usesHubAsClient, piece == manifest.pieces[0] else { return false }
        } else if neighborCount >= Self.racingNodeCount {
            let nextLook = min(race?.nextLook ?? .never, now + Self.firstLookDelay)
            race = (nextLook, race?.progressedAt ?? now)
            return false
        }
        guard isOpen(for: manifest.digest, at: now), !isComingFromPeers else { return false }
        pieces.insert(piece.root)
        return true
    }

    /// Schedules the next look at the races, and returns whether any are left.
    mutating func beginLook(awaitsPieces: Bool, at now: Instant) -> Bool {
        if awaitsPieces { race?.nextLook = now + Self.lookInterval } else { race = nil }
        return awaitsPieces
    }

    mutating func look(
        at piece: PieceEntry, index: Int, of model: Digest, sources: PieceSources, nodeCount: Int,
        random: inout SeededRandom
    ) -> RaceResult {
        let now = sources.now
        let rivals = sources.downloaders(of: model, pieceIndex: index)
        let pieceRace = PieceRace(for: piece.root, own: sources.own, rivals: rivals)
        // A winner's uplink has several neighbors to serve.
        let copyTime = Interval.sending(Int(piece.byteCount), at: NodeSettings.assumedUplinkRate)
        let patience = max(Self.lookInterval, copyTime * NodeSettings.pieceSourceCount)
        let waited = now.since(race?.progressedAt ?? now)
        let stallCount = Int(waited.nanoseconds / patience.nanoseconds)
        if isOpen(for: model, at: now),
            stallCount > 0 || sources.count(of: model, pieceIndex: index) == 0,
            pieceRace.isWon(
                stallCount: stallCount,
                neighborhoodCount: sources.sampleRatio(of: model, nodeCount: nodeCount))
        {
            pieces.insert(piece.root)
            return .won
        }
        let half = NodeSettings.pieceSourceCount / 2
        let others = pieceRace.rivals.dropFirst(half).shuffled(using: &random).prefix(half)
        return .ask(Array(others + pieceRace.rivals.prefix(half)))
    }
}
