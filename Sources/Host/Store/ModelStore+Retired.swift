import Platform
import Primitives
public import Wire

/// Keeps the layers of models that have left a curated swarm's catalog, so that a curator's mistake
/// costs no second download. `manifests/DIGEST.retired` has the Unix time at which a model left.
extension ModelStore {
    /// The space that the complete pieces take.
    public var pieceByteCount: UInt64 {
        files.roots().reduce(0) { $0 + UInt64(Files.byteCount(files.complete($1)) ?? 0) }
    }

    /// Deletes the retired pieces that have expired, or whose room the catalog's models or the
    /// owner need. Returns the size of the remaining ones.
    ///
    /// - Parameter awaited: The pieces that are about to be downloaded.
    @discardableResult
    public func trimRetired(
        beside listed: [ModelManifest], awaiting awaited: [PieceEntry] = [], quota: UInt64,
        atUnixSeconds now: UInt64
    ) -> UInt64 {
        var seen = Set(listed.flatMap(\.pieces))
        var used = seen.filter(isComplete).union(awaited).reduce(0) { $0 + $1.byteCount }
        var kept: [PieceEntry] = []
        for (rank, (model, since)) in retiredModels(beside: listed, at: now).enumerated() {
            let age = Double(max(now, since) - min(now, since))
            let isRecent = age < Limits.retiredModelTime.seconds && rank < Limits.retiredModelCount
            for piece in model.pieces where seen.insert(piece).inserted {
                if isRecent, isComplete(piece), used + piece.byteCount <= quota {
                    used += piece.byteCount
                    kept.append(piece)
                } else {
                    try? remove(piece)
                }
            }
            // This fails during an import, and is repeated with the next call.
            if !isRecent { try? delete(model.digest) }
        }
        // A piece from a hub is on the disk twice until it is converted.
        let needed = missingByteCount(of: awaited) + 2 * (awaited.map(\.byteCount).max() ?? 0)
        while spareByteCount <= needed, let piece = kept.popLast() { try? remove(piece) }
        return kept.reduce(0) { $0 + $1.byteCount }
    }

    /// Updates the marks, and returns the models that are not listed, the last to leave first.
    private func retiredModels(beside listed: [ModelManifest], at now: UInt64)
        -> [(model: ModelManifest, since: UInt64)]
    {
        var retired: [(model: ModelManifest, since: UInt64)] = []
        for stored in models() where !stored.isKept {
            let mark = manifestsPath + "/\(stored.manifest.digest).retired"
            guard !listed.contains(stored.manifest) else {
                try? Files.remove(mark)
                continue
            }
            let since = Files.text(mark).flatMap { UInt64($0) }
            if since == nil { try? Files.write(Array("\(now)\n".utf8), to: mark, isDurable: false) }
            retired.append((stored.manifest, since ?? now))
        }
        return retired.sorted { $0.since > $1.since }
    }
}
