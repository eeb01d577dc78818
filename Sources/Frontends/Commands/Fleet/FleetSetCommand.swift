import FleetAdministration
import Platform
import Primitives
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
                variable: "member-owner"), .data, .config, .json,
        ],
        notes: [
            "MEMBER is a name or an ID from bored fleet list.",
            "example: bored fleet set van bus --owner 'Depot North'",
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
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var (roster, owners) = (try directory.currentRoster(at: now), try directory.owners())
            // Another spelling of an owner's name would split the payout.
            let spelled = owners.values.first { $0.lowercased() == owner?.lowercased() } ?? owner
            for word in settings.operands {
                let ids = try roster.ids(meantBy: word.trimmingSpaces.lowercased(), at: now)
                if let name { try roster.rename(ids, to: name, at: now) }
                for id in ids where owner != nil {
                    owners[id] = owner?.lowercased() == "none" ? nil : spelled
                }
            }
            try directory.keep(roster, holding: lock)
            try directory.keep(owners: owners, holding: lock)
            FleetListCommand.show(roster, owners: owners, settings)
        }
        return 0
    }
}
