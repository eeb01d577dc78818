internal import Circle
internal import Pieces
internal import Placement
internal import Primitives
internal import Trust
internal import Wire

/// Answers a client that lays a model out, and holds the share that it assigns.
extension Node {
    mutating func receive(_ message: LayerMessage, from peer: NodeID, at now: Instant) {
        switch message {
        case .capacity(let capacity): receive(capacity, from: peer, at: now)
        case .ownerLayers(let all):
            guard isTransient else { return }
            ownerView.receive(all, from: peer, at: now)
            for id in router.ids {
                // After a refusal, there is no more to wait for.
                guard let request = router[id], request.ownLayersAt != .never,
                    all.contains(where: {
                        $0.holding.model == request.model && $0.holding.layers.isEmpty
                    })
                else { continue }
                router.postponeOwnLayers(of: id, by: .zero, at: now)
            }
            advanceRequests(at: now)
        case _ where !settings.circle.takesLayers || !permits(.addModel, by: peer): break
        case .askCapacity(let model):
            let needsManifest =
                settings.expertMemoryPercent < 100 || settings.placement.layerPercent < 100
            if needsManifest, manifest(model) == nil {
                pieceCore.findManifest(.digest(model), from: [peer], at: now, into: &outgoing)
            }
            circle.send(.layers(.capacity(capacity(for: model))), to: peer, into: &outgoing)
        case .holdLayers(let layers, let model, .owner): holdForOwner(layers, of: model, by: peer)
        case .holdLayers(let layers, let model, let purpose):
            guard settings.circle.isHome, !isManaged else { return }
            hold(layers, of: sharing.aliases.resolve(model), purpose, for: peer, at: now)
        case .keepModel(let model, let seconds):
            keep(sharing.aliases.resolve(model), for: .seconds(seconds), at: now)
        }
    }

    private func capacity(for asked: Digest) -> Capacity {
        var capacity = Capacity(for: asked)
        let model = sharing.aliases.resolve(asked)
        let pinned =
            circle.models.isPinned(model)
            ? 0 : placement.byteCountKept(from: model, countsRunning: false)
        capacity.weightsPerSecond = settings.weightsPerSecond
        capacity.memoryByteCount = offeredByteCount.less(pinned)
        capacity.freeByteCount = offeredByteCount.less(takenByteCount(besides: model))
        capacity.cacheByteCount = UInt64(settings.cacheByteCount ?? 0)
        capacity.usableByteCount =
            memory.map { deviceBudget.added(to: $0.usable).less(pinned) } ?? .max
        capacity.layerLimit = settings.layerLimit ?? Limits.layerCount
        capacity.share =
            circle.models.share(of: model) ?? upkeep.firstLayers[model] ?? capacity.share
        // A download takes its disk space when it begins.
        let begun = catalog.awaitedPieces.filter { $0.model == model }.reduce(0) {
            $0 + $1.piece.byteCount
        }
        let free =
            stock.own.map {
                $0.isWritable ? min($0.freeByteCount, upkeep.spareByteCount) + begun : 0
            } ?? .max
        capacity.diskByteCount = min(
            free, settings.diskByteLimit?.less(catalog.downloadedByteCount.less(begun)) ?? .max)
        if let entry = catalog[model] {
            capacity.isStored = entry.pieces[1...entry.holding.layerCount].map { $0 == .complete }
        } else if let copy = stock.own?.copy(of: model) {
            capacity.isStored = Array(copy.hasPiece.dropFirst())
        }
        if let manifest = manifest(model)?.manifest {
            capacity.layerLimit = min(
                capacity.layerLimit, placement.layerLimit(of: manifest.layerCount))
            capacity.stretch(
                toLayers: manifest.layerPieces.map(\.byteCount),
                thatTake: settings.layerByteCounts(of: manifest))
        }
        return capacity

    }

    mutating func hold(
        _ layers: LayerRange, of model: Digest, _ purpose: LayerMessage.Purpose, for client: NodeID,
        at now: Instant
    ) {
        if layersToStore?.model == model { layersToStore = nil }
        guard purpose != .store else {
            guard !layers.isEmpty else { return }
            layersToStore = (model, layers)
            return prepareDownload(of: model, for: client, at: now)
        }
        guard !layers.isEmpty else {
            circle.setShare(nil, of: model)
            return circle.stopServing(model)
        }
        if circle.models.share(of: model) == nil || catalog[model] == nil {
            circle.request(model, isServed: true)
        }
        circle.setShare(layers, of: model)
        adopt(model, from: client, at: now)
        guard purpose == .now else { return }
        placement.noteRequest(for: model, at: now)
        makeRoomBesideOwner(for: model)
    }

    /// Unloads the owner's unused models if a request of the circle needs their memory.
    mutating func makeRoomBesideOwner(for model: Digest) {
        guard let entry = catalog[model] else { return }
        let layers = circle.models.share(of: model) ?? LayerRange(0, entry.holding.layerCount)
        let needed =
            entry.byteCount(of: [layers])
            + placement.byteCountKept(from: model, countsRunning: true)
        trimOwnerLayers(to: offeredByteCount.less(needed), besides: model)
    }

    /// Downloads a few more of the layers that a better layout needs here, while the node is idle.
    mutating func tendLayersToStore(at now: Instant) {
        guard let (model, layers) = layersToStore, presence == .idle, let entry = catalog[model]
        else { return }
        let missing = layers.pieceIndices.filter {
            $0 <= entry.holding.layerCount && entry.pieces[$0] != .complete
        }
        guard !missing.isEmpty, catalog.hasRoom(for: missing.map(entry.piece)) else {
            return layersToStore = nil
        }
        for index in missing.prefix(4) where !catalog.awaits(pieceIndex: index, of: model) {
            apply(catalog.requestPiece(index, of: model), at: now)
        }
    }
}
