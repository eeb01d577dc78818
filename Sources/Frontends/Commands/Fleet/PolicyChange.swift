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
            ("rate", payment.flatMap(Self.rate)),
            ("requests from", payment?.servesOnlyGateways == true ? "gateways" : "all members"),
        ]
        let gateways = payment?.gateways ?? []
        for (index, gateway) in gateways.enumerated()
        where !gateways[(index + 1)...].contains(where: { $0.member == gateway.member }) {
            let name = roster.members.first { $0.id == gateway.member }?.name ?? ""
            let (first, last) = (gateway.days.lowerBound, gateway.days.upperBound)
            all.append(
                (
                    "gateway \(gateway.member.short)" + (name.isEmpty ? "" : " (\(name))"),
                    "paid from \(first)" + (last == .last ? "" : " through \(last)")
                ))
        }
        return all.compactMap { name, value in value.map { (name, $0) } }
    }

    private static func rate(of terms: PaymentTerms) -> String? {
        func amount(_ micros: UInt64) -> String {
            var text = Money(micros: micros).description
            for _ in 0..<4 where text.hasSuffix("0") { text.removeLast() }
            return "\(text) \(terms.currency)"
        }
        return terms.rates.last.map {
            "price \(amount($0.price)), payout \(amount($0.payout)) from \($0.from)"
        }
    }
}

/// One setting that differs between two versions of a fleet's policy, in words.
struct PolicyChange {
    var setting: String
    var old: String
    var new: String
}
