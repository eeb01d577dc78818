internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Layers that a visitor runs itself, for its own requests alone: its owner is answered where
/// others are not idle, hold too little of the model, or are not there at all.
extension Node {
    /// Loads what is missing of a request's layers, as far as the disk and the memory have it; true
    /// while layers of its model are being loaded.
    mutating func loadOwnLayers(
        _ missing: [LayerRange], for id: RequestID, at now: Instant
    ) -> Bool {
        guard settings.runsOwnLayers, let request = requests[id] else { return false }
        if request.ownLayersAt <= now {
            requests.update(id) { $0.ownLayersAt = .never }
            if let entry = models[request.model], entry.work == .none, let first = missing.first,
                let window = entry.window(on: first.lower, limit: settings.memoryByteCount),
                entry.loaded?.contains(window) != true
            {
                load(window, of: request.model)
            }
        }
        return models[request.model]?.isLoading == true
    }

    /// This node as a stage of its own requests.
    func ownCandidate(for model: Digest) -> ChainCandidate? {
        guard let entry = models[model], entry.loaded != nil else { return nil }
        return ChainCandidate(
            id: id, holding: entry.holding, layerMicroseconds: entry.layerMicroseconds,
            activeRequestCount: stageCount)
    }

    /// Nobody here asks this model any more.
    mutating func giveBackOwnLayers(of model: Digest) {
        guard isTransient, models[model]?.loaded != nil else { return }
        models.update(model) { $0.loaded = nil }
        emit(.unload(model: model))
    }
}

extension ModelEntry {
    var isLoading: Bool {
        if case .loading = work { true } else { false }
    }

    /// The layers around one that are on the disk, those below it last, until `limit` bytes are
    /// full; nil where it is not there, or too large.
    fileprivate func window(on layer: Int, limit: UInt64) -> LayerRange? {
        let layerPieces = manifest.manifest.pieces[1...manifest.manifest.layerCount]
        let byteCounts = layerPieces.map(\.byteCount)
        var (lower, upper, byteCount) = (layer, layer, UInt64(0))
        func fits(_ layer: Int) -> Bool {
            byteCounts.indices.contains(layer) && pieces[layer + 1] == .complete
                && byteCount + byteCounts[layer] <= limit
        }
        while fits(upper) {
            byteCount += byteCounts[upper]
            upper += 1
        }
        guard upper > layer else { return nil }
        while fits(lower - 1) {
            lower -= 1
            byteCount += byteCounts[lower]
        }
        return LayerRange(lower, upper)
    }
}
