public import Primitives

/// The part of a fleet's payment terms that follows its rollout on the wire, where older nodes
/// ignore it (Protocol.md, "Payment details").
public struct PaymentDetails: Hashable, Sendable {
    /// What customers pay for a million tokens of a model, in millionths of the currency.
    public struct Price: Hashable, Sendable {
        /// The model's name, or `anyModel`.
        public var model: String
        public var input: UInt64
        public var cachedInput: UInt64
        public var output: UInt64
        /// The same three amounts for the Batch API, or none if batches cost the same.
        public var batchAmounts: [UInt64] = []

        /// The name of the price that applies to the models that have none of their own.
        public static let anyModel = "*"

        public init(model: String, input: UInt64, cachedInput: UInt64, output: UInt64) {
            (self.model, self.input, self.cachedInput, self.output) = (
                model, input, cachedInput, output
            )
        }

        /// The price of a batch's tokens, if they have one of their own.
        public var ofBatches: Price? {
            guard batchAmounts.count == 3 else { return nil }
            let all = batchAmounts
            return Price(model: model, input: all[0], cachedInput: all[1], output: all[2])
        }
    }

    /// The token prices from one day until the next list begins.
    public struct PriceList: Hashable, Sendable {
        public var from: CalendarDay
        public var prices: [Price]

        public init(from: CalendarDay, prices: [Price]) {
            (self.from, self.prices) = (from, prices)
        }
    }

    /// The record of a change to the rates or prices of past days.
    public struct Correction: Hashable, Sendable {
        public var day: CalendarDay
        /// The rate that the first corrected day had before.
        public var replaced: PaymentTerms.Rate

        public init(on day: CalendarDay, replaced: PaymentTerms.Rate) {
            (self.day, self.replaced) = (day, replaced)
        }
    }

    public static let pricedModelCountLimit = 64
    public static let nameByteCountLimit = 255

    /// The gateways whose keys were stolen, with the days whose vouchers are void.
    public var thefts: [PaymentTerms.Gateway] = []
    /// The gateways' names, by which every administrator can refer to them.
    public var names: [NodeID: String] = [:]
    /// In order of their first days.
    public var priceLists: [PriceList] = []
    public var corrections: [Correction] = []

    public init() {}

    public init(from reader: inout ByteReader) throws(WireError) {
        let (gatewayLimit, rateLimit) = (
            PaymentTerms.gatewayCountLimit, PaymentTerms.rateCountLimit
        )
        for _ in 0..<(try reader.readCount(limit: gatewayLimit)) {
            let member = try reader.read32(NodeID.self)
            thefts.append(.init(member: member, days: try reader.readDay() ... .last))
        }
        for _ in 0..<(try reader.readCount(limit: gatewayLimit)) {
            let member = try reader.read32(NodeID.self)
            names[member] = try reader.readPlainName()
        }
        for _ in 0..<(try reader.readCount(limit: rateLimit)) {
            var list = PriceList(from: try reader.readDay(), prices: [])
            guard priceLists.last.map({ $0.from < list.from }) ?? true else { throw .invalid }
            for _ in 0..<(try reader.readCount(limit: Self.pricedModelCountLimit)) {
                list.prices.append(
                    Price(
                        model: try reader.readPlainName(), input: try reader.readPrice(),
                        cachedInput: try reader.readPrice(), output: try reader.readPrice()))
            }
            priceLists.append(list)
        }
        for _ in 0..<(try reader.readCount(limit: rateLimit)) {
            let day = try reader.readDay()
            let rate = PaymentTerms.Rate(
                from: try reader.readDay(), price: try reader.readPrice(),
                payout: try reader.readPrice())
            corrections.append(Correction(on: day, replaced: rate))
        }
    }

    public func write(to writer: inout ByteWriter) {
        writer.writeVarint(thefts.count)
        for theft in thefts {
            writer.write(theft.member)
            writer.write(theft.days.lowerBound)
        }
        writer.writeVarint(names.count)
        for (member, name) in names.sorted(by: { $0.key < $1.key }) {
            writer.write(member)
            writer.writeString(name)
        }
        writer.writeVarint(priceLists.count)
        for list in priceLists {
            writer.write(list.from)
            writer.writeVarint(list.prices.count)
            for price in list.prices {
                writer.writeString(price.model)
                for amount in [price.input, price.cachedInput, price.output] {
                    writer.writeVarint(amount)
                }
            }
        }
        writer.writeVarint(corrections.count)
        for correction in corrections {
            writer.write(correction.day)
            writer.write(correction.replaced.from)
            writer.writeVarint(correction.replaced.price)
            writer.writeVarint(correction.replaced.payout)
        }
    }
}

/// The batch prices come last wherever details are written, so that older readers need not know
/// them. They are left out if there are none.
extension PaymentDetails {
    public var hasBatchPrices: Bool {
        priceLists.contains { $0.prices.contains { $0.ofBatches != nil } }
    }

    public func writeBatchPrices(to writer: inout ByteWriter) {
        for price in hasBatchPrices ? priceLists.flatMap(\.prices) : [] {
            writer.writeVarint(price.batchAmounts.count)
            for amount in price.batchAmounts { writer.writeVarint(amount) }
        }
    }

    public mutating func readBatchPrices(from reader: inout ByteReader) throws(WireError) {
        guard !reader.isAtEnd else { return }
        var lists = priceLists
        for list in lists.indices {
            for index in lists[list].prices.indices {
                let count = try reader.readCount(limit: 3)
                guard count % 3 == 0 else { throw .invalid }
                for _ in 0..<count {
                    lists[list].prices[index].batchAmounts.append(try reader.readPrice())
                }
            }
        }
        priceLists = lists
    }
}

extension [PaymentDetails.Price] {
    /// The price of a row of usage, if it has one.
    public subscript(usage key: UsageRow.Key) -> Element? {
        self[model: key.model].map { key.isOfBatch ? $0.ofBatches ?? $0 : $0 }
    }

    /// The price of the model with this name, if it has one.
    public subscript(model name: String) -> Element? {
        ModelName.find(name, among: self, by: \.model).first
            ?? first { $0.model == Element.anyModel }
    }
}

extension ByteReader {
    fileprivate mutating func readPlainName() throws(WireError) -> String {
        let name = try readString(limit: PaymentDetails.nameByteCountLimit)
        guard name.isPlain else { throw .invalid }
        return name
    }

    fileprivate mutating func readPrice() throws(WireError) -> UInt64 {
        let price = try readVarint()
        guard price <= PaymentTerms.priceLimit else { throw .invalid }
        return price
    }
}
