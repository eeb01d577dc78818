import FleetAdministration
import Platform
import Primitives
import Statements
import Store

/// `bored fleet set`: renames a member, or says who owns it.
enum FleetSetCommand: Command {
    static let specification = CommandSpecification(
        "fleet set", "rename a member, or set the owner who gets its pay", operands: "MEMBER...",
        operandCount: 1...Int.max,
        options: [
            .init(.name, .value("NAME"), "the member's new name", variable: "member-name"),
            .init(
                .owner, .value("NAME"), "who gets the members' pay, or none",
                variable: "member-owner"),
            .init(
                .since, .value("DAY"), "the owner's first day, up to today in UTC",
                variable: "owner-since"),
            .data, .config, .json,
        ],
        notes: [
            "MEMBER is a name or an ID from bored fleet list. Without --since, a machine's first "
                + "owner gets the pay for all its days, and a later one from today on."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        func text(_ option: OptionName) throws -> String? {
            guard settings.typedNames.contains(option),
                let text = settings.string(option)?.trimmingSpaces
            else { return nil }
            guard String(text).isPlain, (1...Limits.clientNameByteCount).contains(text.utf8.count)
            else {
                throw UsageError(
                    "--\(option) takes 1 to \(Limits.clientNameByteCount) bytes, and no control "
                        + "characters."
                )
            }
            return String(text)
        }
        let (name, owner, now) = (try text(.name), try text(.owner), WallTime.now().seconds)
        guard name != nil || owner != nil else {
            throw UsageError("bored fleet set needs --name or --owner.")
        }
        guard name == nil || settings.operands.count == 1 else {
            throw UsageError("--name renames one member at a time.")
        }
        let today = CalendarDay(unixSeconds: now)
        let since = try text(.since).map { text in
            guard owner != nil else { throw UsageError("--since needs --owner.") }
            guard let day = CalendarDay(text), day <= today else {
                throw UsageError(
                    "--since takes a date up to today, which is \(today) in UTC. Enter a sale on "
                        + "its day or later.")
            }
            return day
        }
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster(at: now)
            var owners = try directory.owners(of: roster.members)
            var starts = Set<CalendarDay>()
            // Another spelling of an owner's name would split the payout.
            let spelled = owners.names.first { $0.lowercased() == owner?.lowercased() } ?? owner
            for word in settings.operands {
                let ids = try roster.ids(meantBy: word.trimmingSpaces.lowercased(), at: now)
                if let name { try roster.rename(ids, to: name, at: now) }
                guard let spelled else { continue }
                let new = spelled.lowercased() == "none" ? nil : spelled
                let isChange = ids.contains { owners.owner(of: $0) != new }
                let start = owners.assign(ids, to: new, on: today, since: since)
                if isChange { starts.insert(start) }
            }
            try directory.keep(roster, holding: lock)
            try directory.keep(owners: owners, holding: lock)
            FleetListCommand.show(roster, owners: owners, settings)
            guard !settings.wantsJSON else { return }
            guard since == nil else {
                return Console.note("(Closed months stay as paid. See bored fleet adjust.)")
            }
            for start in starts.sorted() {
                let rule =
                    start == .first
                    ? "A machine's first owner gets its pay for all open months."
                    : "The pay for days before today stays with the previous owner."
                Console.note("(\(rule) To choose the first day, repeat this with --since DAY.)")
            }
        }
        return 0
    }
}
