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
    /// Whether past days get all of the plan's rates and prices, also those that apply today.
    public var replacesPastChanges = false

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
    ///   past rates or prices, the terms record a correction for each payout that those days had.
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
        var (rates, replaced) = (terms.rates, [PaymentTerms.Rate]())
        for day in terms.daysOfChange(from: start) {
            let plan = backdated(to: day, in: terms, on: today)
            if day <= today, let rate = terms.rate(on: day), rate.payout != replaced.last?.payout,
                (rate.price, rate.payout, terms.prices(on: day))
                    != (plan.price, plan.payout, plan.prices)
            {
                replaced.append(.init(from: day, price: rate.price, payout: rate.payout))
            }
            rates.apply(.init(from: day, price: plan.price, payout: plan.payout), from: \.from)
            if !prices.isEmpty || !details.priceLists.isEmpty {
                details.priceLists.apply(.init(from: day, prices: plan.prices), from: \.from)
            }
        }
        terms.rates = rates
        // Only the first is required, so the others leave room for later corrections.
        let room = max(1, PaymentTerms.rateCountLimit / 2 - details.corrections.count)
        details.corrections += replaced.prefix(room).map { .init(on: today, replaced: $0) }
        details.thefts += stolen.filter { !terms.isVoid($0.member, on: $0.days.lowerBound) }
        details.names.merge(gatewayNames) { $1 }
        terms.details = details
        terms.gateways = continued(terms.gateways, on: today, since: since ?? today)
        terms.voidThefts()
        guard terms.isWithinLimits,
            details.priceLists.allSatisfy({
                $0.prices.count <= PaymentDetails.pricedModelCountLimit
            })
        else { throw .historyFull }
        return terms
    }

    /// The plan for a past day: what it changes from today's terms, and what that day lacks.
    private func backdated(to day: CalendarDay, in terms: PaymentTerms, on today: CalendarDay)
        -> PaymentPlan
    {
        let (past, current) = (terms.prices(on: day), terms.prices(on: today))
        guard day <= today, !replacesPastChanges, current.isEmpty == prices.isEmpty,
            let then = terms.rate(on: day), let now = terms.rate(on: today)
        else { return self }
        var plan = self
        plan.prices = past
        let isComparable = past.isEmpty == prices.isEmpty
        if (now.price, now.payout) == (price, payout) || !isComparable {
            (plan.price, plan.payout) = (then.price, then.payout)
        }
        guard isComparable else { return plan }
        let changed = Set(prices).symmetricDifference(current).map(\.model)
        let merged =
            past.filter { !changed.contains($0.model) }
            + prices.filter { changed.contains($0.model) || past[model: $0.model] == nil }
        plan.prices = [past, prices].first { Set($0) == Set(merged) } ?? merged
        return plan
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
    /// `start`, and the later days on which a rate or a price list begins.
    public func daysOfChange(from start: CalendarDay) -> [CalendarDay] {
        let days = rates.map(\.from) + (details?.priceLists ?? []).map(\.from)
        return [start] + Set(days).sorted().filter { $0 > start }
    }

    public func rate(on day: CalendarDay) -> Rate? { rates.last { $0.from <= day } }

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
