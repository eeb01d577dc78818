import Identity
public import Policies
public import Store
public import Wire

/// A change to a fleet's newest policy.
public struct PolicyRevision {
    public let old: PolicyDraft
    public var draft: PolicyDraft
    /// The sequence number of the policy that is being changed, or 0 if the fleet has none.
    public let oldSequence: UInt64
    private let roster: Roster
    private let needsSignature: Bool

    public init(of history: PolicyHistory, in roster: Roster) throws(FleetError) {
        let newest = history.newest
        old = try PolicyDraft(history)
        (draft, oldSequence, self.roster) = (old, newest?.sequence ?? 0, roster)
        let isForeign = newest?.signature.delegation.map { $0 != roster.delegation } ?? false
        needsSignature = isForeign || !history.earlier.isEmpty
    }

    /// A revision that replaces a policy's payment terms, and keeps its rules if they can be read.
    init(replacing policy: SignedPolicy, terms: PaymentTerms?, in roster: Roster) {
        old = PolicyDraft(
            rollout: (try? Rollout(decoding: policy.rules)) ?? Rollout(), payment: terms)
        (draft, oldSequence, self.roster, needsSignature) = (old, policy.sequence, roster, true)
    }

    /// Whether there is something to sign. Another administrator's policy is re-signed, in case
    /// that administrator is revoked, and so is one that lacks a part of the payment history.
    public var isChanged: Bool { draft != old || needsSignature }

    public func signed() throws(FleetError) -> SignedPolicy {
        let policy = SignedPolicy(
            sequence: oldSequence + 1, terms: draft.payment, rollout: draft.rollout,
            fleet: roster.signer)
        guard policy.encoded.count <= SignedPolicy.byteCountLimit else {
            throw .paymentConflict(.historyFull)
        }
        // An administrator's sequence numbers have a limit.
        guard policy.isOf(roster.fleet) else { throw .needsFleetKey }
        return policy
    }
}
