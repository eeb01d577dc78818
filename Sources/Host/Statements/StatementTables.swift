import Primitives
import Wire

/// Formats the rows of a statement's CSV files.
struct StatementTables {
    enum File: String, CaseIterable {
        case invoices, invoiceLines = "invoice-lines", payouts, owners, unpaid, unbilled

        var name: String { rawValue + ".csv" }

        fileprivate var columns: String {
            switch self {
            case .invoices: "month,customer,name,units,amount,currency,status,payable"
            case .invoiceLines:
                "month,customer,name,model,item,quantity,price,amount,currency,status,note"
            case .payouts: "month,member,name,units,amount,currency,status,statement"
            case .owners:
                "month,owner,machines,earned,carried_in,payable,carried_out,currency,status,note"
            case .unpaid: "month,gateway,name,first_day,last_day,model,units,tokens,reason"
            case .unbilled: "month,customer,name,day,units,paid_out,currency,status,reason"
            }
        }
    }

    let month: BillingMonth
    let currency: String
    /// Whether numbers have a decimal comma, and cells are separated by semicolons.
    let hasDecimalComma: Bool
    /// The cells before and after those for the currency and the status.
    private var rows: [File: [(cells: [String], rest: [String])]] = [:]

    init(month: BillingMonth, currency: String, hasDecimalComma: Bool) {
        (self.month, self.currency, self.hasDecimalComma) = (month, currency, hasDecimalComma)
    }

    func lines(of file: File, isFinal: Bool) -> [String] {
        let middle =
            file == .unpaid
            ? [] : [SpreadsheetText.name(currency), isFinal ? "final" : "provisional"]
        let all =
            [file.columns.split(separator: ",").map(String.init)]
            + (rows[file] ?? []).map { [month.description] + $0.cells + middle + $0.rest }
        return all.map { $0.joined(separator: hasDecimalComma ? ";" : ",") }
    }

    private func number(_ text: String) -> String {
        hasDecimalComma ? String(text.map { $0 == "." ? "," : $0 }) : text
    }
    private func money(_ micros: Int128) -> String { number(Figures.money(micros)) }
    private func coins(_ micros: Int128) -> String { number(Coin(of: currency).text(micros)) }
    private func units(_ milliunits: Int128) -> String { number(Figures.units(milliunits)) }

    private func party(_ id: some CustomStringConvertible, _ name: String) -> [String] {
        [SpreadsheetText.identifier(id.description), SpreadsheetText.name(name)]
    }

    private mutating func add(_ cells: [String], rest: [String] = [], to file: File) {
        rows[file, default: []].append((cells, rest))
    }

    mutating func addInvoice(_ lines: [Invoices.Line], to customer: CustomerID, name: String) {
        let work = lines.filter { $0.item == .units }.reduce(0) { $0 + $1.quantity }
        let amount = lines.reduce(0) { $0 + $1.micros }
        add(
            party(customer, name) + [units(work), money(amount)], rest: [coins(amount)],
            to: .invoices)
        for line in lines {
            let isAdjustment = line.item == .adjustment
            let cells = [
                SpreadsheetText.name(isAdjustment ? "" : line.subject), line.item.rawValue,
                isAdjustment ? "" : line.item == .units ? units(line.quantity) : "\(line.quantity)",
                line.price.map { money(Int128($0)) } ?? "", money(line.micros),
            ]
            let marks = [
                line.isCanceled ? "canceled streams" : nil, line.isBatch ? "batches" : nil,
                line.lateMonth.map { "from \($0)" },
            ]
            let note = isAdjustment ? line.subject : marks.compactMap(\.self).joined(separator: " ")
            add(
                party(customer, name) + cells, rest: [SpreadsheetText.name(note)], to: .invoiceLines
            )
        }
    }

    mutating func add(_ statement: OwnerStatement, name: String) {
        add(
            party(statement.member, name) + [
                units(statement.milliunits), money(statement.totalMicros),
            ],
            rest: [StatementFolder.file(of: statement.member)], to: .payouts)
    }

    mutating func add(_ owner: OwnerPayout, adjustments: [Adjustment]) {
        let notes = adjustments.map { "\($0.reason): \(money(Int128($0.micros)))" }
        add(
            [
                SpreadsheetText.name(owner.name), "\(owner.machineCount)", money(owner.earned),
                money(owner.carriedIn),
                coins(owner.payable), money(owner.carriedOut),
            ], rest: [SpreadsheetText.name(notes.joined(separator: "; "))], to: .owners)
    }

    mutating func add(_ work: UnpaidWork, gatewayName: String) {
        add(
            party(work.gateway, gatewayName) + [
                work.days.lowerBound.description, work.days.upperBound.description,
                SpreadsheetText.name(work.model),
                units(work.milliunits), "\(work.tokenCount)", work.reason.text,
            ], to: .unpaid)
    }

    mutating func add(_ work: UnbilledWork, customerName: String) {
        let cells = [
            work.day.description, units(work.milliunits), money(Int128(work.paidOut.micros)),
        ]
        add(party(work.customer, customerName) + cells, rest: [work.reason], to: .unbilled)
    }
}
