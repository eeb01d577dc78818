import FleetAdministration
import Identity
import JSON
import Platform
import Primitives
import Store

/// `bored fleet renew`: sends new certificates to the fleet's members over the mesh.
enum FleetRenewCommand: Command {
    static let specification = CommandSpecification(
        "fleet renew", "renew certificates over the mesh, without a restart", operands: "[MEMBER]",
        operandCount: 0...1,
        options: [
            .init(.within, .value("DAYS"), "renew those that expire this soon", standard: "60"),
            .init(.all, .flag, "renew all, as before revoking an administrator"),
            .init(
                .until, .value("DAY"), "the new expiry date (default: in a year, or 100 at home)"),
        ] + Admission.ways,
        notes: [
            "Machines that enrolled with a token are always renewed, and added to the member list. "
                + "Members that are offline may get their certificates from other nodes; run the "
                + "command daily to be sure. Revoked and expired members are never renewed.",
            "exit codes: 0 all nodes that responded are renewed, 1 one is not, or none responded.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: WallTime.now().seconds)
            // An invalid --wait is reported before the search for a node.
            _ = try settings.seconds(.wait)
            var visit = try FleetAccess(to: roster, from: directory, settings, looksAround: true)
                .survey()
            visit.catchUp(&roster)
            var renewal = try renewal(in: roster, except: directory.delegations(), settings)
            let outcome = try visit.renew(&roster, with: &renewal) {
                try directory.keep($0, holding: lock)
            }
            for member in renewal.longerLasting {
                Console.note("(Member \(member.short) keeps its certificate, which lasts longer.)")
            }
            show(outcome, settings)
            return outcome.failed.isEmpty ? 0 : 1
        }
    }

    private static func renewal(
        in roster: Roster, except delegations: [Delegation], _ settings: Settings
    ) throws -> Renewal {
        let (until, now) = (try Admission.until(settings, in: roster), WallTime.now().seconds)
        let named = try settings.operands.first.map { word in
            try roster.ids(meantBy: word.trimmingSpaces.lowercased(), at: now)
        }
        guard let days = UInt16(settings.string(.within)?.trimmingSpaces ?? "") else {
            throw UsageError("--within takes a number of days.")
        }
        let scope: Renewal.Scope =
            named.map { .member($0) } ?? (settings.flag(.all) ? .all : .expiring(dayCount: days))
        return Renewal(scope, in: roster, except: delegations, until: until, at: now)
    }

    private static func show(_ outcome: Renewal.Outcome, _ settings: Settings) {
        let (count, absentCount, failed) = (
            outcome.renewedCount, outcome.absentCount, outcome.failed
        )
        var line = JSONLine()
        line.add("renewed", count)
        line.add("offline", absentCount)
        line.add("failed", failed.map(\.description))
        var sentence = "Renewed \(counted(count, "node"))."
        if absentCount > 0 {
            sentence +=
                " Other nodes keep \(counted(absentCount, "certificate")) for members that are "
                + "offline or run no node."
        }
        Console.line(settings.wantsJSON ? line.text : sentence)
        guard let first = failed.first else { return }
        Console.note(
            "(\(counted(failed.count, "node")) did not confirm, such as \(first.short). Older "
                + "versions can only be renewed with bored fleet admit.)")
    }
}
