import FleetAdministration
import Platform
import Policies
import Presence
import Primitives
import Store
import Wire

extension PolicyDraft {
    /// Describes how a fleet's policy differs from an earlier one, with one line per setting.
    func changes(from old: PolicyDraft, in roster: Roster) -> [PolicyChange] {
        Self.changes(from: old.settings(roster), to: settings(roster)) + pastChanges(from: old)
    }

    private typealias Values = [(name: String, value: String)]

    /// The rates and prices that differ on days up to today, for each period between two changes.
    private func pastChanges(from old: PolicyDraft) -> [PolicyChange] {
        let today = CalendarDay(unixSeconds: WallTime.now().seconds)
        let days = Set([old, self].flatMap { $0.payment?.daysOfChange(from: .first) ?? [] })
            .filter { $0 < today || $0 == today && old.payment != nil }.sorted()
        return zip(days, days.dropFirst() + [today + 1]).flatMap { day, next in
            let period = day...next + -1
            return Self.changes(from: old.amounts(on: period), to: amounts(on: period))
        }
    }

    private func amounts(on days: ClosedRange<CalendarDay>) -> Values {
        let (day, period) = (days.lowerBound, "\(days.lowerBound) to \(days.upperBound)")
        guard let payment, let rate = payment.rate(on: day) else { return [] }
        let prices: Values = payment.prices(on: day).map {
            ("price of \($0.model), \(period)", Self.text($0))
        }
        return [("rate, \(period)", Self.text(rate, of: payment, on: day))] + prices
    }

    private static func changes(from before: Values, to after: Values) -> [PolicyChange] {
        let names =
            after.map(\.name) + before.map(\.name).filter { !after.map(\.name).contains($0) }
        return names.compactMap { name in
            let values = [before, after].map { $0.first { $0.name == name }?.value ?? "none" }
            return values[0] == values[1]
                ? nil : PolicyChange(setting: name, old: values[0], new: values[1])
        }
    }

    private func settings(_ roster: Roster) -> Values {
        let rules = rollout.current
        var all: [(name: String, value: String?)] = rules.models.map { model in
            (
                "model \(model.digest.short)",
                model.replicaCount.map { counted($0, "replica") } ?? "served"
            )
        }
        let hours = rules.hours.map { Hours(start: $0.start, end: $0.end).description }
        all += [
            ("hours", hours.isEmpty ? "always" : hours.joined(separator: ", ")),
            ("memory", rules.memoryByteLimit.map(size) ?? "no limit"),
            ("threads", rules.threadLimit.map { "\($0)" } ?? "no limit"),
            ("daily data", rules.dailyByteLimit.map(size) ?? "no limit"),
            ("rollout", "\(rollout.percent)% of the nodes"),
            ("rendezvous", rollout.rendezvousSecret == nil ? "off" : "on"),
            ("rate", payment.flatMap(Self.rate)),
            ("requests from", payment?.servesOnlyGateways == true ? "gateways" : "all members"),
        ]
        all.append(("prices from", payment?.details?.priceLists.last.map { "\($0.from)" }))
        for price in payment?.prices(on: .last) ?? [] {
            all.append(("price of \(price.model)", Self.text(price)))
        }
        for theft in payment?.details?.thefts ?? [] {
            all.append(("vouchers of \(theft.member.short) from \(theft.days.lowerBound)", "void"))
        }
        for (index, correction) in (payment?.details?.corrections ?? []).enumerated() {
            all.append(("correction \(index + 1)", "the rates from \(correction.replaced.from) on"))
        }
        let gateways = (payment?.gateways ?? []).sorted { $0.days.lowerBound < $1.days.lowerBound }
        for member in Set(gateways.map(\.member)).sorted() {
            let name =
                roster.members.first { $0.id == member }?.name ?? payment?.details?.names[member]
            let periods = gateways.filter { $0.member == member }.map(\.days).map {
                "from \($0.lowerBound)"
                    + ($0.upperBound == .last ? "" : " through \($0.upperBound)")
            }
            all.append(
                (
                    "gateway \(member.short)" + (name?.isEmpty ?? true ? "" : " (\(name ?? ""))"),
                    "paid " + periods.joined(separator: ", ")
                ))
        }
        return all.compactMap { name, value in value.map { (name, $0) } }
    }

    private static func rate(of terms: PaymentTerms) -> String? {
        terms.rates.last.map { text($0, of: terms, on: .last) + " from \($0.from)" }
    }

    private static func text(_ price: PaymentDetails.Price) -> String {
        let amounts = [price.input, price.cachedInput, price.output].map(Money.text(ofRate:))
        return "input \(amounts[0]), cached \(amounts[1]), output \(amounts[2])"
            + (price.ofBatches.map { "; in batches " + text($0) } ?? "")
    }

    private static func text(_ rate: PaymentTerms.Rate, of terms: PaymentTerms, on day: CalendarDay)
        -> String
    {
        func amount(_ micros: UInt64) -> String {
            "\(Money.text(ofRate: micros)) \(terms.currency)"
        }
        return (terms.prices(on: day).isEmpty ? "price \(amount(rate.price)), " : "")
            + "payout \(amount(rate.payout))"
    }
}

/// One setting that differs between two versions of a fleet's policy, in words.
struct PolicyChange {
    var setting: String
    var old: String
    var new: String

    var text: String { "\(setting): \(old) -> \(new)" }
}
