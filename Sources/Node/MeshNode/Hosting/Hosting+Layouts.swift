internal import Circle
internal import Placement
internal import Primitives
internal import Wire

/// A node's part in a household's layouts, beside holding its share.
extension Hosting {
    /// What this node can do for a model.
    ///
    /// - Parameters:
    ///   - manifest: The model's manifest, if the node has it in memory.
    ///   - inventory: What the node's own store held when it was last read.
    ///   - spareDiskByteCount: The most that the node may add to its disk.
    func capacity(
        for asked: Digest, manifest: ModelManifest?, inventory: Inventory?,
        spareDiskByteCount: UInt64, given facts: HostingFacts
    ) -> Capacity {
        var capacity = Capacity(for: asked)
        let model = aliases.resolve(asked)
        let pinned =
            facts.circle.isPinned(model)
            ? 0 : placement.byteCountKept(from: model, countsRunning: false)
        capacity.weightsPerSecond = settings.weightsPerSecond
        capacity.memoryByteCount = offer.byteCount.less(pinned)
        capacity.freeByteCount = offer.byteCount.less(takenByteCount(besides: model))
        capacity.cacheByteCount = UInt64(settings.cacheByteCount ?? 0)
        capacity.usableByteCount =
            offer.live.map { offer.device.added(to: $0.usable).less(pinned) } ?? .max
        capacity.layerLimit = settings.layerLimit ?? Limits.layerCount
        capacity.share = claims(given: facts).layers(of: model) ?? capacity.share
        // A download takes its disk space when it begins.
        let begun = catalog.awaitedPieces.filter { $0.model == model }.reduce(0) {
            $0 + $1.piece.byteCount
        }
        let free =
            inventory.map { $0.isWritable ? min($0.freeByteCount, spareDiskByteCount) + begun : 0 }
            ?? .max
        capacity.diskByteCount = min(
            free, settings.diskByteLimit?.less(catalog.downloadedByteCount.less(begun)) ?? .max)
        if let entry = catalog[model] {
            capacity.isStored = entry.pieces[1...entry.holding.layerCount].map { $0 == .complete }
        } else if let copy = inventory?.copy(of: model) {
            capacity.isStored = Array(copy.hasPiece.dropFirst())
        }
        if let manifest {
            capacity.layerLimit = min(
                capacity.layerLimit, placement.layerLimit(of: manifest.layerCount))
            capacity.stretch(
                toLayers: manifest.layerPieces.map(\.byteCount),
                thatTake: settings.layerByteCounts(of: manifest))
        }
        return capacity
    }

    mutating func stopStoring(_ model: Digest) {
        if layersToStore?.model == model { layersToStore = nil }
    }

    /// Downloads a few more of the layers that a better layout needs here, while the node is idle.
    mutating func storeMoreLayers(given facts: HostingFacts) {
        guard let (model, layers) = layersToStore, isLending, let entry = catalog[model] else {
            return
        }
        let missing = layers.pieceIndices.filter {
            $0 <= entry.holding.layerCount && entry.pieces[$0] != .complete
        }
        guard !missing.isEmpty, catalog.hasRoom(for: missing.map(entry.piece)) else {
            return layersToStore = nil
        }
        for index in missing.prefix(4) where !catalog.awaits(pieceIndex: index, of: model) {
            apply(catalog.requestPiece(index, of: model), given: facts)
        }
    }
}
