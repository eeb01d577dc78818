public import Primitives

/// The part of a fleet's policy that says whose vouchers are paid, and at what rates.
public struct PaymentTerms: Hashable, Sendable {
    /// What customers pay and owners receive for a million units, in millionths of the currency.
    public struct Rate: Hashable, Sendable {
        /// The first day on which a rate applies. It lasts until the next rate begins.
        public var from: CalendarDay
        public var price: UInt64
        /// The owner's share of the price of work, which never exceeds the price.
        public var payout: UInt64

        public init(from: CalendarDay, price: UInt64, payout: UInt64) {
            (self.from, self.price, self.payout) = (from, price, payout)
        }
    }

    /// A fleet member that runs an API server for the operator, and the days on which its vouchers
    /// are paid. Other members' vouchers are never paid, so a stolen node key creates no money.
    public struct Gateway: Hashable, Sendable {
        public var member: NodeID
        public var days: ClosedRange<CalendarDay>

        public init(member: NodeID, days: ClosedRange<CalendarDay> = .first ... .last) {
            (self.member, self.days) = (member, days)
        }
    }

    public static let rateCountLimit = 512
    public static let gatewayCountLimit = 256
    public static let priceLimit: UInt64 = 1_000_000_000_000_000

    /// The code of the currency that a fleet pays in, such as `EUR`, in at most eight bytes.
    public var currency: String
    /// A fleet's past, present and announced rates, in order of their first days.
    public var rates: [Rate]
    public var gateways: [Gateway]
    /// Whether a fleet's nodes refuse the requests of members whose vouchers are not paid.
    public var servesOnlyGateways: Bool
    /// The rest of the terms, or nil if they were signed by a release that knows nothing of it.
    public var details: PaymentDetails?

    public init(
        currency: String, rates: [Rate], gateways: [Gateway], servesOnlyGateways: Bool = false
    ) {
        (self.currency, self.rates, self.gateways) = (currency, rates, gateways)
        self.servesOnlyGateways = servesOnlyGateways
    }

    /// The rate at which a fleet pays for a payer's vouchers of one day, or nil if it doesn't.
    public func rate(of payer: NodeID, on day: CalendarDay) -> Rate? {
        guard gateways.contains(where: { $0.member == payer && $0.days.contains(day) }) else {
            return nil
        }
        return rates.last { $0.from <= day }
    }

    /// Whether a payer's vouchers of one day are void, because its key had been stolen.
    public func isVoid(_ payer: NodeID, on day: CalendarDay) -> Bool {
        details?.thefts.contains { $0.member == payer && $0.days.contains(day) } ?? false
    }

    /// The token prices of a day. If there are none, customers pay for units.
    public func prices(on day: CalendarDay) -> [PaymentDetails.Price] {
        details?.priceLists.last { $0.from <= day }?.prices ?? []
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        self.init(currency: try reader.readString(limit: 8), rates: [], gateways: [])
        guard currency.isPlain else { throw .invalid }
        servesOnlyGateways = try reader.readUInt8() != 0
        for _ in 0..<(try reader.readCount(limit: Self.rateCountLimit)) {
            let rate = Rate(
                from: try reader.readDay(), price: try reader.readVarint(),
                payout: try reader.readVarint())
            guard rate.payout <= rate.price, rate.price <= Self.priceLimit,
                rates.last.map({ $0.from < rate.from }) ?? true
            else { throw .invalid }
            rates.append(rate)
        }
        for _ in 0..<(try reader.readCount(limit: Self.gatewayCountLimit)) {
            let member = try reader.read32(NodeID.self)
            let (first, last) = (try reader.readDay(), try reader.readDay())
            guard first <= last else { throw .invalid }
            gateways.append(Gateway(member: member, days: first...last))
        }
    }

    public func write(to writer: inout ByteWriter) {
        writer.writeString(currency)
        writer.write(UInt8(servesOnlyGateways ? 1 : 0))
        writer.writeVarint(rates.count)
        for rate in rates {
            writer.write(rate.from)
            writer.writeVarint(rate.price)
            writer.writeVarint(rate.payout)
        }
        writer.writeVarint(gateways.count)
        for gateway in gateways {
            writer.write(gateway.member)
            writer.write(gateway.days.lowerBound)
            writer.write(gateway.days.upperBound)
        }
    }
}
