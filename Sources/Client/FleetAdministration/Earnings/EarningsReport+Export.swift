import Accounting
public import JSON
public import Ledger
import Primitives
import Wire

/// The figures of a node's earnings, and their export as JSON and CSV.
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

    public var json: JSONLine {
        func object(_ earnings: Earnings, on day: CalendarDay? = nil) -> JSONLine {
            var line = JSONLine()
            if let day { line.add("day", day.description) }
            for (name, value) in fields(of: earnings) { line.add(name, raw: value ?? "null") }
            return line
        }
        func period(_ earnings: Earnings, _ part: CuratedPart?, on day: CalendarDay? = nil)
            -> JSONLine
        {
            var line = object(earnings, on: day)
            guard let part else { return line }
            var curated = object(part.earnings)
            curated.add("disk_bytes", raw: String(part.diskByteCount))
            line.add("curated", curated)
            return line
        }
        func nullable(_ text: String?) -> String { text.map { JSONText.quoted($0) } ?? "null" }
        let (first, last) = (range.lowerBound, range.upperBound)
        var line = JSONLine()
        line.add("since", raw: nullable(first == .first ? nil : first.description))
        line.add("until", raw: nullable(last == .last ? nil : last.description))
        line.add("currency", raw: nullable(currency))
        line.add("total", period(total, curatedTotal))
        line.add("days", days.map { period($0.earnings, curatedDays[$0.day], on: $0.day) })
        line.add("unpaid_units", raw: Self.units(total.unpaidMilliunits))
        line.add("rates", rates.map(Self.json))
        line.add(
            "corrections",
            corrections.map { correction -> JSONLine in
                var object = JSONLine()
                object.add("day", correction.day.description)
                object.add("replaced", Self.json(of: correction.replaced))
                return object
            })
        line.add("problem", raw: nullable(problem))
        return line
    }

    private static func json(of rate: PaymentTerms.Rate) -> JSONLine {
        var object = JSONLine()
        object.add("from", rate.from.description)
        object.add("payout", raw: Money.text(ofRate: rate.payout))
        return object
    }

    public var csv: String {
        // No other character may split a field or make a spreadsheet see a formula.
        let code = (currency ?? "").filter { $0.isLetter || $0.isNumber || $0.isCurrencySymbol }
        let names = fields(of: total).map(\.key)
        func values(_ earnings: Earnings) -> [String] {
            fields(of: earnings).map { $0.value ?? "" }
        }
        var rows = [["day"] + names + ["currency"]]
        if curatedTotal != nil { rows[0] += (names + ["disk_bytes"]).map { "curated_" + $0 } }
        for (day, earnings) in days {
            var row = [day.description] + values(earnings) + [code]
            if curatedTotal != nil {
                let part = curatedDays[day] ?? CuratedPart()
                row += values(part.earnings) + [String(part.diskByteCount)]
            }
            rows.append(row)
        }
        return rows.map { $0.joined(separator: ",") + "\n" }.joined()
    }

    public func isEstimated(_ earnings: Earnings) -> Bool {
        earnings.sums.usage.unmeasuredMilliseconds > 0 && electricity.watts != nil
    }

    public func cost(of earnings: Earnings) -> Double? {
        guard let price = electricity.price else { return nil }
        return earnings.kilowattHours(watts: electricity.watts).map { $0 * price }
    }

    public static func units(_ milliunits: UInt64) -> String {
        "\(milliunits / 1_000)." + String(1_000 + milliunits % 1_000).dropFirst()
    }
}

extension Earnings {
    public var hours: Double { Double(sums.usage.workMilliseconds) / 3_600_000 }
}
