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
            .init(.month, .value("MONTH"), "the month to bill, in UTC, such as 2027-01"),
            .init(.output, .value("DIR"), "directory for the CSV files and the statements"),
            .init(.provisional, .flag, "preview a month that is over, without closing it"),
            .init(
                .force, .flag, "close the month even if the books may be incomplete",
                variable: "force-closing"),
            .init(.decimalComma, .flag, "write 1,5 and separate cells by semicolons"),
            .data, .config, .json,
        ],
        notes: [
            "Run bored fleet collect or bored fleet import first. The first statement after a "
                + "month has ended closes it, and later vouchers go into the next month. Until "
                + "then, statements are provisional.",
            "exit codes: 0 written, 1 not, or the month stays open because the books may be "
                + "incomplete.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let month = try settings.billingMonth(), let output = settings.string(.output),
            !output.isEmpty
        else { throw UsageError("bored fleet statement needs --month MONTH and --output DIR.") }
        let today = CalendarDay(unixSeconds: SystemClock.wallSeconds())
        let closes = month.days.upperBound < today && !settings.flag(.provisional)
        let (totals, doubts, held) = try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            let books = try directory.books(of: roster)
            var style = try directory.statementStyle(of: roster)
            style.hasDecimalComma = settings.flag(.decimalComma)
            let doubts =
                closes && !settings.flag(.force)
                ? try books.doubts(aboutClosing: month, style: style) : []
            let totals = try books.writeStatements(
                for: month, closes: closes && doubts.isEmpty, to: output, signer: roster.signer,
                style: style, on: today)
            let held = try books.heldMembers(among: style.convicted)
            return (
                totals, doubts.map { sentence(for: $0, names: style.names) },
                Set(
                    held.map { id in
                        style.names[id] ?? roster.members.first {
                            $0.ids.contains(id) && !$0.name.isEmpty
                        }?.name ?? id.short
                    }
                ).sorted()
            )
        }
        Console.line(settings.wantsJSON ? json(totals, of: month).text : text(totals, of: month))
        if !held.isEmpty { Console.note(heldPayNote(held)) }
        if let moved = totals.movedMonth {
            Console.note("(The final statement for \(moved) is now in \(output)/\(moved).)")
        }
        if !totals.unpaid.isEmpty {
            let tokenCount = totals.unpaid.reduce(0) { $0 + $1.tokenCount }
            Console.note(
                "(\(Figures.units(totals.unpaidMilliunits)) units and \(tokenCount) tokens are "
                    + "left out, and stay in the books. unpaid.csv says why.)")
        }
        if !totals.unmatchedPrices.isEmpty {
            Console.note(
                "(No tokens were billed at the price of "
                    + totals.unmatchedPrices.joined(separator: ", ")
                    + ", and some at that of *. Check the models' names in invoice-lines.csv.)")
        }
        if !totals.unbilled.isEmpty {
            let customers = counted(Set(totals.unbilled.map(\.customer)).count, "customer")
            Console.note(
                "(\(Figures.units(totals.unbilledMilliunits)) units for \(customers) are paid, but "
                    + "their tokens seem to be missing. unbilled.csv has the days. Import a new "
                    + "export of the gateway, or charge for lost tokens with bored fleet adjust.)")
        }
        guard doubts.isEmpty || totals.isEmpty else {
            throw CommandError(
                "\(month) stays open, so don't bill or pay these amounts. "
                    + doubts.prefix(3).joined(separator: " ")
                    + " To close it anyway, pass --force.")
        }
        if totals.isEmpty, !totals.isFinal {
            Console.note(
                "(The books have no work for \(month). Run bored fleet collect or bored fleet "
                    + "import.)")
        } else if !totals.isFinal {
            Console.note("(\(month) is still open, so don't bill or pay these amounts yet.)")
        }
        return 0
    }

    private static func sentence(for doubt: FleetBooks.Doubt, names: [NodeID: String]) -> String {
        switch doubt {
        case .stale(let gateway, let day):
            "The books have " + (day.map { "nothing after \($0)" } ?? "no export")
                + " from gateway "
                + "\(names[gateway] ?? gateway.short): run bored fleet export there, and import "
                + "the file."
        case .restored(let day):
            "The books were restored or started again on \(day): if this month was issued before, "
                + "run bored fleet import with its directory."
        case .forgotten(let owner):
            "The last closed month paid \(owner), who is no member, and no machine has an owner "
                + "now: restore fleet/owners, or run bored fleet set --owner."
        }
    }

    private static func text(_ totals: StatementTotals, of month: BillingMonth) -> String {
        func money(_ micros: Int128) -> String { "\(Figures.money(micros)) \(totals.currency)" }
        let late = Figures.units(totals.lateMilliunits)
        return """
            month     \(month), \(totals.isFinal ? "final" : "provisional")
            units     \(Figures.units(totals.milliunits))\
            \(totals.lateMilliunits > 0 ? ", of which \(late) from earlier months" : "")
            invoiced  \(money(totals.invoiced)) to \(counted(totals.customerCount, "customer"))
            paid out  \(money(totals.paidOut)) to \(counted(totals.memberCount, "member"))\
            \(totals.held > 0 ? "\nheld      " + money(totals.held) : "")
            margin    \(money(totals.margin))
            payable   \(money(totals.payable)) to owners, after balances and rounding
            """
    }

    private static func json(_ totals: StatementTotals, of month: BillingMonth) -> JSONLine {
        var line = JSONLine()
        line.add("month", month.description)
        line.add("final", totals.isFinal)
        line.add("currency", totals.currency)
        line.add("units", raw: Figures.units(totals.milliunits))
        line.add("late_units", raw: Figures.units(totals.lateMilliunits))
        line.add("withheld_units", raw: Figures.units(totals.milliunits(unpaid: { $0 != .future })))
        line.add("unpaid_units", raw: Figures.units(totals.unpaidMilliunits))
        line.add("unbilled_units", raw: Figures.units(totals.unbilledMilliunits))
        line.add("payable", raw: Figures.money(totals.payable))
        line.add("invoiced", raw: Figures.money(totals.invoiced))
        line.add("paid_out", raw: Figures.money(totals.paidOut))
        line.add("held", raw: Figures.money(totals.held))
        line.add("margin", raw: Figures.money(totals.margin))
        line.add("customers", totals.customerCount)
        line.add("members", totals.memberCount)
        return line
    }
}

extension StatementTotals {
    fileprivate func milliunits(unpaid isCounted: (UnpaidWork.Reason) -> Bool) -> Int128 {
        unpaid.reduce(0) { $0 + (isCounted($1.reason) ? $1.milliunits : 0) }
    }

    fileprivate var unpaidMilliunits: Int128 { milliunits { _ in true } }
    fileprivate var unbilledMilliunits: Int128 { unbilled.reduce(0) { $0 + $1.milliunits } }
}

extension Settings {
    /// The value of `--month`.
    func billingMonth() throws(UsageError) -> BillingMonth? {
        guard let typed = string(.month) else { return nil }
        guard let month = BillingMonth(typed) else {
            throw UsageError("--month takes a year and a month, such as 2027-01, not '\(typed)'.")
        }
        return month
    }
}
