public import Primitives
public import Wire

/// The work or usage from one gateway that a statement leaves out for one reason. It stays in the
/// books, and a later statement includes it once that reason is gone.
public struct UnpaidWork: Hashable, Sendable {
    public enum Reason: UInt8, Sendable {
        case notGateway, stolen, noRate, noPrice, future

        /// Why the terms don't pay a payer's vouchers of this day.
        public init(_ payer: NodeID, on day: CalendarDay, under terms: PaymentTerms) {
            let isGateway = terms.gateways.contains { $0.member == payer && $0.days.contains(day) }
            self = terms.isVoid(payer, on: day) ? .stolen : isGateway ? .noRate : .notGateway
        }

        public var text: String {
            switch self {
            case .notGateway: "not signed by a gateway of that day"
            case .stolen: "void because the gateway's key was stolen"
            case .noRate: "no rate for that day"
            case .noPrice: "no price for that model"
            case .future: "dated in the future by a wrong clock"
            }
        }
    }

    public var gateway: NodeID
    public var reason: Reason
    /// The model whose tokens are not billed, or empty for vouchers.
    public var model = ""
    public var days: ClosedRange<CalendarDay>
    public var milliunits: Int128 = 0
    public var tokenCount: Int128 = 0

    init(_ voucher: Voucher, earlier: UInt64, because reason: Reason) {
        (gateway, self.reason, days) = (voucher.payer, reason, voucher.tab.day...voucher.tab.day)
        milliunits = Int128(voucher.milliunits - earlier)
    }

    init(_ entry: UsageEntry, because reason: Reason) {
        let key = entry.total.key
        (gateway, self.reason, model, days) = (entry.gateway, reason, key.model, key.day...key.day)
        tokenCount = Int128(entry.tokens.counts.dropFirst().reduce(0, +))
    }

    init(from reader: inout ByteReader) throws(WireError) {
        gateway = try reader.read32(NodeID.self)
        guard let reason = Reason(rawValue: try reader.readUInt8()) else { throw .invalid }
        (self.reason, model) = (reason, try reader.readString(limit: reader.remaining))
        let (first, last) = (try reader.readDay(), try reader.readDay())
        days = first...max(first, last)
        (milliunits, tokenCount) = (try reader.readInt128(), try reader.readInt128())
    }

    /// The bytes that are equal for the work that belongs in one row.
    var key: [UInt8] {
        var writer = ByteWriter()
        writer.write(gateway.bytes + [reason.rawValue])
        writer.writeString(model)
        return writer.bytes
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(key)
        for day in [days.lowerBound, days.upperBound] { writer.write(day) }
        for count in [milliunits, tokenCount] { writer.write(int128: count) }
        return writer.bytes
    }

    static func + (one: UnpaidWork, other: UnpaidWork) -> UnpaidWork {
        var sum = one
        sum.days =
            min(
                one.days.lowerBound, other.days.lowerBound)...max(
                one.days.upperBound, other.days.upperBound)
        sum.milliunits += other.milliunits
        sum.tokenCount += other.tokenCount
        return sum
    }
}

extension Voucher {
    /// Whether a member has worked for itself, and not for a customer. Nobody owes it for that.
    var isOwnUse: Bool { tab.customer == .owner && payer == tab.payee }
}

extension StatementStyle {
    /// Whether a machine has worked for itself, or for another one of its owner's.
    func isOwnUse(_ voucher: Voucher) -> Bool {
        let tab = voucher.tab
        return tab.customer == .owner
            && owner(of: voucher.payer, on: tab.day) == owner(of: tab.payee, on: tab.day)
    }
}
