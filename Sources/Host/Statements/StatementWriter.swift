import Identity
import Platform
public import Primitives
import Wire

/// The sums of one month's invoices and payouts. Money is in millionths of the currency.
public struct StatementTotals: Hashable, Sendable {
    /// Whether a month is closed, so that its invoices and payouts can no longer change.
    public var isFinal: Bool
    public var currency: String
    /// The work that a month's statement bills and pays, in thousandths of a unit.
    public var milliunits: Int128 = 0
    /// The part of a statement's work that was done in earlier months, in thousandths of a unit.
    public var lateMilliunits: Int128 = 0
    /// What a statement leaves out.
    public var unpaid: [UnpaidWork] = []
    /// What a statement pays for, but seems not to bill.
    public var unbilled: [UnbilledWork] = []
    /// What is to be transferred to owners, in whole coins.
    public var payable: Int128 = 0
    public var invoiced: Int128 = 0
    public var paidOut: Int128 = 0
    /// What is not paid out until an administrator decides on convictions.
    public var held: Int128 = 0
    public var customerCount = 0
    public var memberCount = 0
    var adjustsOwners = false
    /// The month whose final statement was in the output directory, and is now in a subdirectory.
    public var movedMonth: BillingMonth?
    /// The names of the prices that no tokens have used, if some were billed at that of `*`.
    public var unmatchedPrices: [String] = []

    /// What a fleet's operator keeps of a month's invoices, including all rounding differences.
    public var margin: Int128 { invoiced - paidOut - held }

    /// Whether a statement neither bills nor pays anybody.
    public var isEmpty: Bool { customerCount == 0 && memberCount == 0 && !adjustsOwners }
}

/// The names that a statement gives a fleet's members, and how it writes numbers.
public struct StatementStyle: Sendable {
    public var names: [NodeID: String]
    public var owners: Ownership
    public var hasDecimalComma = false
    /// The Unix time of each convicted member's latest conviction.
    public var convicted: [NodeID: UInt64] = [:]

    public init(names: [NodeID: String] = [:], owners: Ownership = Ownership()) {
        (self.names, self.owners) = (names, owners)
    }

    /// A member without an owner stands for itself.
    func owner(of member: NodeID, on day: CalendarDay) -> String {
        owners.owner(of: member, on: day) ?? names[member].flatMap { $0.isEmpty ? nil : $0 }
            ?? member.description
    }
}

/// Turns a month's vouchers, in order of payee, into invoices, payouts and signed statements. It
/// holds the vouchers of only one member at a time.
struct StatementWriter {
    private(set) var totals: StatementTotals
    var audit = BillingAudit()
    var holds: [NodeID: PayHold] = [:]
    private let folder: StatementFolder
    private let signer: any FleetSigner
    private let fleet: Fleet
    private let style: StatementStyle
    private var record: MonthRecord
    private var tables: StatementTables
    private var lines: [OwnerStatement.Line] = []
    private var usedPrices: Set<String> = []
    private var invoices = Invoices()
    /// The adjustments of the members whose statements are still to be written.
    private var adjustments: [NodeID: [Adjustment]] = [:]
    private var payouts = OwnerPayouts()
    private var unpaid: [[UInt8]: UnpaidWork] = [:]

    /// - Parameter record: The month's terms and adjustments, and for a closed month what else was
    ///   decided then.
    init(
        to folder: StatementFolder, record: MonthRecord, isFinal: Bool, signer: any FleetSigner,
        fleet: Fleet,
        style: StatementStyle
    ) {
        (self.folder, self.record, self.style) = (folder, record, style)
        (self.signer, self.fleet) = (signer, fleet)
        totals = StatementTotals(isFinal: isFinal, currency: record.terms.currency)
        tables = StatementTables(
            month: record.month, currency: totals.currency, hasDecimalComma: style.hasDecimalComma)
        for work in record.unpaid { leaveOut(work) }
        for adjustment in record.adjustments {
            switch adjustment.party {
            case .customer(let customer): invoices.add(adjustment, to: customer)
            case .member(let member): adjustments[member, default: []].append(adjustment)
            case .owner:
                totals.paidOut += Int128(adjustment.micros)
                totals.adjustsOwners = true
            }
        }
    }

    /// Credits the growth of one tab to its payee, and debits it to its customer unless that one
    /// pays for tokens.
    ///
    /// - Parameter earlier: The part of the voucher's total that earlier statements have paid.
    mutating func add(
        _ voucher: Voucher, earlier: UInt64, at rate: PaymentTerms.Rate, isByToken: Bool
    )
        throws(DataError)
    {
        if let member = lines.last?.voucher.tab.payee, member != voucher.tab.payee {
            try finish(member)
        }
        let (line, customer) = (
            OwnerStatement.Line(voucher, earlier: earlier, payout: rate.payout),
            voucher.tab.customer
        )
        lines.append(line)
        invoices.add(
            milliunits: line.milliunits, at: isByToken && customer != .owner ? nil : rate.price,
            to: customer)
        totals.milliunits += Int128(line.milliunits)
        if voucher.tab.day < record.month.days.lowerBound {
            totals.lateMilliunits += Int128(line.milliunits)
        }
    }

    /// - Parameter price: Nil if the customer pays for units on that day.
    mutating func add(_ entry: UsageEntry, at price: PaymentDetails.Price?) {
        invoices.add(entry, at: price, in: record.month)
        record.usage.append(entry)
        if let price { usedPrices.insert(price.model) }
    }

    mutating func leaveOut(_ voucher: Voucher, earlier: UInt64, because reason: UnpaidWork.Reason) {
        guard !style.isOwnUse(voucher) else { return }
        leaveOut(UnpaidWork(voucher, earlier: earlier, because: reason))
    }

    mutating func leaveOut(_ work: UnpaidWork) {
        unpaid[work.key] = unpaid[work.key].map { $0 + work } ?? work
    }

    /// Writes the remaining files, and returns the month's record.
    ///
    /// - Parameters:
    ///   - previous: The payouts of the month before, with their balances.
    ///   - staysOpenIfEmpty: Whether an empty statement is provisional in any case.
    mutating func finish(
        customerNames: [CustomerID: String], after previous: [OwnerPayout], staysOpenIfEmpty: Bool
    )
        throws(DataError) -> MonthRecord
    {
        if let member = lines.last?.voucher.tab.payee { try finish(member) }
        for member in adjustments.keys.sorted() { try finish(member) }
        for id in invoices.customers {
            let lines = try invoices.lines(of: id)
            tables.addInvoice(
                lines, to: id, name: id == .owner ? "Own use" : customerNames[id] ?? id.description)
            totals.invoiced += lines.reduce(0) { $0 + $1.micros }
            totals.customerCount += 1
        }
        totals.unbilled = audit.findings(in: record.month)
        for work in totals.unbilled {
            tables.add(work, customerName: customerNames[work.customer] ?? "")
        }
        let owners =
            record.owners
            ?? payouts.all(after: previous, in: record, style: style)
        let byOwner = Dictionary(grouping: record.adjustments, by: \.owner)
        for owner in owners { tables.add(owner, adjustments: byOwner[owner.name] ?? []) }
        if usedPrices.contains(PaymentDetails.Price.anyModel) {
            totals.unmatchedPrices = record.terms.prices(on: record.month.days.upperBound)
                .map(\.model).filter { !usedPrices.contains($0) }
        }
        totals.payable = owners.reduce(0) { $0 + $1.payable }
        totals.unpaid = unpaid.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
        for work in totals.unpaid { tables.add(work, gatewayName: style.names[work.gateway] ?? "") }
        if staysOpenIfEmpty, totals.isEmpty { totals.isFinal = false }
        for file in StatementTables.File.allCases {
            try folder.add(tables.lines(of: file, isFinal: totals.isFinal), as: file.name)
        }
        (record.owners, record.unpaid, record.statementCount) = (
            owners, totals.unpaid, totals.memberCount
        )
        if totals.isFinal { try folder.add(record: record.signed(by: signer, of: fleet)) }
        return record
    }

    private mutating func finish(_ member: NodeID) throws(DataError) {
        var statement = OwnerStatement(
            member: member, month: record.month, isFinal: totals.isFinal, currency: totals.currency,
            lines: exchange(&lines, with: []))
        statement.adjustments = adjustments.removeValue(forKey: member) ?? []
        guard statement.amount.micros < .max else { throw .amountTooLarge }
        if let kept = holds[member]?.adjustments(to: statement), !kept.isEmpty {
            // In the order in which the books will return them.
            let order = { (one: Adjustment, other: Adjustment) in
                Int64(bitPattern: one.id) < Int64(bitPattern: other.id)
            }
            statement.adjustments = (statement.adjustments + kept).sorted(by: order)
            record.adjustments = (record.adjustments + kept).sorted(by: order)
        }
        for hold in statement.adjustments where hold.isHold(in: record.month) {
            totals.held -= Int128(hold.micros)
        }
        try folder.add(statement.signed(by: signer, of: fleet), for: member)
        tables.add(statement, name: style.names[member] ?? "")
        payouts.add(statement, style: style)
        totals.paidOut += statement.totalMicros
        totals.memberCount += 1
    }
}
