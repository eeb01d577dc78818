internal import Circle
internal import Gossip
internal import Identity
internal import Pieces
internal import Placement
internal import Policies
public import Primitives
internal import Sessions
internal import Tasks
public import Wire

/// Connects a node to its fleet's policy: spreading it, and obeying its limits and models.
extension Node {
    // MARK: driver interface

    /// The newest policy of its fleet that this node or client has received.
    public var policy: SignedPolicy? { policies.policy }

    /// Whether a connected peer may have a newer policy of the fleet than this node.
    public var isCatchingUpWithPolicy: Bool { policies.isCatchingUp }

    /// The number of connected peers that have confirmed having the same policy as this node.
    public var policyPeerCount: Int { policies.agreeingPeerCount }

    /// Adopts and spreads a fleet's policy that was just signed or read from disk, unless this node
    /// has a newer one.
    public mutating func publish(_ policy: SignedPolicy, at now: Instant, into outbox: inout Outbox)
    {
        policies.offer(policy, at: now)
        settle(at: now, into: &outbox)
    }

    /// Gives a node the stored manifest of a model that its fleet's policy lists. This completes a
    /// `findManifest` effect.
    public mutating func manifestFound(
        _ manifest: SignedManifest, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.keepHeard(manifest)
        adopt(manifest.manifest.digest, from: nil, at: now)
        settle(at: now, into: &outbox)
    }

    // MARK: events

    mutating func greetPolicyPeer(_ record: NodeRecord) {
        if record.flags.contains(.followsPolicies) {
            policies.peerEstablished(record.id, into: &outgoing)
        }
        pollStatus(of: record)
    }

    mutating func handle(_ event: PolicyEvent, at now: Instant) {
        switch event {
        case .adopted(let policy):
            emit(.policy(.keep(policy)))
            setPaymentTerms(policy.payment)
            if !isTransient { obey(policy, at: now) }
        case .statusAsked(let peer):
            if let memberStatus {
                outgoing.send(PolicyMessage.status(memberStatus).encoded, to: peer)
            }
        case .statusArrived(let status, let peer): statusPoll?.update(peer) { $0.status = status }
        }
    }

    // MARK: obeying

    /// The memory that a node offers for weights: the lower of its owner's and its fleet's limits.
    var offeredMemoryByteCount: UInt64 {
        min(settings.memoryByteCount, duties.rules.memoryByteLimit ?? .max)
    }

    /// The part of a node's offered memory that other models leave for one model and its tasks.
    public func spareMemoryByteCount(for model: Digest) -> UInt64 {
        let offered = offeredMemoryByteCount
        return offered - min(offered, placement.byteCountTaken(besides: model))
    }

    private mutating func obey(_ policy: SignedPolicy, at now: Instant) {
        guard let rollout = try? Rollout(decoding: policy.rules) else {
            return note(.policyUnreadable(sequence: policy.sequence))
        }
        let served = duties.servedModels.filter { catalog[$0]?.isServed == true }
        (duties.rules, duties.sequence) = (rollout.rules(for: id), policy.sequence)
        duties.followsPreviousRules = !rollout.includes(id)
        duties.models = settings.circle.takesModels ? duties.rules.models : []
        duties.retirement.change(from: served, to: duties.models.map(\.digest), at: now)
        duties.nextSearch = now
        note(.policy(sequence: policy.sequence, isPreviousRules: duties.followsPreviousRules))
        tasks.limitSlots(to: duties.rules.threadLimit)
        emit(.policy(.limit(duties.rules)))
        placement.setBudget(
            memoryByteCount: offeredMemoryByteCount, layerLimit: settings.layerLimit)
        stateChanged = true
        dropUnwantedModels(at: now)
        tendPolicyModels(at: now)
    }

    /// Starts serving the models that a fleet's policy lists, and stops serving those that have
    /// left it once they are no longer needed.
    mutating func tendPolicyModels(at now: Instant) {
        if duties.nextSearch <= now {
            duties.nextSearch = now + FleetDuties.searchInterval
            for model in duties.models.map(\.digest)
            where catalog[sharing.aliases.resolve(model)]?.isServed != true {
                if pieceCore.manifest(model) == nil { emit(.policy(.findManifest(model))) }
                adopt(model, from: nil, at: now)
            }
        }
        guard !duties.retirement.models.isEmpty else { return }
        let wanted = duties.models.map { sharing.aliases.resolve($0.digest) }
        let states = workingStates.map(\.state).filter { $0.presence == .idle }
        // A former model may hold the weights of a current one that only has a new name.
        let used = duties.retirement.models.filter { model in
            wanted.contains(model) || stageCount(of: model) > 0
                || states.contains { $0.demand(for: model) > 0 }
        }
        let mayGiveWay =
            wanted.allSatisfy { isHeldCompletely($0, by: states) }
            || wanted.contains { placement.isCrowdedOut($0, at: now) }
        let retired = duties.retirement.takeRetired(used: used, mayGiveWay: mayGiveWay, at: now)
        for model in retired { circle.stopServing(model) }
        if !retired.isEmpty { dropUnwantedModels(at: now) }
    }

    private func isHeldCompletely(_ model: Digest, by states: [NodeState]) -> Bool {
        let holdings = states.compactMap { $0.holding(of: model) }
        guard let layerCount = pieceCore.manifest(model)?.manifest.layerCount else { return false }
        return (0..<layerCount).allSatisfy { layer in
            holdings.contains { $0.layers.contains(layer) }
        }
    }
}

extension NodeState {
    /// The recent number of concurrent requests on a node's layers of a model, in tenths.
    fileprivate func demand(for model: Digest) -> Int {
        zip(holdings, demands).first { $0.0.model == model }?.1 ?? 0
    }
}
