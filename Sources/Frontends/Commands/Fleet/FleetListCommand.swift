import FleetAdministration
import Identity
import JSON
import Membership
import MeshSession
import Platform
import Primitives
import Statements
import Store

/// `bored fleet list`: shows the fleet's key and members.
enum FleetListCommand: Command {
    static let specification = CommandSpecification(
        "fleet list", "show the fleet's members and codes", options: Admission.ways,
        notes: [
            "In a fleet from bored invite, every computer has this list. In another, run it where "
                + "the fleet's key is."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        if try HouseholdVisit.isMeant(by: settings) {
            var visit = try HouseholdVisit.begin(settings)
            try visit.publish()
            MemberListing(visit).show(settings)
            try visit.finish()
            return 0
        }
        let (roster, owners) = try FleetKeyDirectory(settings).use { directory in
            var roster = try directory.currentRoster(at: WallTime.now().seconds)
            try? FleetAccess(to: roster, from: directory, settings, looksAround: false)
                .update(&roster)
            return (roster, try directory.owners(of: roster.members))
        }
        show(roster, owners: owners, settings)
        if roster.delegation != nil, !settings.wantsJSON {
            Console.note("(This administrator's ID is \(roster.keys.id).)")
        }
        return 0
    }

    static func show(_ roster: Roster, owners: Ownership = Ownership(), _ settings: Settings) {
        guard !settings.wantsJSON else {
            let members = roster.members.map { json($0, owners: owners[$0.id]) }
            return Console.line(json(roster.name, roster.fleet, members: members).text)
        }
        var lines = ["fleet     \(roster.name)", "key       \(roster.fleet.key)"]
        let now = WallTime.now().seconds
        let ends = Dictionary(roster.members.map { ($0.id, $0.until) }, uniquingKeysWith: max)
        var expiringCount = 0
        for member in roster.members {
            let status = MembershipStatus(until: member.until, isRevoked: member.isRevoked, at: now)
            var end = status.listed
            if case .expiring = status {
                let isRenewed =
                    !member.nodes.isEmpty
                    && member.nodes.allSatisfy { ends[$0] ?? 0 > member.until }
                if isRenewed { end += ", renewed" } else { expiringCount += 1 }
            }
            let nodes = member.nodes.map(\.short).joined(separator: ", ")
            let cells = [member.id.short, end, member.region, member.name]
            lines.append(
                (cells + [
                    nodes.isEmpty ? "" : "used by \(nodes)",
                    text(owners[member.id]),
                ]).filter { !$0.isEmpty }
                    .joined(separator: "  "))
        }
        // Each write waits for the output thread, which adds up in a large fleet.
        Console.line(lines.joined(separator: "\n"))
        guard expiringCount > 0 else { return }
        Console.note(
            "(\(counted(expiringCount, "membership")) will expire within "
                + "\(MembershipStatus.warningDayCount) days. Renew with bored fleet renew.)")
    }

    private static func text(_ owners: [Ownership.Period]) -> String {
        owners.reversed().map {
            ($0.owner.map { "owned by \($0)" } ?? "no owner")
                + ($0.from == .first ? "" : " since \($0.from)")
        }.joined(separator: ", before that ")
    }

    static func json(_ name: String, _ fleet: Fleet, members: [String]) -> JSONLine {
        var line = JSONLine()
        line.add("name", name)
        line.add("key", fleet.key.description)
        line.add(
            "members",
            raw: "[" + members.joined(separator: ",")
                + "]")
        return line
    }

    /// Formats a fleet member as a JSON object. Escaping only the fields that need it makes the
    /// list of a large fleet much faster.
    static func json(
        _ member: Roster.Member, owners: [Ownership.Period], more: JSONLine = JSONLine()
    ) -> String {
        var texts = more
        texts.add("name", member.name)
        texts.add("region", member.region)
        if let owner = owners.last?.owner { texts.add("owner", owner) }
        if owners.count > 1 {
            texts.add(
                "owners",
                owners.map { period -> JSONLine in
                    var object = JSONLine()
                    object.add("since", period.from.description)
                    object.add("owner", period.owner ?? "")
                    return object
                })
        }
        let until = member.until == .max ? "" : dateText(member.until)
        let nodes = member.nodes.map { "\"\($0.description)\"" }.joined(separator: ",")
        return "{\"id\":\"\(member.id.description)\",\(texts.text.dropFirst().dropLast()),"
            + "\"until\":\"\(until)\",\"revoked\":\(member.isRevoked),\"nodes\":[\(nodes)]}"
    }
}
