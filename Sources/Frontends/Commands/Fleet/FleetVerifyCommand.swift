import Identity
import JSON
import Membership
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Statements
import Store
import Wire

/// `bored fleet verify`: checks a fleet's statement against the owner's own ledger.
enum FleetVerifyCommand: Command {
    static let specification = CommandSpecification(
        "fleet verify", "check a statement against this member's ledger", operands: "FILE",
        operandCount: 1...1, options: FleetLedger.options,
        notes: [
            "Vouchers that only the statement has are added to the ledger.",
            "exit codes: 0 it pays all that the ledger proves, 1 it pays less or is not valid.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (ledger, path) = (try FleetLedger(settings), settings.operands[0])
        let (fleet, member) = (ledger.membership.fleet, ledger.membership.member.id)
        let statement = try OwnerStatement(at: path, of: fleet)
        let check = try ledger.directory.change { directory in
            let terms = DataDirectory.policies(of: fleet, in: directory.path).terms
            let check = try StatementCheck(
                statement, ledgerIn: directory.path, terms: terms,
                on: CalendarDay(unixSeconds: SystemClock.wallSeconds()))
            // A renewal can have changed the member's ID since the statement's month.
            guard statement.member == member || check.isPayeeInLedger else {
                throw CommandError(
                    "\(path) is for member \(statement.member.short), but this is member "
                        + "\(member.short). Ask the operator for your own statement.")
            }
            if terms == nil {
                Console.note(
                    "(This computer has not received the fleet's rates, so they are not checked.)")
            }
            try check.restore(toLedgerIn: directory.path, of: fleet)
            return check
        }
        Console.line(settings.wantsJSON ? json(statement, check).text : text(statement, check))
        guard check.isShort else { return 0 }
        let remedy =
            check.days.values.contains { $0.missing > 0 }
            ? "Send the operator a file from bored fleet export, and the next statement will "
                + "include the rest."
            : "Its rates are lower than those of the fleet's policy. Ask the operator why."
        throw CommandError(
            "The statement pays \(statement.amount) \(statement.currency), but the ledger proves "
                + "\(check.owed). \(remedy)")
    }

    private static func text(_ statement: OwnerStatement, _ check: StatementCheck) -> String {
        func row(_ first: String, _ cells: [String]) -> String {
            first + cells.map { String(repeating: " ", count: max(2, 16 - $0.count)) + $0 }.joined()
        }
        var lines = [
            "\(statement.isFinal ? "Final" : "Provisional") statement for member "
                + "\(statement.member.short), \(statement.month), signed for the fleet.",
            row("day       ", ["units paid", "missing", "restored"]),
        ]
        for (day, work) in check.days.sorted(by: { $0.key < $1.key }) {
            let cells = [work.paid, work.missing, work.restored].map(Figures.units)
            lines.append(row(day.description, cells))
        }
        lines.append(
            "It pays \(statement.amount) \(statement.currency) for "
                + "\(Figures.units(statement.milliunits)) units"
                + (check.isShort || !check.unpaid.isEmpty
                    ? "." : ", which covers all work in the ledger."))
        for work in check.unpaid {
            lines.append(
                "Unpaid: \(Figures.units(work.milliunits)) units of \(work.days.lowerBound) to "
                    + "\(work.days.upperBound), \(work.reason.text).")
        }
        for adjustment in statement.adjustments {
            lines.append(
                "Adjustment: \(Figures.money(Int128(adjustment.micros))) \(statement.currency), "
                    + "\(adjustment.reason)"
            )
        }
        return lines.joined(separator: "\n")
    }

    private static func json(_ statement: OwnerStatement, _ check: StatementCheck) -> JSONLine {
        let days = check.days.sorted { $0.key < $1.key }
        var line = JSONLine()
        line.add("member", statement.member.description)
        line.add("month", statement.month.description)
        line.add("final", statement.isFinal)
        line.add("currency", statement.currency)
        line.add("units", raw: Figures.units(statement.milliunits))
        line.add("amount", raw: statement.amount.description)
        line.add("owed", raw: check.owed.description)
        line.add("missing_units", raw: Figures.units(days.reduce(0) { $0 + $1.value.missing }))
        line.add("restored_units", raw: Figures.units(days.reduce(0) { $0 + $1.value.restored }))
        line.add("unpaid_units", raw: Figures.units(check.unpaid.reduce(0) { $0 + $1.milliunits }))
        line.add("adjusted_amount", raw: Figures.money(statement.totalMicros))
        line.add("ok", !check.isShort)
        line.add(
            "days",
            days.map { day, work -> JSONLine in
                var object = JSONLine()
                object.add("day", day.description)
                object.add("units", raw: Figures.units(work.paid))
                object.add("missing_units", raw: Figures.units(work.missing))
                object.add("restored_units", raw: Figures.units(work.restored))
                return object
            })
        return line
    }
}
