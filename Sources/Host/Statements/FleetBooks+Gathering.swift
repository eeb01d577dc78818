import Database
public import Platform
public import Primitives
import Wire

/// How up to date a fleet's books are, which decides whether a month may be closed.
extension FleetBooks {
    /// The first day whose vouchers the next collection has to fetch from a node.
    public func firstUncollectedDay(of node: NodeID, today: CalendarDay) throws(DataError)
        -> CalendarDay
    {
        let rows = try database.rows(
            "SELECT day FROM collected WHERE node = ?", [.blob(node.bytes)])
        // A tab still grows after its day has ended, and clocks differ.
        return min(CalendarDay(number: Int(rows.first?[0].integer ?? 0)), today) + -1
    }

    /// Records that a node's vouchers of all days before this one have been collected.
    func noteCollected(from node: NodeID, before day: CalendarDay) throws(DataError) {
        try database.run(
            "INSERT OR REPLACE INTO collected VALUES (?, ?, x'')",
            [.blob(node.bytes), SQLValue(day.number)])
    }

    /// Records that some gateways' own records of all days before this one are in the books.
    ///
    /// - Parameter isHere: Whether they come from the administrator's data directory.
    func noteGathered(from gateways: Set<NodeID>, before day: CalendarDay, isHere: Bool)
        throws(DataError)
    {
        for gateway in gateways {
            try database.run(
                "INSERT INTO gathered VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET day = max(day, "
                    + "?2), is_here = max(is_here, ?3)",
                [.blob(gateway.bytes), SQLValue(day.number), SQLValue(isHere ? 1 : 0)])
        }
        if isHere {
            try database.run("UPDATE gathered SET day = ? WHERE is_here", [SQLValue(day.number)])
        }
    }

    /// Records that the books have come from a backup or replace lost ones, and so may lack final
    /// statements.
    public func noteRestored(on day: CalendarDay) throws(DataError) {
        try database.run("INSERT INTO restored VALUES (?)", [SQLValue(day.number)])
    }

    /// Why an open month should not be closed yet.
    public enum Doubt: Hashable, Sendable {
        /// A gateway may have more for the month. The day is that of its latest records, if any.
        case stale(gateway: NodeID, CalendarDay?)
        /// The books were restored or started again on this day, so the month may already have
        /// been issued.
        case restored(CalendarDay)
        /// The last closed month has paid this owner, but no machine has an owner now.
        case forgotten(owner: String)
    }

    public func doubts(aboutClosing month: BillingMonth, style: StatementStyle? = nil)
        throws(DataError) -> [Doubt]
    {
        guard try !closedMonths().contains(where: { $0 >= month }) else { return [] }
        func latest(_ sql: String, _ values: [SQLValue] = []) throws(DataError) -> CalendarDay? {
            try database.rows(sql, values).first.flatMap {
                $0[0] == .null ? nil : CalendarDay(number: Int($0[0].integer))
            }
        }
        func gathered(_ gateway: NodeID) throws(DataError) -> CalendarDay? {
            try latest("SELECT day FROM gathered WHERE gateway = ?", [.blob(gateway.bytes)])
        }
        var doubts: [Doubt] = []
        if let day = try latest("SELECT max(day) FROM restored"), day > month.days.upperBound {
            doubts.append(.restored(day))
        }
        if let style, let owner = try forgottenOwner(in: style) {
            doubts.append(.forgotten(owner: owner))
        }
        // The nodes have copies of all vouchers, but only a gateway knows the customers' tokens.
        let isByToken = (month.days.lowerBound.number...month.days.upperBound.number).contains {
            !terms.prices(on: CalendarDay(number: $0)).isEmpty
        }
        let collected =
            isByToken
            ? nil
            : try latest(
                "SELECT max(day) FROM collected WHERE node != ?", [.blob(NodeID.here.bytes)])
        var payers = Set<NodeID>()
        try forEachEntry(from: month, through: month) { _, voucher, _ in
            payers.insert(voucher.payer)
        }
        for entry in terms.gateways where entry.days.overlaps(month.days) {
            // A gateway that was invited and then renewed has two IDs, and exports for both.
            let name = terms.details?.names[entry.member]
            let ids =
                (terms.details?.names ?? [:]).filter { $0.value == name }.map(\.key) + [
                    entry.member
                ]
            let day = (try ids.map(gathered) + [collected]).compactMap(\.self).max()
            if name != nil || payers.contains(entry.member),
                day ?? .first <= min(month.days.upperBound, entry.days.upperBound),
                !doubts.contains(where: { doubt in
                    ids.contains { doubt == .stale(gateway: $0, day) }
                })
            {
                doubts.append(.stale(gateway: entry.member, day))
            }
        }
        return doubts
    }
}

extension NodeID {
    /// Stands for the administrator's own data directory, as a source of records.
    static let here = NodeID(.zero)
}
