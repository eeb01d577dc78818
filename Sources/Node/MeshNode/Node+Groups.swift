internal import Accounting
internal import Circle
internal import Gossip
public import Groups
internal import Identity
internal import Pieces
internal import Pipelines
internal import Placement
internal import Policies
public import Primitives
internal import Sessions
internal import Trust
public import Wire

/// Connects a node to tensor-parallel groups: whom it asks to help with its layers or a client's
/// output head, and whom it helps.
extension Node {
    // MARK: driver interface

    /// The computers that help this node or could, and those that it helps.
    public var group: (status: GroupStatus, leaders: [NodeID]) {
        // A client's ID means nothing to users, but its computer's does.
        (groups.status, Set(groups.helped.map { sessions.member(of: $0.leader) }).sorted())
    }

    /// Completes a `lead` effect with the port of the leader's socket.
    public mutating func groupOpened(port: UInt16, at now: Instant, into outbox: inout Outbox) {
        groups.opened(port: port, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Completes a `help` effect with the port of the helper's socket, or nil if it failed.
    public mutating func helpPrepared(
        link: UInt32, port: UInt16?, at now: Instant, into outbox: inout Outbox
    ) {
        groups.prepared(link: link, port: port, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    public mutating func exchangesMeasured(
        _ report: ExchangeReport, at now: Instant, into outbox: inout Outbox
    ) {
        for helper in groups.take(report, at: now) { note(.helperFaulty(helper)) }
        settle(at: now, into: &outbox)
    }

    // MARK: as a leader

    /// Keeps up the group for a model whose loaded layers have work.
    mutating func leadLayers(of model: Digest, at now: Instant) {
        guard !isTransient, let layers = hosting.layers(of: model) else { return }
        lead(GroupWeights(model: model, pieces: layers.lower + 1..<layers.upper + 1), at: now)
    }

    /// Keeps up a client's group, for its output head and any layers that it runs itself. They stay
    /// here unless any node may run them. Nobody signs for such work, so it is not asked of members
    /// that are paid.
    mutating func leadAsClient(for id: RequestID, at now: Instant) {
        guard isTransient, let request = router[id], !request.isAuxiliary else { return }
        guard !request.isLocal, request.allowedPeers == nil, request.layers.lower == 0,
            settings.trust.privateLayerCount == 0, accounting.journal.terms == nil
        else { return groups.disband() }
        let layerCount = catalog[request.model]?.loaded?.upper ?? 0
        lead(GroupWeights(model: request.model, pieces: 0..<layerCount + 1), at: now)
    }

    private mutating func lead(_ weights: GroupWeights, at now: Instant) {
        guard sharesMatmuls, !settings.hasGPU,
            let manifest = manifest(weights.model)?.manifest,
            settings.tensorParallelism == .on
                || manifest.pieces[weights.pieces.upperBound - 1].byteCount
                    >= GroupSettings.pieceByteMinimum,
            groups.use(weights, at: now)
        else { return }
        let unmet = unmetNeighbors(at: now)
        for node in unmet { gossip.askOwnState(of: node, into: &outgoing) }
        groups.review(groupNeighbors, expectsMore: !unmet.isEmpty, at: now, into: &outgoing)
        for helper in groups.status.helpers where helper.state == .distant {
            lookForCable(to: helper.node, at: now)
        }
    }

    /// Moves the session with a distant neighbor to another network that both computers are in.
    /// IPv6 addresses are left out, because they may be on the same link as the current one.
    private mutating func lookForCable(to node: NodeID, at now: Instant) {
        guard let current = sessions.directAddress(of: node) else { return }
        let own = record.addresses.filter { $0.isIPv4 && $0.isPrivate && !$0.isLoopback }
        let others = (gossip.known[node]?.signed.record ?? sessions.record(of: node))?.addresses
            .filter { other in
                other.prefix != current.prefix && own.contains { $0.prefix == other.prefix }
                    && !own.contains(where: other.hasSameHost)
            }
        guard let address = groups.addressToTry(of: node, among: others ?? [], at: now) else {
            return
        }
        sessions.migrate(node, to: address, at: now)
    }

    /// The members of the circle in this computer's subnet with which it has no session yet.
    private func unmetNeighbors(at now: Instant) -> [NodeID] {
        let subnets = record.addresses.filter { !$0.isLoopback }.map(\.prefix)
        let near = circle.members.compactMap { gossip.known[$0.id]?.signed.record }.filter { peer in
            !isSuspected(peer, at: now) && peer.addresses.contains { subnets.contains($0.prefix) }
        }
        return near.prefix(GroupStatus.helperCountMaximum).map(\.id).filter {
            !sessions.isKnown($0)
        }
    }

    /// Exchanges are not counted as traffic, so a node that limits that takes no part in them.
    private var sharesMatmuls: Bool {
        settings.tensorParallelism != .off && !record.isMetered && !isLineSpared
            && settings.ownerRules.dailyByteLimit == nil
    }

    /// The other computers of the circle on the local network, the nearest first. One with slow
    /// prompts would cost a faster leader a copy of its weights, and gain it little.
    private var groupNeighbors: [GroupCore.Neighbor] {
        let isForced = settings.tensorParallelism == .on
        let region = sessions.admission?.certificate.region
        let nodes = circle.connectedNodes.filter { node in
            let time = sessions.minimumRoundTrip(to: node) ?? .seconds(1)
            return (relation(to: node).isNearby || time < .wideAreaRoundTrip) && isInRegion(node)
                && sessions.certificate(of: node)?.region == region
                && (isForced || settings.hasSlowPrompts || !hasSlowPrompts(node))
        }
        let times = nodes.map { sessions.minimumRoundTrip(to: $0) ?? .seconds(1) }
        return nodes.indices.sorted { times[$0] < times[$1] }.compactMap { index in
            guard let address = sessions.directAddress(of: nodes[index]),
                let peer = sessions.record(of: nodes[index]),
                // A node on this computer would only compete for its cores.
                isForced
                    || !address.isLoopback && !record.addresses.contains(where: address.hasSameHost)
            else { return nil }
            var obstacle: HelperState?
            if !isForced, times[index] > GroupSettings.roundTripLimit { obstacle = .distant }
            if !peer.capabilities.contains(.tensorParallel) { obstacle = .older }
            return GroupCore.Neighbor(
                peer.id, payee: sessions.member(of: peer.id), address: address, obstacle: obstacle)
        }
    }

    /// Stops sharing matmuls while a stage runs for a client that has private layers, or a request
    /// has to stay on this computer, as one that settles a dispute does.
    mutating func respectPrivacy() {
        guard sharesMatmuls || groups.weights != nil else { return }
        let isLocal = router.ids.contains { router[$0]?.isLocal == true }
        groups.setSuspended(isLocal || pipelines.server.hasEntry(with: .privateLayers))
        // The driver has to know before it gets the stage's first step.
        while emitGroupWork() {}
    }

    mutating func stopLeading(_ model: Digest) {
        if groups.weights?.model == model { groups.disband() }
    }

    /// Leaves the groups of a model that is being deleted, whose disk space is not freed while a
    /// helper has it mapped.
    mutating func endGroups(of model: Digest) {
        stopLeading(model)
        groups.downloads.forgo(model)
        for (leader, weights, _) in groups.helped
        where weights.model == model || hosting.aliases.resolve(weights.model) == model {
            groups.decline(leader, .lacksWeights, into: &outgoing)
        }
    }

    /// Passes the group's next work on to the driver. Returns false if there was none.
    mutating func emitGroupWork() -> Bool {
        guard let work = groups.nextWork() else { return false }
        emit(.group(work))
        return true
    }

    // MARK: as a helper

    mutating func receiveGroupMessage(_ bytes: [UInt8], from peer: NodeID, at now: Instant) {
        guard let question = groups.receive(bytes, from: peer, at: now) else { return }
        let consent = consent(to: question.weights, for: peer, at: now)
        groups.answer(question, with: consent, at: now, into: &outgoing)
    }

    /// Stops helping once the computer is not idle. Unlike a stage, a helper is never needed, so it
    /// makes no exception for its circle.
    mutating func dismissLeaders() {
        for (leader, _, _) in groups.helped where announcedPresence != .idle {
            groups.decline(leader, .busy, into: &outgoing)
        }
    }

    private mutating func consent(to wanted: GroupWeights, for leader: NodeID, at now: Instant)
        -> GroupCore.Consent
    {
        guard sharesMatmuls, !isTransient, circle.contains(leader),
            let address = sessions.directAddress(of: leader)
        else { return .withheld(.refuses) }
        guard announcedPresence == .idle, !isCrowded else { return .withheld(.busy) }
        let model = hosting.aliases.resolve(wanted.model)
        let mayFetch = mayDownload(model, for: leader)
        guard let manifest = pieceCore.manifest(wanted.model)?.manifest else {
            guard mayFetch else { return .withheld(.lacksWeights) }
            pieceCore.findManifest(.digest(wanted.model), from: [leader], at: now, into: &outgoing)
            return .withheld(.fetching)
        }
        guard wanted.pieces.upperBound <= manifest.layerCount + 1 else {
            return .withheld(.lacksWeights)
        }
        let limit = shareLimit(of: wanted, manifest, stored: model)
        guard limit >= Share.whole / 32 else { return .withheld(.lacksMemory) }
        let missing = wanted.pieces.filter { catalog[model]?.pieces[$0] != .complete }
        guard !missing.isEmpty else { return .given(shareLimit: limit, address: address) }
        guard limit >= Share.whole / GroupSettings.downloadShareDivisor else {
            return .withheld(.lacksMemory)
        }
        // Otherwise every computer of a chain would copy all of a model that none can hold.
        let isWorthCopying =
            settings.tensorParallelism == .on
            || layersByteCount(of: wanted.model) <= duties.memoryByteCount
        guard mayFetch, isWorthCopying, catalog.hasRoom(for: missing.map { manifest.pieces[$0] })
        else { return .withheld(.lacksWeights) }
        prepareDownload(of: model, for: leader, at: now)
        groups.downloads.want(wanted, at: now)
        return .withheld(.fetching)
    }

    /// Whether a peer's work may make this node download a model. In a fleet with a policy, only
    /// that decides.
    func mayDownload(_ model: Digest, for peer: NodeID) -> Bool {
        permits(.addModel, by: peer) && policy == nil && !groups.downloads.isForgone(model)
    }

    /// Adds a model whose manifest is known to the catalog, and looks for nodes that store it.
    mutating func prepareDownload(of model: Digest, for peer: NodeID, at now: Instant) {
        if catalog[model] == nil { circle.request(model, isServed: false) }
        adopt(model, from: peer, at: now)
        askToOffer(model, at: now)
    }

    /// Requests the next batch of the weights that leaders have asked for, if one is due.
    mutating func downloadToHelp(at now: Instant) {
        for wanted in groups.downloads.takeDue(at: now) {
            let model = hosting.aliases.resolve(wanted.model)
            guard let entry = catalog[model] else { continue }
            let missing = wanted.pieces.filter { entry.pieces[$0] != .complete }
            guard !missing.isEmpty, announcedPresence == .idle,
                catalog.hasRoom(for: missing.map(entry.piece))
            else {
                groups.downloads.remove(wanted)
                continue
            }
            if missing.contains(where: { catalog.awaits(pieceIndex: $0, of: model) }) { continue }
            note(ofPeer: .fetching(model: entry.name, pieceCount: missing.count), at: now)
            var byteCount: UInt64 = 0
            for index in missing where byteCount < HelperDownloads.batchByteCount {
                byteCount += entry.piece(index).byteCount
                apply(catalog.requestPiece(index, of: model), at: now)
            }
            return groups.downloads.batchStarted(byteCount: byteCount, at: now)
        }
    }

    /// The largest share of some weights for which this node has memory beside its own layers. It
    /// leaves room for the same share of the model's other pieces, which other stages lead.
    private func shareLimit(of wanted: GroupWeights, _ manifest: ModelManifest, stored: Digest)
        -> Int
    {
        let loaded = catalog[stored]?.loaded?.pieceIndices ?? []
        guard !wanted.pieces.allSatisfy(loaded.contains) else { return Share.whole }
        // Layers that are still on their way have taken their memory too.
        var used = max(
            catalog.entries.reduce(0) { $0 + $1.loadedByteCount }, hosting.takenByteCount())
        for (_, weights, limit) in groups.helped where weights.model != wanted.model {
            let pieces = pieceCore.manifest(weights.model)?.manifest.pieces[weights.pieces] ?? []
            used += pieces.reduce(0) { $0 + $1.byteCount } / UInt64(Share.whole) * UInt64(limit)
        }
        let needed = (0...manifest.layerCount).filter { !loaded.contains($0) }
            .reduce(0) { $0 + manifest.pieces[$1].byteCount }
        let sizes = manifest.layerPieces.map(\.byteCount)
        return Share.limit(
            spareByteCount: hosting.offer.ramByteCount.less(used), of: needed,
            hasExperts: settings.residentByteCounts(manifest, 1) ?? sizes != sizes)
    }
}
