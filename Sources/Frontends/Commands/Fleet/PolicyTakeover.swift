import FleetAdministration
import Identity
import Platform
import Primitives
import Store
import Wire

/// Decides what becomes of an administrator's policy in `bored fleet revoke`, and reports it.
struct PolicyTakeover {
    /// Whether `--keep` includes the payment terms, or nil without that option.
    private let keepsTerms: Bool?

    init(_ settings: Settings) throws(UsageError) {
        let word = settings.typedNames.contains(.keep) ? settings.string(.keep) : nil
        keepsTerms = word.flatMap { ["all": true, "rules": false][$0.lowercased()] }
        guard word == nil || keepsTerms != nil else {
            throw UsageError("--keep takes all or rules.")
        }
    }

    /// Signs the policy's successor, unless the operator has to choose first. It never throws, so
    /// that no policy can prevent its signer's revocation.
    ///
    /// - Parameter roster: The roster before the revocation.
    func sign(_ orphan: OrphanedPolicy, in roster: Roster) -> SignedPolicy? {
        guard orphan.administrator != roster.keys.id else { return nil }
        let wasRevoked = roster.members.contains { $0.id == orphan.administrator && $0.isRevoked }
        do throws(FleetError) {
            let bare = try orphan.revision(keepingTerms: false, in: roster)
            let chosen = try orphan.revision(keepingTerms: keepsTerms ?? true, in: roster)
            for change in chosen.draft.changes(from: bare.draft, in: roster) {
                Console.note("\(change.setting): \(change.new)")
            }
            guard keepsTerms != nil || !(orphan.needsReview || wasRevoked) else {
                Console.note(
                    "(This administrator's policy needs your decision, because it has changed past "
                        + "days or may be newer than the revocation. Repeat the command with "
                        + "--keep all if its terms are right, or else with --keep rules.)")
                return nil
            }
            let policy = try chosen.signed()
            Console.note(
                "(Policy \(policy.sequence) takes over this administrator's rules "
                    + (keepsTerms == false
                        ? "without the payment terms. Enter those with bored fleet apply --since.)"
                        : "and payment terms.)"))
            return policy
        } catch {
            Console.note("(This administrator's policy was not taken over. \(error.sentence))")
            return nil
        }
    }
}
