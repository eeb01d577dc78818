import FleetAdministration
import Identity
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// `bored fleet revoke`: revokes a member under all its IDs and notifies the fleet.
enum FleetRevokeCommand: Command {
    static let specification = CommandSpecification(
        "fleet revoke", "revoke a member of the fleet", operands: "MEMBER", operandCount: 1...1,
        options: [
            .init(
                .keep, .value("PART"),
                "of an administrator's policy: all, or rules to drop its payment terms",
                variable: "keep-policy")
        ] + Admission.ways,
        notes: [
            "MEMBER is a name or an ID from bored fleet list, or a node's ID from bored health. "
                + "If a node joined with a code from bored fleet invite, revoking it also revokes "
                + "that code and all other nodes that use it.",
            "A code from bored fleet token stays valid until you revoke it by its own name. That "
                + "also shuts out its computers, unless bored fleet renew has replaced their "
                + "certificates. In a fleet from bored invite, this command is bored revoke.",
            "exit codes: 0 the fleet was notified, 1 it was not (retry when a node is reachable).",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        if try HouseholdVisit.isMeant(by: settings) { return try RevokeCommand.run(settings) }
        try revoke(settings.operands[0], settings)
        return 0
    }

    static let rendezvousNote =
        "(It can still look up your computers' addresses, until you turn bored fleet rendezvous "
        + "off and on.)"

    static func revoke(_ typed: String, _ settings: Settings) throws {
        let word = typed.trimmingSpaces.lowercased()
        let takeover = try PolicyTakeover(settings)
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: WallTime.now().seconds)
            let access = try FleetAccess(to: roster, from: directory, settings, looksAround: true)
            func save(_ list: Revocations) throws {
                try directory.keep(roster, holding: lock)
                try directory.keep([list], of: roster.fleet)
            }
            var isReached = false
            do {
                var visit = try access.visit(through: access.peers())
                let seen = try visit.update(&roster, seeking: word)
                try visit.fetchPolicy()
                isReached = true
                let ids = try roster.ids(meantBy: word, at: WallTime.now().seconds)
                // The policy is signed first, because its history counts only until the revocation.
                let policy = visit.policy(orphanedBy: ids).flatMap { takeover.sign($0, in: roster) }
                if let policy { try directory.keep([policy], of: roster.fleet) }
                let list = try revoke(word, in: &roster, seen: seen)
                try save(list)
                try visit.publish(list)
                if let policy { _ = try visit.handOver(policy) } else { try visit.session.leave() }
            } catch  where !isReached {
                // The local node spreads the saved list when it next starts.
                try save(revoke(word, in: &roster, seen: []))
                throw error
            }
            FleetListCommand.show(roster, settings)
            Console.note(
                "(A node that is off admits it until it has heard. bored fleet status names the "
                    + "nodes that have yet to confirm.)")
            if access.rendezvousSecret != nil { Console.note(rendezvousNote) }
            let tokens = try directory.delegations().filter { $0.role == .enrollment }.map(\.id)
            if !roster.isHome,
                roster.members(named: word).contains(where: { tokens.contains($0.id) })
            {
                Console.note(
                    "(Machines that enrolled with this token are shut out too, unless bored fleet "
                        + "renew has replaced their certificates. Give them a new token.)")
            }
        }
    }

    /// Marks the fleet member that `word` names as revoked, and signs the new revocation list.
    ///
    /// - Parameter seen: The IDs of the nodes that have just responded, and of their certificates.
    private static func revoke(_ word: String, in roster: inout Roster, seen: Set<NodeID>) throws
        -> Revocations
    {
        let now = WallTime.now().seconds
        let ids = try roster.ids(meantBy: word, at: now)
        if roster.members(named: word).isEmpty, ids.count == 1, seen.isDisjoint(with: ids) {
            Console.note(
                "(No node with this ID responded. If that computer also has a code from bored "
                    + "fleet invite, revoke that member too. An administrator has another ID, "
                    + "which bored fleet list prints there.)")
        }
        return try roster.signRevocation(of: ids, at: now)
    }
}
