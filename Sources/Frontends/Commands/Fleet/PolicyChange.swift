import FleetAdministration
import Policies
import Presence
import Primitives
import Store
import Wire

extension PolicyDraft {
    /// Describes how a fleet's policy differs from an earlier one, with one line per setting.
    func changes(from old: PolicyDraft, in roster: Roster) -> [PolicyChange] {
        let (before, after) = (old.settings(roster), settings(roster))
        let names =
            after.map(\.name) + before.map(\.name).filter { !after.map(\.name).contains($0) }
        return names.compactMap { name in
            let values = [before, after].map { $0.first { $0.name == name }?.value ?? "none" }
            return values[0] == values[1]
                ? nil : PolicyChange(setting: name, old: values[0], new: values[1])
        }
    }

    private func settings(_ roster: Roster) -> [(name: String, value: String)] {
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
            let amounts = [price.input, price.cachedInput, price.output].map(Money.text(ofRate:))
            all.append(
                (
                    "price of \(price.model)",
                    "input \(amounts[0]), cached \(amounts[1]), output \(amounts[2])"
                ))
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
        func amount(_ micros: UInt64) -> String {
            "\(Money.text(ofRate: micros)) \(terms.currency)"
        }
        return terms.rates.last.map {
            (terms.prices(on: .last).isEmpty ? "price \(amount($0.price)), " : "")
                + "payout \(amount($0.payout)) from \($0.from)"
        }
    }
}

/// One setting that differs between two versions of a fleet's policy, in words.
struct PolicyChange {
    var setting: String
    var old: String
    var new: String
}
