import Identity
public import Policies
public import Primitives
public import Store
public import Wire

/// A fleet's policy that rests on a revoked administrator's signature.
///
/// Nodes drop its payment terms with the next policy, and nobody else can fetch it, because a
/// signature does not show whether it was made before the revocation. The terms survive only if
/// someone who is still trusted signs them again.
public struct OrphanedPolicy {
    public let administrator: NodeID
    /// Whether the operator has to look at the terms first, because they may be newer than the
    /// revocation, or have changed past days.
    public let needsReview: Bool
    private let newest: SignedPolicy
    private let whole: PolicyHistory
    /// The history without the administrator's policies.
    private let trusted: PolicyHistory

    /// Returns nil if no policy that still matters was signed by one of the `revoked`.
    ///
    /// - Parameter refused: A policy that a node has offered since its signer's revocation.
    public init?(in history: PolicyHistory, refused: SignedPolicy?, revoked: Set<NodeID>) {
        let late = [refused].compactMap(\.self).filter {
            $0.isSigned(byOneOf: revoked)
                && PolicyVersion(of: $0) > PolicyVersion(of: history.newest)
        }
        let all = late + history.all
        guard let signer = all.first(where: { $0.isSigned(byOneOf: revoked) })?.signature.delegation
        else { return nil }
        var (whole, trusted) = (PolicyHistory(), PolicyHistory())
        for policy in all {
            whole.add(policy, revoked: [])
            if !policy.isSigned(byOneOf: revoked) { trusted.add(policy, revoked: []) }
        }
        let details = [whole, trusted].map { $0.terms?.details ?? PaymentDetails() }
        needsReview =
            !late.isEmpty || details[0].thefts != details[1].thefts
            || details[0].corrections != details[1].corrections
        (administrator, newest, self.whole, self.trusted) = (signer.id, all[0], whole, trusted)
    }

    /// The same rules for the roster's key to sign, with or without the administrator's terms.
    public func revision(keepingTerms: Bool, in roster: Roster) throws(FleetError) -> PolicyRevision
    {
        guard !keepingTerms else { return try PolicyRevision(of: whole, in: roster) }
        return PolicyRevision(replacing: newest, terms: trusted.terms, in: roster)
    }
}
