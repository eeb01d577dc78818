import Identity
import Policies
public import Store
public import Wire

/// A change to a fleet's newest policy.
public struct PolicyRevision {
    public let old: PolicyDraft
    public var draft: PolicyDraft
    /// The sequence number of the policy that is being changed, or 0 if the fleet has none.
    public let oldSequence: UInt64
    private let roster: Roster
    private let isForeign: Bool

    public init(of newest: SignedPolicy?, in roster: Roster) throws(FleetError) {
        old = try PolicyDraft(newest)
        (draft, oldSequence, self.roster) = (old, newest?.sequence ?? 0, roster)
        isForeign = newest?.signature.delegation.map { $0 != roster.delegation } ?? false
    }

    /// Whether there is something to sign. Another administrator's policy is re-signed, in case
    /// that administrator is revoked.
    public var isChanged: Bool { draft != old || isForeign }

    public func signed() -> SignedPolicy {
        SignedPolicy(
            sequence: oldSequence + 1, payment: draft.payment, rules: draft.rollout.encoded,
            fleet: roster.signer)
    }
}
