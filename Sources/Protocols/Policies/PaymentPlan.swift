public import Primitives
public import Wire

/// How a fleet's operator wants to pay from now on. It has no dates: those follow from the day on
/// which it is applied to the fleet's payment terms.
public struct PaymentPlan: Hashable, Sendable {
    /// Why a fleet's payment terms can't be changed as its operator wants.
    public enum Conflict: Error, Hashable, Sendable {
        /// The fleet's past days were accounted for in this other currency.
        case currency(String)
        /// The terms were last changed on or after this day, which the clock has not reached.
        case clockBehind(CalendarDay)
        /// The history of the fleet's rates or gateways has reached its size limit.
        case historyFull
    }

    public var currency: String
    /// What customers pay for a million units of work, in millionths of the fleet's currency.
    public var price: UInt64
    /// What owners receive for a million units of work, in millionths of the fleet's currency.
    public var payout: UInt64
    public var gateways: [NodeID]
    public var servesOnlyGateways: Bool
    /// The gateways whose keys were stolen, with the days whose vouchers are void.
    public var stolen: [PaymentTerms.Gateway] = []

    public init(
        currency: String, price: UInt64, payout: UInt64, gateways: [NodeID],
        servesOnlyGateways: Bool = false
    ) {
        (self.currency, self.price, self.payout) = (currency, price, payout)
        (self.gateways, self.servesOnlyGateways) = (gateways, servesOnlyGateways)
    }

    /// The latest rate and the lasting gateways of a fleet's payment terms, or nil if it has no
    /// rate.
    public init?(latestOf terms: PaymentTerms?) {
        guard let terms, let rate = terms.rates.last else { return nil }
        self.init(
            currency: terms.currency, price: rate.price, payout: rate.payout,
            gateways: terms.gateways.filter { $0.days.upperBound == .last }.map(\.member),
            servesOnlyGateways: terms.servesOnlyGateways)
    }

    /// Continues a fleet's payment terms. A first rate and a new gateway start today, a changed
    /// rate starts tomorrow, and a removed gateway ends today. Past days change only for a stolen
    /// gateway.
    public func applied(to old: PaymentTerms?, on today: CalendarDay) throws(Conflict)
        -> PaymentTerms
    {
        var terms = old ?? PaymentTerms(currency: currency, rates: [], gateways: [])
        let changes =
            terms.rates.enumerated().map { $0 == 0 ? $1.from : $1.from + -1 }
            + terms.gateways.map {
                $0.days.upperBound == .last ? $0.days.lowerBound : $0.days.upperBound
            }
        if let latest = changes.max(), latest > today { throw .clockBehind(latest) }
        guard terms.currency == currency || terms.rates.allSatisfy({ $0.from >= today }) else {
            throw .currency(terms.currency)
        }
        (terms.currency, terms.servesOnlyGateways) = (currency, servesOnlyGateways)
        terms.rates.removeAll { $0.from > today }
        if terms.rates.last.map({ ($0.price, $0.payout) != (price, payout) }) ?? true {
            let from = terms.rates.isEmpty ? today : today + 1
            terms.rates.append(PaymentTerms.Rate(from: from, price: price, payout: payout))
        }
        terms.gateways = continued(terms.gateways, on: today).compactMap { gateway in
            let thefts = stolen.filter { $0.member == gateway.member }.map(\.days.lowerBound)
            guard let day = thefts.min(), day <= gateway.days.upperBound else { return gateway }
            let first = gateway.days.lowerBound
            return day > first ? .init(member: gateway.member, days: first...day + -1) : nil
        }
        guard terms.rates.count <= PaymentTerms.rateCountLimit,
            terms.gateways.count <= PaymentTerms.gatewayCountLimit
        else { throw .historyFull }
        return terms
    }

    private func continued(_ old: [PaymentTerms.Gateway], on today: CalendarDay)
        -> [PaymentTerms.Gateway]
    {
        var all = old
        for index in all.indices where all[index].days.upperBound >= today {
            let last = gateways.contains(all[index].member) ? .last : today
            all[index].days = all[index].days.lowerBound...last
        }
        for member in gateways
        where !all.contains(where: { $0.member == member && $0.days.contains(today) }) {
            all.append(PaymentTerms.Gateway(member: member, days: today ... .last))
        }
        return all
    }
}
