import FleetAdministration
import JSON
import Platform
import Primitives
import Statements
import Store

/// `bored fleet statement`: writes a month's invoices, payouts and signed statements.
enum FleetStatementCommand: Command {
    static let specification = CommandSpecification(
        "fleet statement", "write a month's invoices, payouts and statements",
        options: [
            .init("month", .value("MONTH"), "the month to bill, in UTC, such as 2027-01"),
            .init("output", .value("DIR"), "directory for the CSV files and the statements"),
            .init("provisional", .flag, "preview a month that is over, without closing it"),
            .data, .config, .json,
        ],
        notes: [
            "Run bored fleet collect or bored fleet import first. The first statement after a "
                + "month has ended closes it, and later vouchers go into the next month. Until "
                + "then, statements are provisional.",
            "example: bored fleet statement --month 2027-01 --output january",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let typed = settings.string("month"), let output = settings.string("output"),
            !output.isEmpty
        else { throw UsageError("bored fleet statement needs --month MONTH and --output DIR.") }
        guard let month = BillingMonth(typed) else {
            throw UsageError("--month takes a year and a month, such as 2027-01, not '\(typed)'.")
        }
        let isOver = month.days.upperBound < CalendarDay(unixSeconds: SystemClock.wallSeconds())
        let totals = try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            return try directory.books(of: roster).writeStatements(
                for: month, closes: isOver && !settings.flag("provisional"), to: output,
                signer: roster.signer,
                memberNames: Dictionary(roster.members.map { ($0.id, $0.name) }) { $1 })
        }
        Console.line(settings.wantsJSON ? json(totals, of: month).text : text(totals, of: month))
        if totals.withheldMilliunits > 0 {
            Console.note(
                "(\(Figures.units(totals.withheldMilliunits)) units are withheld, because the "
                    + "policy no longer pays for their gateway on that day.)")
        }
        if totals.memberCount == 0, !totals.isFinal {
            Console.note(
                "(The books have no work for \(month). Run bored fleet collect or bored fleet "
                    + "import.)")
        } else if !totals.isFinal {
            Console.note("(\(month) is still open, so don't bill or pay these amounts yet.)")
        }
        return 0
    }

    private static func text(_ totals: StatementTotals, of month: BillingMonth) -> String {
        func money(_ micros: Int128) -> String { "\(Figures.money(micros)) \(totals.currency)" }
        let late = Figures.units(totals.lateMilliunits)
        return """
            month     \(month), \(totals.isFinal ? "final" : "provisional")
            units     \(Figures.units(totals.milliunits))\
            \(totals.lateMilliunits > 0 ? ", of which \(late) from earlier months" : "")
            invoiced  \(money(totals.invoiced)) to \(counted(totals.customerCount, "customer"))
            paid out  \(money(totals.paidOut)) to \(counted(totals.memberCount, "member"))
            margin    \(money(totals.margin))
            """
    }

    private static func json(_ totals: StatementTotals, of month: BillingMonth) -> JSONLine {
        var line = JSONLine()
        line.add("month", month.description)
        line.add("final", totals.isFinal)
        line.add("currency", totals.currency)
        line.add("units", raw: Figures.units(totals.milliunits))
        line.add("late_units", raw: Figures.units(totals.lateMilliunits))
        line.add("withheld_units", raw: Figures.units(totals.withheldMilliunits))
        line.add("invoiced", raw: Figures.money(totals.invoiced))
        line.add("paid_out", raw: Figures.money(totals.paidOut))
        line.add("margin", raw: Figures.money(totals.margin))
        line.add("customers", totals.customerCount)
        line.add("members", totals.memberCount)
        return line
    }
}
