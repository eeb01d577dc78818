internal import Accounting
internal import Identity
public import Primitives
internal import Sessions
internal import Tasks
public import Trust

/// Keeps a client's convictions, and connects them to its jobs and its driver.
extension Node {
    public var convictions: Convictions { verifier.policy.convictions }
    public var reputation: Reputation { verifier.policy.reputation }

    /// Adds a conviction, or changes its status. A proven one bans its node.
    public mutating func add(_ conviction: Conviction, evidence: [UInt8]? = nil, at now: Instant) {
        verifier.policy.isInFleet = isInFleet || accounting.journal.terms != nil
        guard verifier.policy.add(conviction) else { return }
        emit(.keepConviction(conviction, evidence: evidence))
        if verifier.policy.isBanned(conviction.node) { tasks.expel(conviction.node, at: now) }
    }

    /// Takes over what other processes have saved, and returns the convictions that were news.
    public mutating func merge(_ saved: SavedTrust, at now: Instant) -> [Conviction] {
        let news = verifier.policy.merge(saved)
        for node in news.map(\.node) where verifier.policy.isBanned(node) {
            tasks.expel(node, at: now)
        }
        return news
    }

    /// Makes an administrator's client exchange verdicts with the gateways.
    public mutating func exchangeVerdicts(with permit: CollectionPermit, at now: Instant) {
        verdicts.begin(permit: permit.encoded, at: now)
    }

    /// Completes a `readProof` effect with a part of a proof of so many bytes.
    public mutating func proofRead(
        _ request: VerdictExchange.ProofRequest, byteCount: Int, bytes: [UInt8], at now: Instant,
        into outbox: inout Outbox
    ) {
        verdicts.proofRead(request, byteCount: byteCount, bytes: bytes)
        settle(at: now, into: &outbox)
    }

    /// Records what one of this node's own checks has found.
    mutating func convict(
        _ peer: NodeID, by evidence: [UInt8]?, as status: Conviction.Status = .proven,
        at now: Instant
    ) {
        let member = sessions.member(of: peer)
        let conviction = verifier.policy.conviction(of: peer, member, evidence, as: status)
        add(conviction, evidence: evidence, at: now)
    }

    /// Tells a worker that its result was wrong, and records that. One accusation is enough.
    mutating func convict(by evidence: TaskEvidence, as status: Conviction.Status, at now: Instant)
    {
        guard status == .proven || !verifier.policy.isAccused(evidence.record.id) else { return }
        tasks.dispute(evidence.task.description.program.digest, with: evidence.record.id)
        convict(evidence.record.id, by: evidence.encoded, as: status, at: now)
    }
}
