import Accounting
import FleetAdministration
import Ledger
import Primitives
import Wire

/// Formats a node's earnings as a table with notes.
extension EarningsReport {
    /// The rows of the table that `bored earnings` prints, with a header and a total.
    var table: [[String]] {
        guard !days.isEmpty else { return [] }
        func paid(_ title: String, _ earnings: Earnings) -> [String] {
            row(title, earnings) + (currency == nil ? [] : [earnings.money.description])
        }
        let header = header + (currency.map { ["pay (\($0))"] } ?? [])
        return [header] + days.map { paid($0.day.description, $0.earnings) } + [
            paid("total", total)
        ]
    }

    /// The same for a curated swarm's part, with its disk space in place of the pay.
    var curatedTable: [[String]] {
        let rows = curatedDays.sorted { $0.key < $1.key }.map { day, part in
            row(day.description, part.earnings) + [size(part.diskByteCount)]
        }
        guard let curatedTotal else { return [] }
        return [header + ["disk"]] + rows + [row("all", curatedTotal.earnings) + ["-"]]
    }

    private var header: [String] {
        ["day", "requests", "tokens", "units", "hours", "traffic", "energy"]
            + (electricity.price == nil ? [] : ["cost"])
    }

    private func row(_ title: String, _ earnings: Earnings) -> [String] {
        let (work, mark) = (earnings.sums.work, isEstimated(earnings) ? "~" : "")
        let energy = earnings.kilowattHours(watts: electricity.watts).map { amount in
            amount < 1 ? decimal(amount * 1_000, 2) + " Wh" : decimal(amount, 2) + " kWh"
        }
        var row = [
            title, String(work.requestCount), String(work.tokenCount), Self.units(work.milliunits),
            decimal(earnings.hours, 2), size(earnings.sums.usage.trafficByteCount),
            energy.map { mark + $0 } ?? "-",
        ]
        if electricity.price != nil {
            row.append(cost(of: earnings).map { mark + decimal($0, 4) } ?? "-")
        }
        return row
    }

    /// The sentences that `bored earnings` prints below its table, or instead of an empty one.
    var notes: [String] {
        guard !days.isEmpty else {
            let period = range == .first ... .last ? "yet" : "for these days"
            return ["No work is recorded in \(directory) \(period)."] + rateNotes
        }
        let confirmed = Self.units(total.sums.work.confirmedMilliunits)
        var notes = [
            "Clients have confirmed \(confirmed) units; "
                + "\(Self.units(total.unconfirmedMilliunits)) are unconfirmed."
        ]
        if currency != nil {
            notes.append("The fleet pays for \(Self.units(total.paidMilliunits)) units.")
            notes += rateNotes
        } else {
            notes.append(isInFleet ? "The fleet has set no rate." : "Only fleets pay for work.")
        }
        if total.kilowattHours(watts: electricity.watts) == nil {
            notes.append("To estimate the energy, pass this machine's full-load power as --watts.")
        } else if let watts = electricity.watts, isEstimated(total) {
            notes.append("~ marks an estimate from CPU time, at \(decimal(watts, 0)) W full load.")
        }
        if electricity.price == nil { notes.append("For the energy's cost, pass --price.") }
        return notes
    }

    /// What the fleet pays, and why that may come to little.
    private var rateNotes: [String] {
        guard let terms else { return [] }
        func text(_ rate: PaymentTerms.Rate) -> String {
            "\(Money.text(ofRate: rate.payout)) \(terms.currency) from \(rate.from)"
        }
        var notes = [
            "A million units earn \(rates.suffix(6).map(text).joined(separator: ", then "))."
        ]
        let byDay = Dictionary(grouping: corrections, by: \.day)
        for (day, made) in byDay.sorted(by: { $0.key < $1.key }).suffix(3) {
            let replaced = made.suffix(6).map { text($0.replaced) }.joined(separator: ", then ")
            notes.append(
                "On \(day), the operator corrected prices or pay. The pay was \(replaced).")
        }
        if total.unpaidMilliunits > 0 {
            notes.append(
                "\(Self.units(total.unpaidMilliunits)) units are unpaid, because the policy does "
                    + "not list their client as a gateway on that day.")
        }
        if !terms.gateways.contains(where: { $0.days.upperBound == .last }) {
            notes.append("The fleet has stopped paying: its policy has no gateway.")
        } else if total.paidMilliunits == 0 {
            notes.append(
                "A computer earns only while it is idle and holds a model that customers ask for, "
                    + "and not if others are much faster. bored status shows its state and models.")
        }
        return notes
    }
}
