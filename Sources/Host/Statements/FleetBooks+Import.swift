import Database
import Identity
public import Platform
public import Primitives
public import Wire

/// What became of the vouchers and customer names that were offered to a fleet's administrator.
public struct ImportCounts: Hashable, Sendable {
    /// The number of imported vouchers that opened a tab or raised its total.
    public var added = 0
    /// The number of imported vouchers for whose tab an equal or higher one was already known.
    public var known = 0
    /// The number of ignored vouchers and names, whose signer is not a gateway of the fleet.
    public var ignored = 0
    /// The number of vouchers and names that were rejected because their signature is invalid.
    public var forged = 0
    /// The number of customer names that an import accepted.
    public var customers = 0

    public init() {}

    public static func += (sum: inout ImportCounts, other: ImportCounts) {
        sum.added += other.added
        sum.known += other.known
        sum.ignored += other.ignored
        sum.forged += other.forged
        sum.customers += other.customers
    }
}

/// Verifies vouchers and adds them to a fleet's books. Only the highest voucher of a tab counts, so
/// the result depends neither on their order nor on repetitions.
extension FleetBooks {
    /// Imports files from `bored fleet export`. The valid records of a faulty file are kept too.
    ///
    /// - Returns: The totals, and a sentence for each file that is not entirely valid.
    public func importFiles(_ paths: [String]) throws(DataError) -> (
        counts: ImportCounts, problems: [String]
    ) {
        var problems: [String] = []
        let counts = try merge { merger throws(DataError) in
            for path in paths {
                let before = merger.counts.forged
                if let problem = try merger.addFile(path) { problems.append(problem.description) }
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
            for voucher in vouchers { try merger.add(voucher) }
            try noteCollected(from: node, before: day)
        }
    }

    /// Adds the vouchers and customer names in one of the administrator's own data directories.
    ///
    /// - Parameter isComplete: Whether to read the days that an earlier call has read, too.
    public func addOwn(in folder: String, seconds: UInt64, isComplete: Bool) throws(DataError)
        -> ImportCounts
    {
        let (own, today) = (NodeID(.zero), CalendarDay(unixSeconds: seconds))
        let first = isComplete ? .first : try firstUncollectedDay(of: own, today: today)
        var pages = try LedgerPages(in: folder, days: first ... .last)
        return try merge { merger throws(DataError) in
            while let page = try pages.next() {
                for voucher in page { try merger.add(voucher) }
            }
            for (id, name) in try CustomerName.all(in: folder) {
                try merger.keep(name, of: id, seconds: seconds)
            }
            try noteCollected(from: own, before: today)
        }
    }

    private func merge(_ body: (inout VoucherMerger) throws(DataError) -> Void) throws(DataError)
        -> ImportCounts
    {
        try database.transaction { () throws(DataError) in
            var merger = try VoucherMerger(into: self)
            try body(&merger)
            return merger.counts
        }
    }
}

/// Adds vouchers and customer names to a fleet's books within one transaction, and counts them.
private struct VoucherMerger {
    private(set) var counts = ImportCounts()
    private let books: FleetBooks
    private let swarm: SwarmKey
    private let closed: [BillingMonth]
    private let firstOpen: BillingMonth

    init(into books: FleetBooks) throws(DataError) {
        self.books = books
        swarm = SwarmKey(name: books.fleet.swarmName)
        closed = try books.closedMonths()
        firstOpen = closed.first?.next ?? BillingMonth(containing: .first)
    }

    /// Adds the records of an export file. Returns what is wrong with the file, if anything, and
    /// throws only if the fleet's books cannot be written.
    mutating func addFile(_ path: String) throws(DataError) -> DataError? {
        var isAdding = false
        do throws(DataError) {
            var reader = try ExportReader(path)
            try reader.readHeader(of: books.fleet)
            while let record = try reader.next() {
                isAdding = true
                switch record {
                case .voucher(let voucher): try add(voucher)
                case .customer(let name): try add(name)
                }
                isAdding = false
            }
            return nil
        } catch {
            guard isAdding else { return error }
            throw error
        }
    }

    mutating func add(_ voucher: Voucher) throws(DataError) {
        guard books.terms.rate(of: voucher.payer, on: voucher.tab.day) != nil else {
            return counts.ignored += 1
        }
        let own = BillingMonth(containing: voucher.tab.day)
        let (month, key) = (max(own, firstOpen), voucher.entryKey)
        var stored: [SQLValue]?
        for candidate in [month] + closed.prefix(while: { $0 >= own }) where stored == nil {
            stored = try books.database.rows(
                """
                SELECT milliunits, voucher FROM entries
                    WHERE month = ? AND payee = ? AND day = ? AND tab = ?
                """, [candidate.column] + key
            ).first
        }
        guard stored?[1].blob == voucher.encoded || voucher.isSigned(in: swarm) else {
            return counts.forged += 1
        }
        let highest = stored?[0].count ?? 0
        guard voucher.milliunits > highest else { return counts.known += 1 }
        // An entry of the open month keeps its `earlier`. A new one starts where the tab stood.
        try books.database.run(
            """
            INSERT INTO entries VALUES (?, ?, ?, ?, ?, ?, ?)
                ON CONFLICT DO UPDATE SET milliunits = ?6, voucher = ?7
            """,
            [month.column] + key
                + [SQLValue(highest), SQLValue(voucher.milliunits), .blob(voucher.encoded)])
        counts.added += 1
    }

    private mutating func add(_ signed: CustomerName) throws(DataError) {
        guard books.terms.gateways.contains(where: { $0.member == signed.gateway }) else {
            return counts.ignored += 1
        }
        guard signed.isSigned(in: books.fleet) else { return counts.forged += 1 }
        try keep(signed.name, of: signed.customer, seconds: signed.seconds)
    }

    mutating func keep(_ name: String, of customer: CustomerID, seconds: UInt64) throws(DataError) {
        try books.database.run(
            """
            INSERT INTO customers VALUES (?, ?, ?) ON CONFLICT DO UPDATE
                SET seconds = ?2, name = ?3 WHERE (seconds, name) < (?2, ?3)
            """, [customer.column, SQLValue(seconds), .text(name)])
        counts.customers += 1
    }
}

extension Voucher {
    /// The payee, day and tab ID that identify a voucher's entry within one month of the books.
    var entryKey: [SQLValue] {
        [.blob(tab.payee.bytes), SQLValue(tab.day.number), .blob(tabID.bytes)]
    }
}
