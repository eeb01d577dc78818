import FleetAdministration
import JSON
import Ledger
import Membership
import Platform
import Primitives
import Runtime
import Store

/// `bored earnings`: shows the local node's work, energy cost and pay by day.
enum EarningsCommand: Command {
    static let specification = CommandSpecification(
        "earnings", "show this computer's work, energy cost and pay by day",
        options: [
            .init(.since, .value("DAY"), "first day to show, such as 2027-01-31"),
            .init(.month, .value("MONTH"), "show only this month, such as 2027-01"),
            .watts, .price, .data, .config, .json,
            .init(.csv, .flag, "print one row of comma-separated values per day"),
        ],
        notes: [
            "Days are in UTC. One unit is a billion multiply-adds. Without --data, the command",
            "reads the installed service's ledger if there is one, unless your own node is",
            "running. --watts and --price default to the node's.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard !settings.typedNames.isSuperset(of: [.json, .csv]) else {
            throw UsageError("--json and --csv cannot be combined.")
        }
        let given = Electricity(watts: try settings.watts(), price: try settings.price())
        let report = try EarningsReport(
            in: try directory(settings), on: try days(settings), electricity: given)
        if settings.flag(.csv), !settings.typedNames.contains(.json) {
            Console.out(report.csv)
        } else if settings.wantsJSON {
            Console.line(report.json.text)
        } else {
            for line in columns(report.table) { Console.line(line) }
            if report.curatedTotal != nil { Console.line("\nOf that, for a curated swarm:") }
            for line in columns(report.curatedTable) { Console.line(line) }
            if !report.days.isEmpty { Console.line("") }
            for sentence in report.notes { Console.sentence(sentence) }
        }
        if let problem = report.problem { Console.note("(accounting has stopped: \(problem))") }
        return 0
    }

    /// The data directory whose ledger `bored earnings` reads.
    private static func directory(_ settings: Settings) throws -> String {
        if let path = settings.mesh.data {
            return path.hasSuffix("-#") ? try settings.dataDirectory().path : path
        }
        let own = DataDirectory.defaultPath(environment: environmentValue)
        // A user's own ledger may hold nothing but the vouchers of that user's prompts.
        if Installation.isPresent, ControlClient(path: own).askPresence() == nil {
            return Installation.path
        }
        return try settings.dataDirectory().path
    }

    private static func days(_ settings: Settings) throws(UsageError) -> ClosedRange<CalendarDay> {
        func day(_ text: Substring) -> CalendarDay? {
            UTCTime.seconds(ofDate: text).map { CalendarDay(unixSeconds: $0) }
        }
        var days = CalendarDay.first...CalendarDay.last
        if let text = settings.string(.month) {
            guard let first = day((text.trimmingSpaces + "-01")[...]) else {
                throw UsageError("--month takes a month such as 2027-01, not '\(text)'.")
            }
            days = first.month
        }
        guard let text = settings.string(.since) else { return days }
        guard let since = day(text.trimmingSpaces[...]) else {
            throw UsageError("--since takes a date such as 2027-01-31, not '\(text)'.")
        }
        guard since <= days.upperBound else {
            throw UsageError("--since is after the end of --month. Omit one of them.")
        }
        return max(since, days.lowerBound)...days.upperBound
    }
}
