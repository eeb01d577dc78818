public import Circle
internal import Gossip
internal import Identity
internal import Pieces
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Connects a node to its circle, the computers that trust each other: membership, names, and
/// asking them for the layers that a request lacks.
extension Node {
    // MARK: driver interface

    /// The names of this node and of the others in its circle.
    public var names: NodeNames {
        var presences = OrderedTable<NodeID, Presence>()
        for signed in workingStates where signed.state.presence != .leaving {
            presences[signed.state.id] = signed.state.presence
        }
        let isComplete = gossip.known.count < settings.neighbourhoodLimit
        var names = NodeNames(
            circleMembers + [circle.member(id)].compactMap { $0 },
            presences: isComplete ? presences : nil, keepsNamesakes: memberList != nil)
        names.areVolunteers = isCurated
        return names
    }

    /// Moves a client to the circle of another key, if that differs from its own. The local node
    /// may create or change the key after the client has started.
    public mutating func setCircleKey(_ key: CircleKey?) {
        guard isTransient, key != circle.settings.key else { return }
        var changed = circle.settings
        changed.key = key
        circle = CircleCore(own: id, isClient: true, settings: changed)
    }

    /// Whether a node belongs to this node's circle, and serves the models that it asks for.
    public func takesModels(_ node: NodeID) -> Bool { circle.member(node)?.takesModels == true }

    /// Whether this node has a session with any node of its circle.
    public var hasCircle: Bool { circle.connectedNodes.contains { circle.member($0) != nil } }

    /// The circle's decisions to pin or release models, latest first.
    public var pins: [ModelPin] { circle.models.pins }

    /// Asks the circle to pin a model on all its nodes, or to release it. The returned decision
    /// appears in `pins` once a node has accepted it.
    public mutating func propose(
        _ model: Digest, isPinned: Bool, isNews: Bool = true, at now: Instant,
        into outbox: inout Outbox
    ) -> ModelPin {
        let pin = circle.propose(model, isPinned: isPinned, isNews: isNews, into: &outgoing)
        settle(at: now, into: &outbox)
        return pin
    }

    /// How much memory a model lacks even if the whole circle serves it, or nil if it fits or
    /// there may be unknown nodes.
    public func circleShortage(of model: Digest, at now: Instant) -> ModelShortage? {
        guard let recruitment = recruitment(for: model, at: now) else {
            return shortage(of: model, at: now)
        }
        let isComplete = holders(of: model, at: now).isComplete(settings.neighbourhoodLimit)
        return isComplete ? recruitment.shortage : nil
    }

    /// Asks a node of the circle to serve a model whose manifest this node has.
    ///
    /// - Parameter share: The layers that it should hold, if the model is one that has layouts.
    public mutating func ask(
        _ node: NodeID, toServe model: Digest, share: LayerRange? = nil, at now: Instant,
        into outbox: inout Outbox
    ) {
        if let share, hasLayouts(model), layoutNodes(for: model, at: now) != nil {
            send(.holdLayers(share, of: model, .next), to: node)
        }
        circle.send(.serveModel(model), to: node, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    // MARK: messages

    mutating func receiveCircleMessage(_ bytes: [UInt8], from peer: NodeID, at now: Instant) {
        let isClient = sessions.record(of: peer)?.isTransient ?? true
        // A peer's first message proves its membership, and is dropped if the proof is wrong.
        var member = relation(to: peer)
        member.isInCircle = true
        _ = circle.receive(
            bytes, from: peer, isClient: isClient,
            mayAddModels: permissions.refusal(of: .addModel, by: member) == nil, at: now,
            into: &outgoing)
    }

    /// Puts this node's proof of membership ahead of its first message to a node of its circle,
    /// which might otherwise treat that message as a stranger's.
    mutating func greetFirst(_ peer: NodeID, at now: Instant, into outbox: inout Outbox) {
        guard circle.member(peer) != nil, let bytes = circle.encode(.hello, for: peer) else {
            return
        }
        _ = sessions.send(
            bytes, to: peer, priority: .control, isUrgent: false, at: now, into: &outbox)
    }

    mutating func handle(_ event: CircleEvent, at now: Instant) {
        switch event {
        case .memberChanged(let member):
            describe(member)
            if !member.name.isEmpty { note(ofPeer: .named(member.id, member.name), at: now) }
            neighborsChanged = true
        case .modelsChanged:
            keepRunningVersions()
            emit(.keepSharedModels(circle.models))
            host(at: now) { $0.dropUnclaimedModels(given: $1) }
        case .modelWanted(let model, let member): adopt(model, from: member, at: now)
        case .layers(let message, let peer): receive(message, from: peer, at: now)
        case .modelReleased(let model):
            host(at: now) { $0.release(model, given: $1) }
            if isTransient { emit(event: .modelUnloaded(model)) }
        case .pieceOffered(let piece, let importer): considerDeposit(piece, from: importer, at: now)
        case .pieceAnswered(let root, let node, let isKept):
            emit(event: .pieceHandedOff(root: root, to: node, isKept: isKept))
        case .nodeConnected(let node): shareInventory(with: node)
        case .inventoryAsked(let client):
            describeLayers(to: client, at: now)
            sendInventories(to: client)
        case .inventoriesArrived(let all, let node): receive(all, from: node, at: now)
        case .deletionsAsked(let deletions, let member): receive(deletions, from: member, at: now)
        case .pauseAsked(let isPaused, let member):
            if permits(.pause, by: member), !isCrowded { emit(.setPause(isPaused)) }
        }
    }

    // MARK: members

    /// Whether a node that is not idle still serves this node, because both are in one circle.
    func isServingCircle(_ state: NodeState) -> Bool {
        state.presence != .idle
            && circle.member(state.id)?.servesDuring.contains(state.presence) == true
    }

    /// Whether a node would work for this one now.
    func isAvailable(_ state: NodeState) -> Bool {
        state.presence == .idle || isServingCircle(state)
    }

    /// Whether one of a household's computers is off, silent or not serving.
    func isAway(_ node: NodeID, at now: Instant) -> Bool {
        guard settings.circle.isHome, node != id else { return false }
        guard let signed = gossip.known[node]?.signed else { return true }
        return !isAvailable(signed.state) || isSuspected(signed.record, at: now)
    }

    // MARK: requests

    /// Whether the loaded layers of pinned models leave too little memory for another model.
    func isBlockedByPins(_ model: Digest) -> Bool {
        guard let wanted = pieceCore.manifest(model)?.manifest,
            gossip.known.count < settings.neighbourhoodLimit
        else { return false }
        // An update is about to get the pin of its earlier version.
        let isUpdate = heardRecords.decisive.contains { $0.model == model }
        let pinned = pins.filter(\.isPinned).compactMap { pieceCore.manifest($0.model)?.manifest }
            .filter { !isUpdate || $0.name != wanted.name || $0.digest == model }
        return Recruitment.isBlocked(wanted, by: pinned, among: knownStates.map(\.state))
    }

    /// Whether a node of the circle is downloading or loading any of the given layers.
    func isCircleLoading(_ layers: [LayerRange], of model: Digest) -> Bool {
        circle.members.contains { member in
            gossip.known[member.id]?.signed.state.pending.contains { pending in
                pending.model == model && layers.contains { $0.overlaps(pending.layers) }
            } ?? false
        }
    }

    /// The nodes of the circle that could be asked to serve a model, or nil if there are none.
    private func recruitment(for model: Digest, at now: Instant) -> Recruitment? {
        guard !circle.members.isEmpty, let manifest = pieceCore.manifest(model)?.manifest else {
            return nil
        }
        let states = knownStates.filter { !isSuspected($0.record, at: now) }
        let nodes = Recruitment.rank(states, for: model) { state in
            LinkTable.distance(
                measured: sessions.roundTrip(to: state.id), from: gossip.ownState.coordinate,
                to: state.coordinate)
        }.map { Neighbor($0.state, $0.record) }
        return Recruitment(for: manifest, among: nodes, resident: settings.residentByteCounts) {
            takesModels($0) && (isInRegion($0) || !sessions.isKnown($0))
        }
    }

    /// Asks nodes of the circle to serve the model of a request that lacks layers.
    mutating func askCircle(for id: RequestID, isLoading: Bool, at now: Instant) {
        guard !circle.members.isEmpty, let request = router.takeCircleTurn(of: id, at: now),
            request.allowedPeers == nil, !request.isAuxiliary,
            let recruitment = recruitment(for: request.model, at: now)
        else { return }
        // A model that one computer can run, and that this one has, is not worth copying.
        guard !canRunAlone(request, at: now) || !recruitment.fitsNearestNode,
            !isBlockedByPins(request.model)
        else { return }
        askToOffer(request.model, at: now)
        let waited = now.since(request.circleAskedAt ?? now)
        let asksAll = !isLoading && waited >= NodeSettings.circleEscalationTime
        for node in recruitment.recruits(asksAll: asksAll) {
            circle.send(.serveModel(request.model), to: node, into: &outgoing)
        }
    }

    /// Makes the circle's nodes offer the pieces of a model that they only have on disk, by asking
    /// for its manifest.
    mutating func askToOffer(_ model: Digest, at now: Instant) {
        let peers = circlePeers(for: model).filter {
            gossip.known[$0]?.signed.state.holding(of: model) == nil
        }
        guard !peers.isEmpty, let name = pieceCore.manifest(model)?.manifest.name else { return }
        pieceCore.findManifest(.name(name), from: peers, at: now, into: &outgoing)
        // That search ends with the first reply, and the name may mean another version there.
        for peer in peers where circle.member(peer)?.hasInventory == true {
            outgoing.send(PieceCore.reminder(of: model), to: peer)
        }
    }
}
