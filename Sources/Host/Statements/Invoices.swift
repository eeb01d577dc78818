import Platform
import Primitives
import Wire

/// A month's invoices, each the sum of its lines. A line of tokens is summed exactly and rounded
/// down once, and so are all lines of units together.
struct Invoices {
    /// What a line of an invoice is for, in the order of the lines.
    enum Item: String, CaseIterable {
        case input, cachedInput = "cached input", output, units, adjustment
    }

    struct Line {
        var item: Item
        /// The model, or the reason for an adjustment.
        var subject = ""
        var isCanceled = false
        /// Whether the tokens are billed at a batch price.
        var isBatch = false
        /// The month in which tokens were used, if it is an earlier one than the invoice's.
        var lateMonth: BillingMonth?
        /// Tokens, or thousandths of a unit.
        var quantity: Int128 = 0
        /// The price of a million, or nil if the line only informs.
        var price: UInt64?
        var micros: Int128 = 0
    }

    private struct Key: Hashable {
        var item: Item
        var subject = ""
        var isCanceled = false
        var isBatch = false
        var lateMonth: BillingMonth?
        var price: UInt64?
    }

    private var quantities: [CustomerID: [Key: Int128]] = [:]
    private var adjustments: [CustomerID: [Adjustment]] = [:]

    var customers: [CustomerID] { Set(quantities.keys).union(adjustments.keys).sorted() }

    mutating func add(milliunits: UInt64, at price: UInt64?, to customer: CustomerID) {
        quantities[customer, default: [:]][Key(item: .units, price: price), default: 0] += Int128(
            milliunits)
    }

    mutating func add(_ entry: UsageEntry, at price: PaymentDetails.Price?, in month: BillingMonth)
    {
        let used = BillingMonth(containing: entry.total.key.day)
        let (key, tokens) = (entry.total.key, entry.tokens)
        let batchPrice = key.isOfBatch ? price?.ofBatches : nil
        let price = batchPrice ?? price
        for (item, count, price) in [
            (Item.input, tokens.inputCount, price?.input),
            (.cachedInput, tokens.cachedCount, price?.cachedInput),
            (.output, tokens.outputCount, price?.output),
        ] where count > 0 {
            let line = Key(
                item: item, subject: key.model, isCanceled: key.isCanceled,
                isBatch: batchPrice != nil, lateMonth: used < month ? used : nil, price: price)
            quantities[key.customer, default: [:]][line, default: 0] += Int128(count)
        }
    }

    mutating func add(_ adjustment: Adjustment, to customer: CustomerID) {
        adjustments[customer, default: []].append(adjustment)
    }

    func lines(of customer: CustomerID) throws(DataError) -> [Line] {
        func rank(_ key: Key) -> (Int, CalendarDay, String, Int, Int, UInt64) {
            (
                key.item == .units ? 1 : 0, key.lateMonth?.days.upperBound ?? .first, key.subject,
                key.isBatch ? 2 : key.isCanceled ? 1 : 0,
                Item.allCases.firstIndex(of: key.item) ?? 0,
                key.price.map { $0 + 1 } ?? 0
            )
        }
        let sums = (quantities[customer] ?? [:]).sorted { rank($0.key) < rank($1.key) }
        var rest: Int128 = 0
        return try sums.map { key, quantity throws(DataError) in
            let (product, isTooLarge) = quantity.multipliedReportingOverflow(
                by: Int128(key.price ?? 0))
            guard !isTooLarge, product < Int128.max / 2 else { throw .amountTooLarge }
            var micros = product / 1_000_000
            if key.item == .units {
                (micros, rest) = (product + rest).quotientAndRemainder(dividingBy: 1_000_000_000)
            }
            guard micros < UInt64.max else { throw .amountTooLarge }
            return Line(
                item: key.item, subject: key.subject, isCanceled: key.isCanceled,
                isBatch: key.isBatch, lateMonth: key.lateMonth, quantity: quantity,
                price: key.price, micros: micros)
        }
            + (adjustments[customer] ?? []).map {
                Line(item: .adjustment, subject: $0.reason, micros: Int128($0.micros))
            }
    }
}

extension DataError {
    static let amountTooLarge = DataError(
        "An amount is too large to bill. Check the rates in the policy.")
}
