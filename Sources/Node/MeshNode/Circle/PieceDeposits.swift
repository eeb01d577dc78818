internal import Circle
internal import Primitives
internal import Wire

/// An action that follows from storing a piece for an importer. `Node` applies these events in the
/// order in which `PieceDeposits` returns them.
enum DepositEvent: Sendable {
    /// Ask the driver whether a piece is complete on disk.
    case check(PieceEntry)
    case download(PieceEntry, from: NodeID)
    case discard(PieceEntry)
    /// Tell an importer whether its piece is stored.
    case answer(root: Digest, isKept: Bool, to: NodeID)
}

/// The pieces of a model that is still being imported, and so has no manifest yet. The importer
/// lists the piece that it is handing off, and a node lists those that it has accepted.
struct PieceDeposits: Sendable {
    /// How far a node is with storing a piece for an importer.
    private enum Phase: Hashable, Sendable {
        /// The driver is checking whether the piece is on disk already.
        case checking
        case downloading
        /// The driver is checking that the downloaded piece has reached the disk.
        case verifying
        case stored
    }

    /// One piece without a manifest, and the importer that it comes from.
    private struct Deposit: Sendable {
        var piece: PieceEntry
        var importer: NodeID
        var phase: Phase
        var expiry: Instant
    }

    private var deposits = OrderedTable<Digest, Deposit>()

    var byteCount: UInt64 { deposits.values.reduce(0) { $0 + $1.piece.byteCount } }

    func piece(withRoot root: Digest) -> PieceEntry? { deposits[root]?.piece }

    /// Starts tracking a piece. Returns false if there are too many.
    private mutating func add(
        _ piece: PieceEntry, from importer: NodeID, _ phase: Phase, at now: Instant
    ) -> Bool {
        guard deposits.count < Limits.depositCount || deposits.contains(piece.root) else {
            return false
        }
        deposits[piece.root] = Deposit(
            piece: piece, importer: importer, phase: phase, expiry: now + Limits.depositLifetime)
        return true
    }

    private mutating func set(_ phase: Phase, of root: Digest) {
        deposits.update(root) { $0.phase = phase }
    }

    // MARK: as the importer

    /// Lists a piece that is complete in the importer's own store while another node downloads it.
    mutating func beginHandOff(of piece: PieceEntry, by importer: NodeID, at now: Instant) {
        _ = add(piece, from: importer, .stored, at: now)
    }

    mutating func endHandOff(of piece: PieceEntry) { deposits.remove(piece.root) }

    // MARK: as a holder

    /// Accepts a piece from an importer that may store pieces here, if it fits in the disk quota.
    ///
    /// - Parameter fits: Whether the quota has room for the piece, or already counts it as part of
    ///   a model.
    mutating func consider(
        _ piece: PieceEntry, from importer: NodeID, isPermitted: Bool, fits: Bool, at now: Instant
    ) -> [DepositEvent] {
        let known = deposits[piece.root]
        // An importer repeats its offer until it has an answer. A download that has lost it as a
        // source meanwhile gets it back.
        if let known, known.importer == importer, known.phase != .stored {
            return known.phase == .downloading ? [.download(known.piece, from: importer)] : []
        }
        guard isPermitted, fits || known != nil, add(piece, from: importer, .checking, at: now)
        else { return [.answer(root: piece.root, isKept: false, to: importer)] }
        return [.check(piece)]
    }

    /// Continues once the driver has looked for a piece on disk.
    mutating func checked(_ piece: PieceEntry, isComplete: Bool) -> [DepositEvent] {
        guard let deposit = deposits[piece.root] else { return [] }
        if isComplete {
            set(.stored, of: piece.root)
            return [.answer(root: piece.root, isKept: true, to: deposit.importer)]
        }
        switch deposit.phase {
        case .checking:
            set(.downloading, of: piece.root)
            return [.download(piece, from: deposit.importer)]
        case .verifying: return refuse(piece.root)
        case .downloading, .stored: return []
        }
    }

    /// Records that all chunks of a piece have arrived, which may be a deposit or not.
    mutating func finishDownload(of piece: PieceEntry) -> [DepositEvent] {
        guard deposits[piece.root]?.phase == .downloading else { return [] }
        set(.verifying, of: piece.root)
        return [.check(piece)]
    }

    /// Gives up a piece that could not be downloaded or stored.
    mutating func refuse(_ root: Digest) -> [DepositEvent] {
        guard let deposit = deposits.remove(root) else { return [] }
        return [.discard(deposit.piece), .answer(root: root, isKept: false, to: deposit.importer)]
    }

    /// Stops tracking the stored pieces of a model whose manifest has arrived.
    mutating func claim(_ model: ModelManifest) {
        guard !deposits.isEmpty else { return }
        for piece in model.pieces where deposits[piece.root]?.phase == .stored {
            deposits.remove(piece.root)
        }
    }

    /// Discards some of the pieces whose import never finished.
    mutating func expire(at now: Instant) -> [DepositEvent] {
        let expired = deposits.values.filter { $0.expiry <= now }.prefix(64).map(\.piece)
        for piece in expired { deposits.remove(piece.root) }
        return expired.map { .discard($0) }
    }
}
