import Accounting
import JSON
import Ledger
import Primitives
import Wire

/// Formats a node's earnings as a table, as JSON and as CSV.
extension EarningsReport {
    /// The figures of one period of a node's earnings, by their names in JSON and CSV. An unknown
    /// figure is nil.
    private func fields(of earnings: Earnings) -> KeyValuePairs<String, String?> {
        let (work, usage) = (earnings.sums.work, earnings.sums.usage)
        return [
            "requests": String(work.requestCount),
            "tokens": String(work.tokenCount),
            "units": Self.units(work.milliunits),
            "confirmed_units": Self.units(work.confirmedMilliunits),
            "unconfirmed_units": Self.units(earnings.unconfirmedMilliunits),
            "paid_units": Self.units(earnings.paidMilliunits),
            "hours": decimal(earnings.hours, 6),
            "traffic_bytes": String(usage.trafficByteCount),
            "energy_kwh": earnings.kilowattHours(watts: electricity.watts).map { decimal($0, 9) },
            "energy_estimated": String(isEstimated(earnings)),
            "energy_cost": cost(of: earnings).map { decimal($0, 6) },
            "money": currency == nil ? nil : earnings.money.description,
        ]
    }

    var json: JSONLine {
        func object(_ earnings: Earnings, on day: CalendarDay? = nil) -> JSONLine {
            var line = JSONLine()
            if let day { line.add("day", day.description) }
            for (name, value) in fields(of: earnings) { line.add(name, raw: value ?? "null") }
            return line
        }
        func nullable(_ text: String?) -> String { text.map { JSONText.quoted($0) } ?? "null" }
        let (first, last) = (range.lowerBound, range.upperBound)
        var line = JSONLine()
        line.add("since", raw: nullable(first == .first ? nil : first.description))
        line.add("until", raw: nullable(last == .last ? nil : last.description))
        line.add("currency", raw: nullable(currency))
        line.add("total", object(total))
        line.add("days", days.map { object($0.earnings, on: $0.day) })
        line.add("problem", raw: nullable(problem))
        return line
    }

    var csv: String {
        // No other character may split a field or make a spreadsheet see a formula.
        let code = (currency ?? "").filter { $0.isLetter || $0.isNumber || $0.isCurrencySymbol }
        var rows = [["day"] + fields(of: total).map(\.key) + ["currency"]]
        for (day, earnings) in days {
            rows.append([day.description] + fields(of: earnings).map { $0.value ?? "" } + [code])
        }
        return rows.map { $0.joined(separator: ",") + "\n" }.joined()
    }

    /// The rows of the table that `bored earnings` prints, with a header and a total.
    var table: [[String]] {
        guard !days.isEmpty else { return [] }
        var header = ["day", "requests", "tokens", "units", "hours", "traffic", "energy"]
        if electricity.price != nil { header.append("cost") }
        if let currency { header.append("pay (\(currency))") }
        return [header] + days.map { row($0.day.description, $0.earnings) } + [row("total", total)]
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
        if currency != nil { row.append(earnings.money.description) }
        return row
    }

    /// The sentences that `bored earnings` prints below its table, or instead of an empty one.
    var notes: [String] {
        guard !days.isEmpty else {
            let period = range == .first ... .last ? "yet" : "for these days"
            return ["No work is recorded in \(folder) \(period)."]
        }
        let confirmed = Self.units(total.sums.work.confirmedMilliunits)
        var notes = [
            "Clients have confirmed \(confirmed) units; "
                + "\(Self.units(total.unconfirmedMilliunits)) are unconfirmed."
        ]
        if currency != nil {
            notes.append("The fleet pays for \(Self.units(total.paidMilliunits)) units.")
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

    private func isEstimated(_ earnings: Earnings) -> Bool {
        earnings.sums.usage.unmeasuredMilliseconds > 0 && electricity.watts != nil
    }

    private func cost(of earnings: Earnings) -> Double? {
        guard let price = electricity.price else { return nil }
        return earnings.kilowattHours(watts: electricity.watts).map { $0 * price }
    }

    private static func units(_ milliunits: UInt64) -> String {
        "\(milliunits / 1_000)." + String(1_000 + milliunits % 1_000).dropFirst()
    }
}

extension Earnings {
    fileprivate var hours: Double { Double(sums.usage.workMilliseconds) / 3_600_000 }
}
