internal import Circle
internal import Pieces
public import Primitives
internal import Trust
public import Wire

/// Moves the pieces of a model to the nodes of a circle while the model is being imported, so that
/// no computer needs disk space for all of it.
extension Node {
    // MARK: as the importer

    /// Asks a node of the circle to download a piece that is complete in this node's store. Emits
    /// `pieceHandedOff` when it has, or has refused.
    public mutating func handOff(
        _ piece: PieceEntry, to node: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        deposits.beginHandOff(of: piece, by: id, at: now)
        pieceCore.offer(root: piece.root, chunkCount: piece.chunkCount)
        circle.send(.keepPiece(piece), to: node, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Stops offering a piece that was passed to `handOff`.
    public mutating func endHandOff(of piece: PieceEntry) {
        deposits.endHandOff(of: piece)
        pieceCore.withdraw(root: piece.root)
    }

    /// The bytes of pieces that peers have downloaded from this node.
    public var servedPieceByteCount: UInt64 { pieceCore.counters.bytesServed }

    // MARK: as a holder

    /// Completes a `checkDeposit` effect.
    public mutating func depositChecked(
        _ piece: PieceEntry, isComplete: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        guard deposits.piece(withRoot: piece.root) != nil else { return }
        apply(deposits.checked(piece, isComplete: isComplete), at: now)
        settle(at: now, into: &outbox)
    }

    mutating func considerDeposit(_ piece: PieceEntry, from importer: NodeID, at now: Instant) {
        let events = deposits.consider(
            piece, from: importer, isPermitted: permits(.storePiece, by: importer),
            fits: catalog.hasRoom(forDeposit: piece), at: now)
        apply(events, at: now)
    }

    mutating func apply(_ events: [DepositEvent], at now: Instant) {
        for event in events {
            switch event {
            case .check(let piece): emit(.checkDeposit(piece))
            case .download(let piece, let importer):
                pieceCore.fetch(
                    piece, from: [importer], knownChunkDigests: nil, presentChunks: [], at: now,
                    into: &outgoing)
            case .discard(let piece): emit(.discardDeposit(piece))
            case .answer(let root, let isKept, let importer):
                circle.send(.pieceKept(root: root, isKept: isKept), to: importer, into: &outgoing)
            }
        }
    }
}
