import Identity
import Platform
import Primitives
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
    /// The work that a statement leaves out because the fleet's policy no longer lists its payer
    /// as a gateway, in thousandths of a unit.
    public var withheldMilliunits: Int128 = 0
    public var invoiced: Int128 = 0
    public var paidOut: Int128 = 0
    public var customerCount = 0
    public var memberCount = 0

    /// What a fleet's operator keeps of a month's invoices, including all rounding differences.
    public var margin: Int128 { invoiced - paidOut }
}

/// Turns a month's vouchers, in order of payee, into invoices, payouts and signed statements. It
/// holds the vouchers of only one member at a time.
struct StatementWriter {
    private(set) var totals: StatementTotals
    private let folder: StatementFolder
    private let month: BillingMonth
    private let signer: any FleetSigner
    private let fleet: Fleet
    private let memberNames: [NodeID: String]
    private var lines: [OwnerStatement.Line] = []
    private var invoices: [CustomerID: (milliunits: Int128, amount: Money)] = [:]
    private var payouts = ["month,member,name,units,amount,currency,status,statement"]

    init(
        to folder: StatementFolder, month: BillingMonth, isFinal: Bool, currency: String,
        signer: any FleetSigner, fleet: Fleet, memberNames: [NodeID: String]
    ) {
        (self.folder, self.month, self.memberNames) = (folder, month, memberNames)
        (self.signer, self.fleet) = (signer, fleet)
        totals = StatementTotals(isFinal: isFinal, currency: currency)
    }

    /// Credits the growth of one tab to its payee, and debits it to its customer.
    ///
    /// - Parameter earlier: The part of the voucher's total that earlier statements have paid.
    mutating func add(_ voucher: Voucher, earlier: UInt64, at rate: PaymentTerms.Rate)
        throws(DataError)
    {
        if lines.last?.voucher.tab.payee != voucher.tab.payee { try finishMember() }
        let line = OwnerStatement.Line(voucher, earlier: earlier, payout: rate.payout)
        lines.append(line)
        var invoice = invoices[voucher.tab.customer] ?? (0, Money())
        invoice.milliunits += Int128(line.milliunits)
        invoice.amount += Money(milliunits: line.milliunits, rate: rate.price)
        invoices[voucher.tab.customer] = invoice
        totals.milliunits += Int128(line.milliunits)
        if voucher.tab.day < month.days.lowerBound {
            totals.lateMilliunits += Int128(line.milliunits)
        }
    }

    /// Writes the last member's statement, and the CSV files of invoices and payouts.
    mutating func finish(customerNames: [CustomerID: String]) throws(DataError) {
        try finishMember()
        var rows = ["month,customer,name,units,amount,currency,status"]
        for (id, invoice) in invoices.sorted(by: { $0.key < $1.key }) {
            let name = id == .owner ? "Own use" : customerNames[id] ?? id.description
            let micros = try rounded(invoice.amount)
            rows.append(row(id.description, name, invoice.milliunits, micros))
            totals.invoiced += micros
        }
        totals.customerCount = invoices.count
        try folder.add(rows, as: StatementFolder.invoices)
        try folder.add(payouts, as: StatementFolder.payouts)
    }

    private mutating func finishMember() throws(DataError) {
        guard let member = lines.first?.voucher.tab.payee else { return }
        let statement = OwnerStatement(
            member: member, month: month, isFinal: totals.isFinal, currency: totals.currency,
            lines: lines)
        lines = []
        let micros = try rounded(statement.amount)
        try folder.add(statement.signed(by: signer, of: fleet), for: member)
        payouts.append(
            row(member.description, memberNames[member] ?? "", statement.milliunits, micros) + ","
                + StatementFolder.file(of: member))
        totals.paidOut += micros
        totals.memberCount += 1
    }

    private func rounded(_ amount: Money) throws(DataError) -> Int128 {
        guard amount.micros < .max else {
            throw DataError("An amount is too large to bill. Check the rates in the policy.")
        }
        return Int128(amount.micros)
    }

    private func row(_ id: String, _ name: String, _ milliunits: Int128, _ micros: Int128) -> String
    {
        [
            month.description, SpreadsheetText.identifier(id), SpreadsheetText.name(name),
            Figures.units(milliunits), Figures.money(micros), SpreadsheetText.name(totals.currency),
            totals.isFinal ? "final" : "provisional",
        ].joined(separator: ",")
    }
}
