import Diagnosing
import FleetAdministration
import Identity
import JSON
import Membership
import Placement
import Presence
import Primitives
import Statements
import Store

/// A household's member list, as `bored fleet list` shows it.
struct MemberListing {
    private struct Row {
        var entry: Roster.Member
        var kind: String
        var state: String
        var code: NodeID?
        var details: [String] = []
        /// The computers that have yet to confirm its removal.
        var awaited: [String] = []
        var times: [(key: String, seconds: UInt64)] = []
    }

    private var rows: [Row] = []
    private let fleet: Fleet

    init(_ visit: borrowing HouseholdVisit) {
        let (list, now, roster) = (visit.list, visit.now, visit.roster?.members ?? [])
        fleet = visit.own.fleet
        let revoked = list.members.filter { $0.isRevoked && !$0.name.isEmpty }
        for member in list.current + revoked {
            rows.append(Self.row(member, roster.first { $0.id == member.id }, visit))
        }
        for code in list.codes where list.isOpen(code, at: now) || list.isRevoked(code) {
            var entry = Roster.Member(
                id: code.id, name: code.label, region: "", until: code.expiresAt)
            entry.isRevoked = list.isRevoked(code)
            if [0, MemberList.never].contains(entry.until) { entry.until = .max }
            entry.region = roster.first { $0.id == code.id }?.region ?? ""
            var row = Row(entry: entry, kind: "code", state: "open")
            if let inviter = code.inviter.flatMap(list.member) {
                row.details.append("made on " + inviter.label)
            }
            row.details.append(expiryText(code.expiresAt, at: now))
            rows.append(row)
        }
        for entry in roster where list.member(entry.id) == nil && list.code(entry.id) == nil {
            let status = MembershipStatus(until: entry.until, isRevoked: false, at: now)
            rows.append(Row(entry: entry, kind: "key", state: status.listed))
        }
        // A computer that is out gets no receipts.
        let pending = visit.isMember ? list.pending : nil
        for (index, row) in rows.enumerated() {
            if pending?.members.contains(where: { $0.id == row.entry.id }) == true {
                rows[index].details.append("has yet to confirm a removal")
            } else if row.entry.isRevoked, list.isUnconfirmed(row.entry.id) {
                rows[index].awaited = pending?.computers ?? []
            }
        }
        func rank(_ row: Row) -> (Int, String, NodeID) {
            (row.entry.isRevoked ? 2 : row.kind == "computer" ? 0 : 1, row.entry.name, row.entry.id)
        }
        rows.sort { rank($0) < rank($1) }
    }

    private static func row(
        _ member: MemberList.Member, _ saved: Roster.Member?, _ visit: borrowing HouseholdVisit
    ) -> Row {
        var entry = saved ?? Roster.Member(id: member.id, name: "", region: "", until: .max)
        (entry.name, entry.isRevoked) = (member.name, member.isRevoked)
        if let node = member.node, !entry.ids.contains(node) { entry.nodes.append(node) }
        let isOnline = visit.isOnline(member)
        let state = member.node == nil ? "no node" : isOnline ? "online" : "offline"
        var row = Row(entry: entry, kind: "computer", state: state, code: member.code)
        row.times = [
            ("joined", member.joinedAt), ("lastSeen", isOnline ? visit.now : member.seenAt),
        ]
        let how = [
            member.joinedAt == 0 ? nil : dateText(member.joinedAt),
            member.code.flatMap(visit.list.code).map { "with " + $0.label },
        ].compactMap(\.self)
        if !how.isEmpty { row.details.append("joined " + how.joined(separator: " ")) }
        if member.id == visit.own.member.id { row.details.append("this one") }
        if !isOnline, member.seenAt > 0 {
            let age = durationText(seconds: Int(visit.now.less(member.seenAt)))
            row.details.append("last seen \(age) ago")
        }
        if !Delegation.isLasting(until: entry.until, at: visit.now) {
            row.details.append("until " + dateText(entry.until))
        }
        if member.node != nil, !member.flags.contains(.keepsList) {
            row.details.append("older version")
        }
        return row
    }

    /// The rows with these IDs, or all.
    func lines(of ids: [NodeID]? = nil) -> [String] {
        let cells = rows.filter { ids?.contains($0.entry.id) ?? true }.map { row in
            let (entry, details) = (row.entry, row.details.joined(separator: ", "))
            let wait =
                row.awaited.isEmpty ? "" : "pending on " + row.awaited.joined(separator: ", ")
            return [
                entry.id.short, entry.isRevoked ? "revoked" : row.state, entry.name,
                entry.isRevoked ? wait : details,
            ]
        }
        return columns(cells, width: nil).map(\.trimmingTrailingSpaces)
    }

    func show(_ settings: Settings) {
        guard settings.wantsJSON else {
            let heading = ["fleet     \(Roster.homeName)", "key       \(fleet.key)"]
            return Console.line((heading + lines()).joined(separator: "\n"))
        }
        let owners = try? FleetKeyDirectory(settings).use { try $0.owners(of: []) }
        let members = rows.map { row in
            var more = JSONLine()
            more.add("kind", row.kind)
            more.add("state", row.entry.isRevoked ? "revoked" : row.state)
            if !row.awaited.isEmpty { more.add("pendingOn", row.awaited) }
            if let code = row.code { more.add("code", code.description) }
            for (key, seconds) in row.times where seconds > 0 { more.add(key, Int(seconds)) }
            return FleetListCommand.json(row.entry, owners: owners?[row.entry.id] ?? [], more: more)
        }
        Console.line(FleetListCommand.json(Roster.homeName, fleet, members: members).text)
    }
}
