import Database
import Identity
public import Platform
public import Primitives
public import Trust
public import Wire

/// What became of the vouchers and customer names that were offered to a fleet's administrator.
public struct ImportCounts: Hashable, Sendable {
    /// The number of imported vouchers that opened a tab or raised its total.
    public var added = 0
    /// The number of imported vouchers for whose tab an equal or higher one was already known.
    public var known = 0
    /// The number of vouchers and names that the fleet's terms don't cover. Such vouchers are kept,
    /// and listed as unpaid.
    public var ignored = 0
    /// The number of vouchers and names that were rejected because their signature is invalid.
    public var forged = 0
    /// The number of customer names that an import accepted.
    public var customers = 0
    /// The number of totals of customers' usage that were new or higher.
    public var usage = 0
    /// The number of months that were closed from their issued statements.
    public var months = 0
    /// The convictions that gateways have reported, which the caller keeps.
    public var convictions: [Conviction] = []

    public init() {}

    public static func += (sum: inout ImportCounts, other: ImportCounts) {
        sum.added += other.added
        sum.known += other.known
        sum.ignored += other.ignored
        sum.forged += other.forged
        sum.customers += other.customers
        sum.usage += other.usage
        sum.months += other.months
        sum.convictions += other.convictions
    }
}

/// Verifies vouchers and adds them to a fleet's books. Only the highest voucher of a tab counts, so
/// the result depends neither on their order nor on repetitions.
extension FleetBooks {
    /// Imports files from `bored fleet export`, and directories with final statements. The valid
    /// records of a faulty file are kept too.
    ///
    /// - Returns: The totals, and a sentence for each file that is not entirely valid.
    public func importFiles(_ paths: [String], on today: CalendarDay) throws(DataError) -> (
        counts: ImportCounts, problems: [String]
    ) {
        var problems: [String] = []
        var counts = try importStatements(in: paths.filter(Files.isDirectory), problems: &problems)
        counts += try merge { merger throws(DataError) in
            for path in paths where !Files.isDirectory(path) {
                let before = merger.counts.forged
                if let problem = try merger.addFile(path, on: today) {
                    problems.append(problem.description)
                }
                guard case let count = merger.counts.forged - before, count > 0 else { continue }
                problems.append(
                    "\(path) has records with an invalid signature, which were left out: \(count). "
                        + "Copy or export it again.")
            }
        }
        return (counts, problems)
    }

    /// Adds a page of vouchers that was collected from a node, and records that no voucher before
    /// `day` remains to be fetched from it.
    public func add(_ vouchers: [Voucher], from node: NodeID, before day: CalendarDay)
        throws(DataError) -> ImportCounts
    {
        try merge { merger throws(DataError) in
            for voucher in vouchers { try merger.add(voucher, from: .node) }
            try noteCollected(from: node, before: day)
        }
    }

    /// Adds the vouchers, customers and usage in one of the administrator's own data directories.
    ///
    /// - Parameter isComplete: Whether to read the days that an earlier call has read, too.
    public func addOwn(in folder: String, seconds: UInt64, isComplete: Bool) throws(DataError)
        -> ImportCounts
    {
        let (own, today) = (NodeID.here, CalendarDay(unixSeconds: seconds))
        let first = isComplete ? .first : try firstUncollectedDay(of: own, today: today)
        var pages = try LedgerPages(in: folder, days: first ... .last)
        let records = try GatewayRecords(in: folder, days: first ... .last)
        return try merge { merger throws(DataError) in
            var payers = Set<NodeID>()
            while let page = try pages.next() {
                for voucher in page {
                    try merger.add(voucher, from: records.names.isEmpty ? .node : .gateway)
                }
                payers.formUnion(page.map(\.payer))
            }
            for (id, name) in records.names { try merger.keep(name, of: id, seconds: seconds) }
            for row in records.usage { try merger.add(row, from: own) }
            if !records.names.isEmpty {
                try noteGathered(from: payers, before: today, isHere: true)
            }
            try noteCollected(from: own, before: today)
        }
    }

    private func merge(_ body: (inout BooksMerger) throws(DataError) -> Void) throws(DataError)
        -> ImportCounts
    {
        try database.transaction { () throws(DataError) in
            var merger = try BooksMerger(into: self)
            try body(&merger)
            return merger.counts
        }
    }
}
