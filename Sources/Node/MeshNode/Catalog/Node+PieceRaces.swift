internal import Gossip
internal import Identity
internal import Pieces
internal import Policies
internal import Primitives
internal import Wire

/// Spreads a curated swarm's new model from a few downloads from its hub.
extension Node {
    /// Whether a volunteer asks peers for a piece before the hub. If so, it soon looks at the race.
    mutating func entersRace(at now: Instant) -> Bool {
        guard !isTransient, gossip.known.count >= HubTurns.racingNodeCount else { return false }
        hub.nextLook = min(hub.nextLook, now + HubTurns.firstLookDelay)
        hub.progressedAt = hub.progressedAt ?? now
        return true
    }

    /// Leaves to the hub the pieces that this node has won, and asks likely winners for the others.
    /// Nobody announces a piece before its whole range of layers is loaded.
    mutating func tendPieceRaces(at now: Instant) {
        guard hub.nextLook <= now, let progressedAt = hub.progressedAt else { return }
        let (awaited, sources) = (catalog.awaitedPieces, pieceSources(at: now))
        guard !awaited.isEmpty else { return (hub.nextLook, hub.progressedAt) = (.never, nil) }
        hub.nextLook = now + HubTurns.lookInterval
        for (model, index, piece) in awaited
        where pieceCore.missingChunkCount(of: piece.root) != nil {
            let race = PieceRace(
                for: piece.root, own: id, rivals: sources.downloaders(of: model, pieceIndex: index))
            // A winner's uplink has several neighbors to serve.
            let copyTime = Interval.sending(
                Int(piece.byteCount), at: NodeSettings.assumedUplinkRate)
            let patience = max(HubTurns.lookInterval, copyTime * NodeSettings.pieceSourceCount)
            let stallCount = Int(now.since(progressedAt).nanoseconds / patience.nanoseconds)
            if hub.isOpen(for: model, at: now),
                stallCount > 0 || sources.count(of: model, pieceIndex: index) == 0,
                race.isWon(
                    stallCount: stallCount,
                    neighborhoodCount: sources.sampleRatio(of: model, nodeCount: nodeCountEstimate))
            {
                pieceCore.cancel(root: piece.root)
                hub.pieces.insert(piece.root)
            } else {
                let half = NodeSettings.pieceSourceCount / 2
                let others = race.rivals.dropFirst(half).shuffled(using: &random).prefix(half)
                pieceCore.addSources(
                    Array(others + race.rivals.prefix(half)), for: piece.root, at: now,
                    into: &outgoing)
            }
        }
        offerSources(at: now)
    }
}
