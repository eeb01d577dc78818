internal import Accounting
internal import Circle
internal import Identity
internal import Pieces
internal import Pipelines
internal import Placement
public import Policies
public import Primitives
internal import Sessions
internal import Tasks
public import Wire

/// Connects a node to its fleet's policy: spreading it, obeying its limits and models, and
/// exchanging status reports.
extension Node {
    // MARK: driver interface

    /// The newest policy of its fleet that this node or client has received.
    public var policy: SignedPolicy? { policies.policy }

    public var policyHistory: PolicyHistory { policies.history }

    /// The models that the fleet's policy has its nodes serve, including those of the previous
    /// rules during a rollout.
    public var policyModels: [Digest] {
        if let curatedCatalog { return curatedCatalog.models.map(\.manifest.digest) }
        return (try? Rollout(decoding: policy?.rules ?? []))?.servedModels ?? []
    }

    var authority: Authority {
        guard policy != nil else { return settings.circle.isHome ? .household : .circle }
        guard settings.circle.isHome else { return isCurated ? .curator : .fleetOperator }
        let setsOnlyLimits = accounting.journal.terms == nil && policyModels.isEmpty
        return setsOnlyLimits ? .household : .managedHousehold
    }

    /// Whether a connected peer may have a newer policy of the fleet than this node.
    public var isCatchingUpWithPolicy: Bool { policies.isCatchingUp }

    /// Whether a connected peer claims a newer policy, which it has not delivered or was refused.
    public var isBehindOnPolicy: Bool { policies.isBehind }

    /// The highest policy of a revoked administrator that a peer has offered.
    public var refusedPolicy: SignedPolicy? { policies.refused }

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

    // MARK: status reports

    /// What this node reports to `bored fleet status`, or nil for a client and outside a fleet.
    public var memberStatus: MemberStatus? {
        guard !isTransient, settings.sessions.door != nil else { return nil }
        var status = duties.status(of: catalog, aliases: hosting.aliases)
        (status.name, status.presence) = (settings.circle.name, presence)
        status.clonedNodes = findings.clonedPeers
        status.revocationSequence = revocations.sequence
        status.add(work: accounting.journal.counters, stages: pipelines.counters)
        return status
    }

    /// Makes a client ask each fleet node that it connects to from now on for its status.
    public mutating func beginStatusPoll() { statusPoll = StatusPoll() }

    /// The fleet nodes that a client has connected to since `beginStatusPoll`, ordered by ID.
    public var memberReports: [MemberReport] { statusPoll?.reports ?? [] }

    // MARK: events

    mutating func greetPolicyPeer(_ record: NodeRecord) {
        if record.flags.contains(.followsPolicies) {
            policies.peerEstablished(record.id, into: &outgoing)
        }
        let certificate = certificate(of: record.id)
        statusPoll?.peerEstablished(record, presenting: certificate, into: &outgoing)
    }

    mutating func handle(_ event: PolicyEvent, at now: Instant) {
        switch event {
        case .adopted(let policy) where isCurated: followCatalog(in: policy, at: now)
        case .historyGrew where isCurated: break
        case .adopted(let policy):
            takePolicyHistory()
            if !isTransient { obey(policy, at: now) }
        case .historyGrew: takePolicyHistory()
        case .statusAsked(let peer):
            if let memberStatus {
                outgoing.send(PolicyMessage.status(memberStatus).encoded, to: peer)
            }
        case .statusArrived(let status, let peer): statusPoll?.receive(status, from: peer)
        }
    }

    private mutating func takePolicyHistory() {
        emit(.policy(.keep(policies.history)))
        let (old, terms) = (accounting.journal.terms, policies.history.terms)
        setPaymentTerms(terms)
        guard !isTransient, let terms, let rate = terms.newRate(since: old) else { return }
        note(.payout(rate, currency: terms.currency))
    }

    // MARK: obeying

    private mutating func obey(_ policy: SignedPolicy, at now: Instant) {
        guard duties.obey(policy, in: catalog, at: now) else {
            return note(.policyUnreadable(sequence: policy.sequence))
        }
        note(.policy(sequence: policy.sequence, isPreviousRules: duties.followsPreviousRules))
        tasks.limitSlots(to: duties.rules.threadLimit)
        emit(.policy(.limit(duties.rules)))
        hosting.offer.limit = duties.memoryByteCount
        host(at: now) {
            $0.updateBudget()
            $0.dropUnclaimedModels(given: $1)
        }
        tendPolicyModels(at: now)
    }

    /// Starts serving the models that a fleet's policy lists, and stops serving those that have
    /// left it once they are no longer needed.
    mutating func tendPolicyModels(at now: Instant) {
        for model in duties.takeMissingModels(in: catalog, aliases: hosting.aliases, at: now) {
            if pieceCore.manifest(model) == nil { emit(.policy(.findManifest(model))) }
            adopt(model, from: nil, at: now)
        }
        guard !duties.formerModels.isEmpty else { return }
        let retired = duties.takeRetiredModels(
            running: duties.formerModels.filter { stageCount(of: $0) > 0 },
            states: workingStates.map(\.state), aliases: hosting.aliases,
            layerCount: { pieceCore.manifest($0)?.manifest.layerCount },
            isCrowdedOut: { hosting.placement.isCrowdedOut($0, at: now) }, at: now)
        for model in retired { circle.stopServing(model) }
        if !retired.isEmpty { host(at: now) { $0.dropUnclaimedModels(given: $1) } }
    }
}
