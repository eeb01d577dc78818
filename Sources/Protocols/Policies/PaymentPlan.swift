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
    /// What customers pay for tokens. If there are no prices, they pay for units.
    public var prices: [PaymentDetails.Price] = []
    public var gatewayNames: [NodeID: String] = [:]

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
        (prices, gatewayNames) = (terms.prices(on: .last), terms.details?.names ?? [:])
    }

    /// Continues a fleet's payment terms. A first rate and a new gateway start today, a changed
    /// rate starts tomorrow, and a removed gateway ends today. No entry is ever deleted, so that a
    /// missing one shows that a signer did not know of it.
    ///
    /// - Parameter since: A day up to today from which the plan applies instead. If that changes
    ///   past rates or prices, the terms record a correction.
    public func applied(to old: PaymentTerms?, on today: CalendarDay, since: CalendarDay? = nil)
        throws(Conflict) -> PaymentTerms
    {
        var terms = old ?? PaymentTerms(currency: currency, rates: [], gateways: [])
        if since == nil, let latest = terms.latestChange, latest > today {
            throw .clockBehind(latest)
        }
        guard terms.currency == currency || terms.rates.allSatisfy({ $0.from >= today }) else {
            throw .currency(terms.currency)
        }
        (terms.currency, terms.servesOnlyGateways) = (currency, servesOnlyGateways)
        var details = terms.details ?? PaymentDetails()
        let start = since ?? (terms.rates.isEmpty ? today : today + 1)
        if let replaced = firstRateThatDiffers(in: terms, from: start, through: today) {
            details.corrections.append(.init(on: today, replaced: replaced))
        }
        terms.rates.apply(.init(from: start, price: price, payout: payout), from: \.from)
        if !prices.isEmpty || !details.priceLists.isEmpty {
            details.priceLists.apply(.init(from: start, prices: prices), from: \.from)
        }
        details.thefts += stolen.filter { !terms.isVoid($0.member, on: $0.days.lowerBound) }
        details.names.merge(gatewayNames) { $1 }
        terms.details = details
        terms.gateways = continued(terms.gateways, on: today, since: since ?? today)
        terms.voidThefts()
        guard terms.isWithinLimits else { throw .historyFull }
        return terms
    }

    private func firstRateThatDiffers(
        in terms: PaymentTerms, from start: CalendarDay, through today: CalendarDay
    ) -> PaymentTerms.Rate? {
        let changes = terms.rates.map(\.from) + (terms.details?.priceLists ?? []).map(\.from)
        for day in ([start] + changes).sorted() where start <= day && day <= today {
            guard var rate = terms.rates.last(where: { $0.from <= day }),
                (rate.price, rate.payout) != (price, payout) || terms.prices(on: day) != prices
            else { continue }
            rate.from = day
            return rate
        }
        return nil
    }

    private func continued(_ old: [PaymentTerms.Gateway], on today: CalendarDay, since: CalendarDay)
        -> [PaymentTerms.Gateway]
    {
        var all = old
        for index in all.indices where all[index].days.upperBound >= today {
            let first = all[index].days.lowerBound
            all[index].days =
                first...(gateways.contains(all[index].member) ? .last : max(first, today))
        }
        for member in gateways {
            // The first day from `since` on that no entry covers.
            var next: CalendarDay? = since
            let ranges = all.filter { $0.member == member }.map(\.days)
            for days in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
                guard let day = next, day <= days.upperBound else { continue }
                if day < days.lowerBound {
                    all.append(.init(member: member, days: day...days.lowerBound + -1))
                }
                next = days.upperBound == .last ? nil : days.upperBound + 1
            }
            if let next { all.append(.init(member: member, days: next ... .last)) }
        }
        return all
    }
}

extension PaymentTerms {
    /// The latest day on which the terms must have been changed.
    fileprivate var latestChange: CalendarDay? {
        let ends = gateways.map {
            $0.days.upperBound == .last ? $0.days.lowerBound : $0.days.upperBound
        }
        return (rates.enumerated().map { $0 == 0 ? $1.from : $1.from + -1 } + ends).max()
    }
}

extension Array where Element: Equatable {
    /// Makes an entry's values apply from its first day on, in a list that is ordered by day.
    fileprivate mutating func apply(
        _ entry: Element, from day: WritableKeyPath<Element, CalendarDay>
    ) {
        func moved(to other: Element) -> Element {
            var copy = entry
            copy[keyPath: day] = other[keyPath: day]
            return copy
        }
        let start = firstIndex { $0[keyPath: day] >= entry[keyPath: day] } ?? count
        for index in start..<count { self[index] = moved(to: self[index]) }
        let isCovered = start > 0 && self[start - 1] == moved(to: self[start - 1])
        if !isCovered, !contains(entry) { insert(entry, at: start) }
    }
}
