internal import Circle
internal import Gossip
internal import Identity
internal import Pieces
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// The circle's messages about which layers a node holds. See "Layouts" in Protocol.md.
extension Node {
    /// Has a model unloaded, here and in the circle, once it has been unused for some seconds.
    public mutating func keep(
        _ model: Digest, seconds: Int, at now: Instant, into outbox: inout Outbox
    ) {
        let seconds = min(max(0, seconds), LayerMessage.keepSecondsMaximum)
        for node in circle.members.map(\.id)
        where sessions.isEstablished(node)
            || gossip.known[node]?.signed.state.holding(of: model) != nil
        {
            send(.keepModel(model, seconds: seconds), to: node)
        }
        host(at: now) { $0.setKeepTime(.seconds(seconds), of: model, given: $1) }
        if seconds == 0 { emit(event: .modelUnloaded(model)) }
        settle(at: now, into: &outbox)
    }

    mutating func send(_ message: LayerMessage, to peer: NodeID) {
        circle.send(.layers(message), to: peer, into: &outgoing)
    }

    /// Tells a client of the circle what is loaded here, beyond what the node's state says.
    mutating func describeLayers(to client: NodeID, at now: Instant) {
        guard settings.circle.takesLayers else { return }
        send(.ownerLayers(hosting.ownerReport()), to: client)
        send(.loadedRanges(hosting.loadedRanges(given: hostingFacts(at: now))), to: client)
    }

    mutating func receive(_ message: LayerMessage, from peer: NodeID, at now: Instant) {
        switch message {
        case .capacity(let capacity): receive(capacity, from: peer, at: now)
        case .ownerLayers(let all):
            guard isTransient else { return }
            ownerView.receive(all, from: peer, at: now)
            let declined = all.filter { $0.state == .declined }.map(\.holding.model)
            router.localNodeDeclined(declined, at: now)
            advanceRequests(at: now)
        case .loadedRanges(let ranges): if isTransient { ownerView.receive(ranges, from: peer) }
        case _ where !settings.circle.takesLayers || !permits(.addModel, by: peer): break
        case .askCapacity(let model): answerCapacity(for: model, to: peer, at: now)
        case .holdLayers(let layers, let model, .owner): holdForOwner(layers, of: model, by: peer)
        case .holdLayers(let layers, let model, let purpose):
            guard authority.followsLayouts else { return }
            hold(layers, of: hosting.aliases.resolve(model), purpose, for: peer, at: now)
        case .keepModel(let model, let seconds):
            host(at: now) {
                $0.setKeepTime(.seconds(seconds), of: $0.aliases.resolve(model), given: $1)
            }
        }
    }

    private mutating func answerCapacity(for model: Digest, to client: NodeID, at now: Instant) {
        let needsManifest =
            settings.expertMemoryPercent < 100 || settings.placement.layerPercent < 100
        if needsManifest, manifest(model) == nil {
            pieceCore.findManifest(.digest(model), from: [client], at: now, into: &outgoing)
        }
        let capacity = hosting.capacity(
            for: model, manifest: manifest(hosting.aliases.resolve(model))?.manifest,
            inventory: stock.own, spareDiskByteCount: upkeep.spareByteCount,
            given: hostingFacts(at: now))
        send(.capacity(capacity), to: client)
    }

    mutating func hold(
        _ layers: LayerRange, of model: Digest, _ purpose: LayerMessage.Purpose, for client: NodeID,
        at now: Instant
    ) {
        hosting.stopStoring(model)
        guard purpose != .store else {
            guard !layers.isEmpty else { return }
            hosting.layersToStore = (model, layers)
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
        hosting.placement.noteRequest(for: model, at: now)
        host(at: now) { $0.makeRoom(for: model, given: $1) }
    }

    func isOnThisComputer(_ peer: NodeID) -> Bool {
        guard let address = sessions.directAddress(of: peer) else { return false }
        return address.isLoopback || record.addresses.contains(where: address.hasSameHost)
    }

    /// With no layers, the client only makes itself known as one of the owner's.
    private mutating func holdForOwner(_ layers: LayerRange, of model: Digest, by client: NodeID) {
        let isKnown = hosting.owners.contains(client)
        guard isOnThisComputer(client), !authority.isManaged,
            isKnown || hosting.owners.count < Limits.circleMemberCount
        else {
            let refusal = OwnerHolding(refusing: model, .declined)
            return send(.ownerLayers(hosting.ownerReport(refusal: refusal)), to: client)
        }
        if !isKnown {
            hosting.owners.append(client)
            updateHoldings()
        }
        if layers.isEmpty || hosting.ownerClaims[model]?.layers.contains(layers) == true
            || isCrowded
        {
            send(.ownerLayers(hosting.ownerReport()), to: client)
        } else {
            emit(.findOwnerModel(model, layers))
        }
    }
}
