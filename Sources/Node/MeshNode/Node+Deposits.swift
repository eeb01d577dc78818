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
        _ = deposits.add(piece, from: id, .stored, at: now)
        pieceCore.offer(root: piece.root, chunkCount: piece.chunkCount)
        circle.send(.keepPiece(piece), to: node, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Stops offering a piece that was passed to `handOff`.
    public mutating func endHandOff(of piece: PieceEntry) {
        deposits.remove(piece.root)
        pieceCore.withdraw(root: piece.root)
    }

    /// The bytes of pieces that peers have downloaded from this node.
    public var servedPieceByteCount: UInt64 { pieceCore.counters.bytesServed }

    // MARK: as a holder

    /// Completes a `checkDeposit` effect.
    public mutating func depositChecked(
        _ piece: PieceEntry, isComplete: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        guard let deposit = deposits[piece.root] else { return }
        if isComplete {
            deposits.set(.stored, of: piece.root)
            let answer = CircleMessage.pieceKept(root: piece.root, isKept: true)
            circle.send(answer, to: deposit.importer, into: &outgoing)
        } else if deposit.phase == .checking {
            deposits.set(.downloading, of: piece.root)
            pieceCore.fetch(
                piece, from: [deposit.importer], knownChunkDigests: nil, presentChunks: [], at: now,
                into: &outgoing)
        } else if deposit.phase == .verifying {
            refuseDeposit(piece.root)
        }
        settle(at: now, into: &outbox)
    }

    /// Accepts a piece from an importer if the disk quota and the owner's limits allow it.
    mutating func considerDeposit(_ piece: PieceEntry, from importer: NodeID, at now: Instant) {
        // An importer repeats its offer until it has an answer.
        if let known = deposits[piece.root], known.importer == importer, known.phase != .stored {
            return
        }
        let isCounted = deposits[piece.root] != nil || catalog.takesSpace(root: piece.root)
        let used = catalog.downloadedByteCount
        let hasRoom = isCounted || used + piece.byteCount <= settings.diskByteLimit ?? .max
        guard permits(.storePiece, by: importer), hasRoom,
            deposits.add(piece, from: importer, .checking, at: now)
        else {
            let answer = CircleMessage.pieceKept(root: piece.root, isKept: false)
            return circle.send(answer, to: importer, into: &outgoing)
        }
        emit(.checkDeposit(piece))
    }

    /// Gives up a piece that could not be downloaded or stored, and tells its importer.
    mutating func refuseDeposit(_ root: Digest) {
        guard let deposit = deposits.remove(root) else { return }
        emit(.discardDeposit(deposit.piece))
        circle.send(.pieceKept(root: root, isKept: false), to: deposit.importer, into: &outgoing)
    }

    mutating func expireDeposits(at now: Instant) {
        for piece in deposits.takeExpired(at: now) { emit(.discardDeposit(piece)) }
    }
}
