internal import Circle
internal import Primitives
internal import Wire

/// The pieces of a model that is still being imported, and so has no manifest yet. The importer
/// lists the piece that it is handing off, and a node lists those that it has accepted.
struct PieceDeposits: Sendable {
    /// How far a node is with storing a piece for an importer.
    enum Phase: Hashable, Sendable {
        /// The driver is checking whether the piece is on disk already.
        case checking
        case downloading
        /// The driver is checking that the downloaded piece has reached the disk.
        case verifying
        case stored
    }

    /// One piece without a manifest, and the importer that it comes from.
    struct Deposit: Sendable {
        var piece: PieceEntry
        var importer: NodeID
        var phase: Phase
        var expiry: Instant
    }

    private static let countLimit = 2 * Limits.layerCount

    private var deposits = OrderedTable<Digest, Deposit>()

    subscript(root: Digest) -> Deposit? { deposits[root] }

    var byteCount: UInt64 { deposits.values.reduce(0) { $0 + $1.piece.byteCount } }

    /// Starts tracking a piece. Returns false if there are too many.
    mutating func add(_ piece: PieceEntry, from importer: NodeID, _ phase: Phase, at now: Instant)
        -> Bool
    {
        guard deposits.count < Self.countLimit || deposits.contains(piece.root) else {
            return false
        }
        deposits[piece.root] = Deposit(
            piece: piece, importer: importer, phase: phase, expiry: now + Limits.depositLifetime)
        return true
    }

    mutating func set(_ phase: Phase, of root: Digest) {
        deposits.update(root) { $0.phase = phase }
    }

    /// Records that all chunks of a piece have arrived, and returns whether it is a deposit.
    mutating func finishDownload(of root: Digest) -> Bool {
        guard deposits[root]?.phase == .downloading else { return false }
        set(.verifying, of: root)
        return true
    }

    @discardableResult
    mutating func remove(_ root: Digest) -> Deposit? { deposits.remove(root) }

    /// Stops tracking the stored pieces of a model whose manifest has arrived.
    mutating func claim(_ model: ModelManifest) {
        guard !deposits.isEmpty else { return }
        for piece in model.pieces where deposits[piece.root]?.phase == .stored {
            deposits.remove(piece.root)
        }
    }

    /// Removes and returns some of the pieces whose import never finished.
    mutating func takeExpired(at now: Instant) -> [PieceEntry] {
        let expired = deposits.values.filter { $0.expiry <= now }.prefix(64).map(\.piece)
        for piece in expired { deposits.remove(piece.root) }
        return expired
    }
}
