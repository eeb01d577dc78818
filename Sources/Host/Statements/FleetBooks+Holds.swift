import Database
import Identity
public import Platform
public import Primitives
import Wire

/// What a statement keeps back of a convicted member's pay. It does so with adjustments, so the
/// member's signed statement says why, and a closed month never changes.
struct PayHold {
    /// The day of the conviction on which the administrator has yet to decide, if there is one.
    var convictedOn: CalendarDay?
    /// The last day whose pay the administrator has declared forfeit.
    var forfeitedThrough: CalendarDay?

    func adjustments(to statement: OwnerStatement) -> [Adjustment] {
        var lost = statement
        lost.lines.removeAll { line in forfeitedThrough.map { line.voucher.tab.day > $0 } ?? true }
        let (forfeited, all) = (lost.amount.micros, statement.amount.micros)
        let parts: [(Adjustment.Purpose, UInt64, String?)] = [
            (.forfeit, UInt64(clamping: forfeited), "forfeited because of a wrong result"),
            (
                .hold, UInt64(clamping: all - forfeited),
                convictedOn.map { "held until the operator decides on a wrong result of \($0)" }
            ),
        ]
        return parts.compactMap { purpose, micros, reason in
            guard micros > 0, let reason else { return nil }
            return Adjustment(
                id: purpose.id(of: statement.member, in: statement.month),
                party: .member(statement.member), micros: -Int64(clamping: micros), reason: reason)
        }
    }
}

extension Adjustment {
    /// Why the books themselves have made an adjustment.
    enum Purpose: String {
        case hold, forfeit, release

        /// The ID follows from the rest, so that restored books recognize the adjustment.
        func id(of member: NodeID, in month: BillingMonth) -> UInt64 {
            Digest.of(member.bytes + Array("\(rawValue) \(month)".utf8), for: .tab).raw.first
        }
    }

    func isHold(in month: BillingMonth) -> Bool {
        if case .member(let member) = party {
            id == Purpose.hold.id(of: member, in: month)
        } else {
            false
        }
    }
}

/// Holds the pay of convicted members until an administrator decides.
extension FleetBooks {
    private struct Decision {
        var seconds: UInt64 = 0
        var forfeitedThrough: CalendarDay?
        /// The last closed month whose held pay it has settled.
        var settled: BillingMonth?
    }

    private func decisions() throws(DataError) -> [NodeID: Decision] {
        var all: [NodeID: Decision] = [:]
        for row in try database.rows("SELECT member, seconds, forfeited, settled FROM decisions") {
            guard row[0].blob.count == 32 else { throw damaged }
            all[NodeID(Bytes32(row[0].blob))] = Decision(
                seconds: row[1].count,
                forfeitedThrough: row[2] == .null ? nil : CalendarDay(number: Int(row[2].integer)),
                settled: row[3] == .null ? nil : BillingMonth(column: row[3]))
        }
        return all
    }

    /// - Parameter convicted: The Unix time of each member's latest conviction.
    func holds(of convicted: [NodeID: UInt64]) throws(DataError) -> [NodeID: PayHold] {
        let decisions = try decisions()
        var holds = decisions.mapValues { PayHold(forfeitedThrough: $0.forfeitedThrough) }
        for (member, seconds) in convicted where seconds > decisions[member]?.seconds ?? 0 {
            holds[member, default: PayHold()].convictedOn = CalendarDay(unixSeconds: seconds)
        }
        return holds
    }

    /// What closed months have held of each member's pay, and nobody has decided on.
    private func heldAmounts() throws(DataError) -> [(
        member: NodeID, month: BillingMonth, micros: Int64
    )] {
        let decisions = try decisions()
        var held: [(member: NodeID, month: BillingMonth, micros: Int64)] = []
        for month in try closedMonths() {
            for adjustment in try adjustments(in: month) where adjustment.isHold(in: month) {
                guard case .member(let member) = adjustment.party,
                    decisions[member]?.settled.map({ $0 < month }) ?? true,
                    try !hasAdjustment(Adjustment.Purpose.release.id(of: member, in: month))
                else { continue }
                held.append((member, month, -adjustment.micros))
            }
        }
        return held
    }

    private func hasAdjustment(_ id: UInt64) throws(DataError) -> Bool {
        try !database.rows(
            "SELECT 1 FROM adjustments WHERE id = ?", [.integer(Int64(bitPattern: id))]
        ).isEmpty
    }

    /// The members whose pay waits for a decision.
    public func heldMembers(among convicted: [NodeID: UInt64]) throws(DataError) -> Set<NodeID> {
        Set(try holds(of: convicted).filter { $1.convictedOn != nil }.keys)
            .union(try heldAmounts().map(\.member))
    }

    /// Ends the hold on a member's pay, and returns what closed months have held of it. The next
    /// statement pays that and the rest, or else none of the member's work up to today.
    public func decide(on member: NodeID, releases: Bool, at seconds: UInt64) throws(DataError)
        -> Int64
    {
        try database.transaction { () throws(DataError) in
            let held = try heldAmounts().filter { $0.member == member }
            for (_, month, micros) in held where releases {
                try add(
                    Adjustment(
                        id: Adjustment.Purpose.release.id(of: member, in: month),
                        party: .member(member), micros: micros,
                        reason: "held in \(month), and now released"))
            }
            let day =
                releases
                ? try decisions()[member]?.forfeitedThrough : CalendarDay(unixSeconds: seconds)
            try database.run(
                "INSERT OR REPLACE INTO decisions VALUES (?, ?, ?, ?)",
                [
                    .blob(member.bytes), SQLValue(seconds),
                    day.map { SQLValue($0.number) } ?? .null,
                    try closedMonths().first?.column ?? .null,
                ])
            return held.reduce(0) { $0 + $1.micros }
        }
    }
}
