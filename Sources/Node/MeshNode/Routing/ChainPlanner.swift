package import Identity
package import Pipelines
internal import Placement
package import Primitives
internal import Wire

/// Chooses the nodes that run the layers of one request: its first chain, the successor of a stage
/// that is leaving, and the nodes to probe or recruit when a stage may be lost.
///
/// The planner works on a snapshot of the mesh and changes nothing. It decides which holders are
/// eligible, and `chooseChain` in Placement finds the fastest chain among them.
package struct ChainPlanner: Sendable {
    /// The result of a search for stages: the stages in order, or the layers that have none.
    package enum Choice: Hashable, Sendable {
        case stages([StageAssignment])
        case missing([LayerRange])
    }

    /// Consecutive stages of a request's chain whose layers are to be assigned to other nodes.
    package struct Gap: Sendable {
        let places: Range<Int>
        let layers: LayerRange
        let ends: ChainEnds

        init(_ gap: ChainGap) {
            (places, layers) = (gap.places, gap.layers)
            ends = ChainEnds(from: gap.previous, to: gap.next)
        }

        package init(_ places: Range<Int>, of chain: [StageAssignment]) {
            let (first, last) = (places.lowerBound, places.upperBound - 1)
            self.places = places
            layers = LayerRange(chain[first].layers.lower, chain[last].layers.upper)
            ends = ChainEnds(
                from: first > 0 ? chain[first - 1].node : nil,
                to: last + 1 < chain.count ? chain[last + 1].node : nil)
        }
    }

    /// The request's current stages, including lost ones. Empty until its first chain is chosen.
    let chain: [StageAssignment]
    /// Nil unless the request's work is paid.
    var shares: WorkShares?
    private let request: RoutedRequest
    private let holders: ModelHolders
    private let held: [ChainCandidate]
    /// The load limit of an offer to each holder, and the holders without room. See `Admission`.
    private var loadLimits: [NodeID: Int] = [:]
    private var full: Set<NodeID> = []
    /// Whether the holders are under admission control, and have a request each on average.
    let isCrowded: Bool
    private let links: LinkTable
    private let policy: TrustPolicy
    private let rivals: [Party]
    private let now: Instant

    /// Creates a chain planner for one request from a snapshot of the mesh.
    ///
    /// - Parameters:
    ///   - links: Has a profile of each holder of the model and each stage of the chain.
    ///   - rivals: The untrusted nodes that run other replicas of the request.
    package init(
        for request: RoutedRequest, chain: [StageAssignment], holders: ModelHolders,
        open: OpenStages, refused: RefusedLoads = RefusedLoads(), links: LinkTable,
        policy: TrustPolicy, rivals: [Party], at now: Instant
    ) {
        self.request = request
        self.chain = chain
        self.holders = holders
        self.links = links
        self.policy = policy
        self.rivals = rivals
        self.now = now
        let all = holders.candidates
        guard links.isOnInternet,
            let admission = Admission(
                for: request, among: all, open: open, refused: refused, at: now)
        else {
            held = all.map { open.loading($0, isBackground: request.load.isBackground) }
            isCrowded = false
            return
        }
        let others = all.filter { open.count(on: $0.id) == 0 }
        let isCrowded = others.reduce(0) { $0 + $1.activeRequestCount } > others.count
        (held, self.isCrowded) = (
            all.map { admission.loading($0, isCrowded: isCrowded) }, isCrowded
        )
        for node in all {
            loadLimits[node.id] = admission.loadLimit(for: node)
            if !admission.hasRoom(on: node) { full.insert(node.id) }
        }
    }

    var own: NodeID { holders.ownRecord.id }
    var hasAdmission: Bool { !loadLimits.isEmpty }

    private func assignment(_ record: NodeRecord, _ layers: LayerRange) -> StageAssignment {
        var stage = StageAssignment(record: record, layers: layers)
        stage.terms = StageTerms(
            isBackground: request.load.isBackground, loadLimit: loadLimits[record.id])
        return stage
    }

    // MARK: eligibility

    /// The holders of a model's layers that may serve as stages of the request.
    ///
    /// - Parameters:
    ///   - allowsSuspects: Whether to include nodes that recently failed to reply.
    ///   - allowsResting: Whether to include nodes that recently refused or dropped the request,
    ///     or have no room for it.
    func candidates(allowsSuspects: Bool = false, allowsResting: Bool = false) -> [ChainCandidate] {
        let eligible = held.filter { candidate in
            guard allowsResting || !full.contains(candidate.id), let peer = links[candidate.id],
                let record = peer.record
            else { return false }
            return record.computes(request.load.precision) && peer.isInRegion
                && !request.avoided.contains(candidate.id)
                && (candidate.id == own || request.allowedPeers?.contains(candidate.id) ?? true)
                && (allowsResting || !request.isResting(record, at: now))
                && (allowsSuspects || !peer.isSuspected)
        }
        return vetted(eligible)
    }

    private func vetted(_ candidates: [ChainCandidate]) -> [ChainCandidate] {
        policy.vet(
            candidates, for: request, rivals: rivals, party: { links[$0]?.party ?? Party($0) },
            isStranger: { links[$0]?.isStranger ?? true })
    }

    /// Whether each of the given layers has an idle holder that the request may use, counting
    /// holders that recently refused it or failed to reply.
    package func areHeld(_ layers: [LayerRange]) -> Bool {
        candidates(allowsSuspects: true, allowsResting: true).covers(layers)
    }

    /// A holder that has no room for some missing layers, provided that all of them are held.
    func fullHolder(of missing: [LayerRange]) -> StageLoss? {
        guard let layers = missing.first,
            let node = held.first(where: {
                full.contains($0.id) && $0.holding.layers.overlaps(layers)
            }), areHeld(missing)
        else { return nil }
        return StageLoss(node: node.id, layers: layers, cause: .refused(.busy))
    }

    /// Explains why a request has no stage for some layers: their holder was lost, this node is
    /// still loading them, or their holders are incompatible or not allowed. Nil if none of these
    /// applies.
    ///
    /// - Parameter isLoadingHere: Whether this node is loading layers of the model itself.
    package func obstacle(to missing: [LayerRange], isLoadingHere: Bool) -> RequestEnd? {
        if let loss = fullHolder(of: missing) { return .failed(.stageLost(loss)) }
        if let loss = request.lastLoss, areHeld(missing) { return .failed(.stageLost(loss)) }
        if isLoadingHere { return .loadingHere(missing) }
        guard held.covers(missing) else { return nil }
        let format = request.load.precision
        let able = held.filter { links[$0.id]?.record?.computes(format) ?? true }
        guard able.covers(missing) else { return .holdersIncompatible(missing, format) }
        let allowed = vetted(held.filter { links[$0.id]?.isInRegion ?? false })
        return allowed.covers(missing) ? nil : .holdersNotAllowed(missing)
    }

    // MARK: stages

    /// Chooses a request's first chain. Nodes that recently failed to reply are used only if no
    /// chain exists without them.
    package func firstChain() -> Choice {
        if let stages = preferredChain() { return .stages(stages) }
        let choice = choose(request.layers, among: candidates())
        if case .stages(let stages) = choice { return .stages(spread(stages)) }
        return choose(request.layers, among: candidates(allowsSuspects: true))
    }

    /// Gives each stage of the fastest chain to the node with the least work that is about as fast.
    private func spread(_ fastest: [StageAssignment]) -> [StageAssignment] {
        guard let shares else { return fastest }
        var stages = fastest
        let ranked = shares.ranked(candidates().filter { $0.id != own })
        for place in stages.indices {
            let (stage, gap) = (stages[place], Gap(place..<place + 1, of: stages))
            func time(_ candidate: ChainCandidate) -> Int? {
                let choice = links.chooseChain(
                    for: request, layers: stage.layers, among: [candidate], ends: gap.ends,
                    excluded: [], settings: ChainSettings())
                return if case .chain(_, let microseconds) = choice { microseconds } else { nil }
            }
            let able = ranked.filter { candidate in
                candidate.holding.layers.contains(stage.layers)
                    && (candidate.id == stage.node || !stages.contains { $0.node == candidate.id })
            }
            guard let least = able.first(where: { $0.id == stage.node }).flatMap(time),
                let node = shares.first(
                    of: able, near: (stage.node, least), requestNumber: request.id.number,
                    time: time),
                let record = links[node]?.record
            else { continue }
            stages[place] = assignment(record, stage.layers)
        }
        return stages
    }

    /// One of the candidates that have less paid work than a chosen stage. It may look slow only
    /// because its RTT or its state is out of date. Requests take turns among them.
    func neglectedCandidate(beside stages: [StageAssignment]) -> NodeID? {
        let (ranked, chosen) = ((shares?.ranked(candidates()) ?? []).map(\.id), stages.map(\.node))
        let neglected = ranked.prefix(ranked.lastIndex(where: chosen.contains) ?? 0).filter {
            $0 != own && !chosen.contains($0)
        }
        return neglected.isEmpty ? nil : neglected[Int(request.id.number % UInt64(neglected.count))]
    }

    /// The chain with the request's cached prefix, if its nodes are still eligible and not crowded.
    /// A stage's cache serves only the very same layers.
    private func preferredChain() -> [StageAssignment]? {
        let wanted = request.load.preferredChain
        guard wanted.first?.layers.lower == request.layers.lower,
            wanted.last?.layers.upper == request.layers.upper
        else { return nil }
        let (eligible, tolerated) = (candidates(), 2)
        let stages = wanted.compactMap { stage -> StageAssignment? in
            // A node's state may still count the request before this one.
            let isFree = eligible.contains {
                $0.id == stage.node && $0.holding.layers.contains(stage.layers)
                    && $0.activeRequestCount <= tolerated
            }
            guard isFree, let record = links[stage.node]?.record else { return nil }
            var kept = assignment(record, stage.layers)
            kept.terms.loadLimit = kept.terms.loadLimit.map { max($0, tolerated + 1) }
            return kept
        }
        return stages.count == wanted.count ? stages : nil
    }

    /// The chains in which each node runs only its share, for the layouts that are held.
    func chains(on layouts: [[ChainStage]]) -> [[StageAssignment]] {
        layouts.compactMap { shares in
            let holders = candidates().compactMap { candidate -> ChainCandidate? in
                guard let share = shares.first(where: { $0.id == candidate.id })?.layers,
                    candidate.holding.layers.contains(share)
                else { return nil }
                var candidate = candidate
                candidate.holding.layers = share
                return candidate
            }
            guard case .stages(let stages) = choose(request.layers, among: holders) else {
                return nil
            }
            return stages
        }
    }

    /// Chooses a single node outside a request's chain to take over from a stage that is leaving.
    package func successor(of leaver: NodeID, _ layers: LayerRange) -> StageAssignment? {
        guard let place = chain.firstIndex(where: { $0.node == leaver && $0.layers == layers })
        else { return nil }
        let choice = choose(
            layers, among: candidates(), ends: Gap(place..<place + 1, of: chain).ends,
            excluded: chain.map(\.node), stageLimit: 1)
        guard case .stages(let stages) = choice else { return nil }
        return stages.first
    }

    /// Chooses the fastest stages for a range of a request's layers from the eligible holders.
    func choose(
        _ layers: LayerRange, among candidates: [ChainCandidate], ends: ChainEnds = ChainEnds(),
        excluded: [NodeID] = [], stageLimit: Int = Limits.chainStageCount
    ) -> Choice {
        var settings = ChainSettings()
        settings.stageLimit = stageLimit
        let choice = links.chooseChain(
            for: request, layers: layers, among: candidates, ends: ends, excluded: excluded,
            settings: settings)
        switch choice {
        case .missing(let layers): return .missing(layers)
        case .chain(let chain, _):
            let stages = chain.stages.compactMap { stage in
                links[stage.id]?.record.map { assignment($0, stage.layers) }
            }
            // Holders without a record are not eligible.
            precondition(stages.count == chain.stages.count)
            return .stages(stages)
        }
    }

    // MARK: spares and recruits

    /// The nearest peers outside a request's chain that could replace each of its stages.
    package func spares() -> [NodeRecord] {
        let nearest = candidates()
            .filter { candidate in candidate.id != own && !isStage(candidate.id) }
            .map { (roundTrip: links.distance(to: $0.id), id: $0.id, layers: $0.holding.layers) }
            .sorted { ($0.roundTrip, $0.id) < ($1.roundTrip, $1.id) }
        var spares: [NodeID] = []
        for stage in chain {
            for candidate in nearest.filter({ $0.layers.overlaps(stage.layers) })
                .prefix(NodeSettings.spareAskCount)
            where !spares.contains(candidate.id) { spares.append(candidate.id) }
        }
        return spares.prefix(NodeSettings.spareAskCountOfAll).compactMap { links[$0]?.record }
    }

    /// Ranks the idle nodes outside a request's chain that could load its missing layers: first
    /// those without requests, then those whose current layers have other holders, then the
    /// nearest.
    package func recruits() -> [NodeID] {
        let model = request.model
        let states = holders.idleStates.filter { state in
            guard let peer = links[state.id], let record = peer.record else { return false }
            return record.computes(request.load.precision) && !peer.isSuspected
                && !request.isResting(record, at: now)
        }
        func isCovered(_ state: NodeState) -> Bool {
            let layers = state.holding(of: model)?.layers ?? LayerRange(0, 0)
            return layers.range.allSatisfy { layer in
                states.contains { other in
                    other.id != state.id
                        && other.holding(of: model)?.layers.contains(layer) ?? false
                }
            }
        }
        return states.filter { !isStage($0.id) }.map { state in
            (
                id: state.id, isBusy: state.activeRequestCount > 0, isCovered: isCovered(state),
                roundTrip: links.distance(to: state.id)
            )
        }.sorted { one, other in
            if one.isBusy != other.isBusy { return other.isBusy }
            if one.isCovered != other.isCovered { return one.isCovered }
            return (one.roundTrip, one.id) < (other.roundTrip, other.id)
        }.map(\.id)
    }

    /// The idle nodes that serve a request's model alongside others, and so could free memory for
    /// it. Those that offer the most memory come first.
    ///
    /// - Parameter includesAll: Whether to include those that serve no other model.
    package func sharingNodes(includesAll: Bool = false) -> [NodeID] {
        let nodes = holders.idleStates.compactMap { state -> Neighbor? in
            guard includesAll || state.holdings.count > 1, let peer = links[state.id],
                let record = peer.record,
                record.computes(request.load.precision), peer.isInRegion
            else { return nil }
            return Neighbor(state, record)
        }
        return nodes.filter { includesAll || $0.servesOthers(beside: request.model) }
            .sorted { ($1.memoryByteCount, $0.id) < ($0.memoryByteCount, $1.id) }
            .prefix(NodeSettings.memoryAskCount).map(\.id)
    }

    private func isStage(_ node: NodeID) -> Bool { chain.contains { $0.node == node } }
}

extension [ChainCandidate] {
    /// Whether each of the given layers is held by at least one of these candidate nodes.
    func covers(_ layers: [LayerRange]) -> Bool {
        layers.flatMap(\.range).allSatisfy { layer in
            contains { $0.holding.layers.contains(layer) }
        }
    }
}
