import Circle
import FleetAdministration
import MeshSession
import Policies
import Primitives
import Wire

/// What an operator should know before a change to a fleet's policy is signed, in sentences.
struct PolicyReview {
    private(set) var notes: [String] = []
    /// The reasons to sign only with `--force`.
    private(set) var objections: [String] = []

    /// - Parameter saved: The policy that this computer had before it asked the fleet.
    init(_ revision: PolicyRevision, saved: SignedPolicy?, _ findings: PolicyFindings) {
        if let orphan = findings.orphaned, orphan.needsReview {
            objections.append(
                "The fleet's policy is from a revoked administrator, and past pay depends on it. "
                    + "Review it with bored fleet revoke \(orphan.administrator).")
        } else if findings.isBehind {
            objections.append(
                "A node has a newer policy, which could not be fetched. Try a longer --wait.")
        }
        let (old, new) = (revision.old.rollout.digests, revision.draft.rollout.digests)
        let (removed, added) = (old.filter { !new.contains($0) }, new.filter { !old.contains($0) })
        for digest in removed {
            let model = findings.models.first { $0.about.model == digest }
            let name = model.map { "\($0.about.name) (\(digest.short))" } ?? digest.short
            notes.append("This removes model \(name) from the policy. Its files stay on the nodes.")
        }
        let known = (try? Rollout(decoding: saved?.rules ?? []))?.digests ?? []
        if !removed.allSatisfy(known.contains) {
            objections.append(
                "This removes a model that was added since this computer last saw the policy. "
                    + "Start from the output of bored fleet policy.")
        }
        // Customers lose a model as soon as it leaves the policy, so its successor has to exist.
        let missing = findings.isOnline ? findings.missing : added
        if !missing.isEmpty {
            let sentence =
                "No running node was found that stores "
                + missing.map(\.short).joined(separator: " or ")
                + (findings.isOnline ? ". Import it on one." : ". Name one with --peer.")
            if removed.isEmpty {
                notes.append("Warning: " + sentence)
            } else {
                objections.append(sentence)
            }
        }
        for model in findings.models where new.contains(model.about.model) {
            check(
                model, isAdded: added.contains(model.about.model),
                prices: revision.draft.payment?.prices(on: .last) ?? [])
        }
    }

    private mutating func check(_ model: FleetModel, isAdded: Bool, prices: [PaymentDetails.Price])
    {
        let name = model.about.name
        // Nodes come and go, and the policy itself may give them more memory.
        if isAdded, let obstacle = model.obstacle {
            notes.append("Warning: \(name) can't run at the moment: \(obstacle.reason).")
        }
        if !prices.isEmpty, prices[model: name] == nil {
            notes.append("Warning: \(name) is not billed until you add it to payment.prices.")
        }
    }
}

extension Rollout {
    fileprivate var digests: [Digest] { current.models.map(\.digest) }
}
