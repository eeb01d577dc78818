import JSON
import Presence
import Primitives
import Simulation

/// `bored simulate --cars`: simulates a fleet of parked cars with a real model's sizes.
enum SimulateDayCommand {
    static let options: [OptionSpecification] = [
        .init(
            .cars, .value("HOURS"),
            "simulate commuters' cars serving chats and batches during these hours, such as "
                + "07:00-07:30; --like takes \(names)"),
        .init(
            .load, .value("PERCENT"),
            "demand as a share of the capacity: with --cars, of chats in place of batches; with "
                + "--rush, in place of 50"),
        .init(.rate, .value("N"), "with --cars, the tokens per second of the mean car"),
        .init(
            .tokens, .value("P+R"),
            "with --cars, the mean tokens of a prompt and of a response (default: 500+100)"),
        .init(.outage, .value("MINUTES"), "with --cars, cut the batch's gateway off at the start"),
        .init(.requests, .value("N"), "with --cars, end the batch and the run after N requests"),
        .init(
            .lies, .value("PERCENT"),
            "with --cars, the share of a batch's responses that a liar falsifies; it then leaves "
                + "chats alone"),
        .init(.firstDay, .flag, "with --cars, no car has passed a check yet"),
    ]

    private static var names: String {
        DaySettings.Model.known.map(\.size.name).joined(separator: " or ")
    }

    static func load(_ settings: Settings) throws -> Double? {
        try settings.number(.load, in: 1...1_000).map { $0 / 100 }
    }

    static func run(_ settings: Settings, hours text: String) throws -> Int32 {
        guard let hours = Hours(text) else {
            throw UsageError("--cars takes hours such as 07:00-07:30 or 0-24, not '\(text)'.")
        }
        let used: [OptionName] =
            options.map(\.name) + [.like, .liars, .nodes, .seed, .seeds, .config, .json]
        let unused = settings.typedNames.subtracting(used)
        if let option = settings.command.options.first(where: { unused.contains($0.name) }) {
            throw UsageError("--\(option.name) can't be combined with --cars.")
        }
        let name = settings.string(.like)?.lowercased() ?? DaySettings.Model.known[0].size.name
        guard let model = DaySettings.Model.known.first(where: { $0.size.name == name }) else {
            throw UsageError("With --cars, --like takes \(names), not '\(name)'.")
        }
        let count = try settings.integer(.nodes, in: 2...10_000) ?? 100
        guard count >= model.shareCount else {
            throw UsageError("\(name) needs at least \(model.shareCount) cars. Raise --nodes.")
        }
        let first = try settings.seed(.seed) ?? 1
        var exitCode: Int32 = 0
        for offset in 0..<(try settings.integer(.seeds, in: 1...1_000_000) ?? 1) {
            var day = DaySettings(carCount: count, seed: first &+ UInt64(offset), model: model)
            day.start = .minutes(hours.start)
            day.length = .minutes((hours.end - hours.start + 1_439) % 1_440 + 1)
            try addAssumptions(of: settings, to: &day)
            if !settings.wantsJSON {
                Console.line(
                    "bored simulate --cars \(hours) --nodes \(count) --like \(name) "
                        + options.dropFirst().compactMap { option in
                            option.name == .firstDay
                                ? nil
                                : settings.string(option.name).map { "--\(option.name) \($0) " }
                        }.joined() + (day.isFirstDay ? "--first-day " : "")
                        + (settings.string(.liars).map { "--liars \($0) " } ?? "")
                        + "--seed \(day.seed)")
            }
            let report = FleetDay(day).run { time in
                guard !settings.wantsJSON, time < day.length else { return }
                let (done, all) = (Int(time.seconds / 60), Int(day.length.seconds / 60))
                Console.note("(Simulated \(done) of \(all) minutes.)")
            }
            day.length = report.length
            if settings.wantsJSON {
                Console.line(json(report, of: day).text)
            } else {
                for sentence in sentences(report, of: day) { Console.sentence("  " + sentence) }
                if let caveat = caveat(about: report) { Console.note("(\(caveat))") }
            }
            if report.stalledCount > 0 { exitCode = max(exitCode, 2) }
            if report.violationCount + report.falseConvictionCount > 0 { exitCode = 3 }
        }
        return exitCode
    }

    private static func addAssumptions(of settings: Settings, to day: inout DaySettings) throws {
        if let load = try load(settings) { (day.chatLoad, day.hasBatch) = (load, false) }
        if let rate = try settings.number(.rate, in: 1...2_000) {
            day.setSpeed(tokensPerSecond: rate)
        }
        day.requestCount = try settings.integer(.requests, in: 1...10_000_000)
        day.liarsPerMillion = 10_000 * (try settings.integer(.liars, in: 0...100) ?? 1)
        day.liesPerMillion = try settings.number(.lies, in: 0...100).map { Int($0 * 10_000) }
        day.isFirstDay = settings.flag(.firstDay)
        guard day.requestCount == nil || day.hasBatch && day.model.shareCount == 1 else {
            throw UsageError("--requests needs a model that one car holds, and no --load.")
        }
        // A batch that ends is measured from its start, just after the cars have joined.
        if day.requestCount != nil { day.warmUp = .minutes(2) }
        day.outage = .minutes(try settings.integer(.outage, in: 0...1_440) ?? 0)
        // The cars need a while to learn how many requests make an hour.
        if day.outage > .zero { day.warmUp = .minutes(40) }
        guard let text = settings.string(.tokens) else { return }
        let counts = text.split(separator: "+", omittingEmptySubsequences: false).map {
            Int($0) ?? 0
        }
        guard counts.count == 2, counts.allSatisfy((1...8_000).contains) else {
            throw UsageError(
                "--tokens takes two counts up to 8000, such as 500+100, not '\(text)'.")
        }
        day.setTokenCounts(prompt: counts[0], response: counts[1])
    }

    /// The share of the delivered tokens that belongs to unfinished requests.
    private static func runningShare(_ report: DayReport) -> Double {
        min(1, Double(report.runningTokenCount) / max(1, report.total[.delivered]))
    }

    private static func caveat(about report: DayReport) -> String? {
        if report.total[.delivered] < 1 {
            return "Nothing was delivered. Too few cars may be parked to hold the whole model: "
                + "raise --nodes, or choose other hours."
        }
        guard runningShare(report) > 0.5 else { return nil }
        return "Most delivered tokens belong to unfinished requests, which may yet fail. For a "
            + "reliable figure, simulate a longer time."
    }

    private static func sentences(_ report: DayReport, of day: DaySettings) -> [String] {
        func share(_ use: DayReport.Use) -> String {
            decimal(100 * report.total.shareOfIdle(use), 1) + "%"
        }
        func spread(_ times: [Interval]) -> String {
            times.isEmpty ? "none" : SimulateRushCommand.spread(times)
        }
        func traffic(_ counts: [Int], _ percent: Int) -> String {
            size(UInt64(counts.percentile(percent) ?? 0))
        }
        let total = report.total
        let (parked, seconds) = (total.parkedCount, day.length.seconds)
        let gateway = [
            "the gateway: \(decimal(Double(report.gatewayByteCount) / seconds / 125_000, 1)) Mbit/s"
                + (day.model.shareCount > 1
                    ? ""
                    : ", and \(decimal(100 * report.gatewayTime.seconds / seconds, 0))% of a core")
        ]
        return [
            "\(decimal(total[.delivered] / seconds, 0)) tokens/s delivered, which is "
                + "\(share(.delivered)) of the idle compute and "
                + "\(decimal(100 * total[.delivered] / parked, 1))% of the parked",
            "finished responses: \(decimal(Double(report.promptTokenCount) / seconds, 0)) prompt "
                + "and \(decimal(Double(report.generatedTokenCount) / seconds, 0)) generated "
                + "tokens/s, which is \(decimal(100 * report.finishedShare, 1))% of the idle "
                + "compute",
            "the rest: small batches \(share(.smallBatches)), checks \(share(.checks)), lost work "
                + "\(share(.repeated)), unused \(share(.unused))",
            "owners' limits withhold \(decimal(100 * total[.withheld] / parked, 1))% of "
                + "the parked cars' compute, which is not counted as idle",
            "requests: \(report.completedCount) correct, \(report.wrongCount) falsified and not "
                + "caught, \(report.failedCount) failed, \(report.refusedCount) refused, "
                + "\(report.stalledCount) stalled",
            "still running: \(counted(report.runningCount, "request")), with "
                + "\(decimal(100 * runningShare(report), 0))% of the delivered tokens",
            "time to a chat's first token: \(spread(report.firstTokenTimes))",
            "time per later token: \(spread(report.laterTokenTimes))",
            "time to a refusal: \(spread(report.refusalTimes))",
            "traffic per car: median \(traffic(report.byteCounts, 50)), most "
                + "\(traffic(report.byteCounts, 100)); without activations, median "
                + traffic(report.overheadByteCounts, 50),
            "energy per car: median \(decimal(report.wattHours.percentile(50) ?? 0, 1)) Wh, most "
                + "\(decimal(report.wattHours.last ?? 0, 1)) Wh",
            "departures: \(report.departureCount); cars beyond an owner's limit: "
                + "\(report.violationCount)",
        ] + (day.hasBatch ? gateway : []) + (day.requestCount == nil ? [] : verdicts(report))
    }

    private static func verdicts(_ report: DayReport) -> [String] {
        let batch = report.batch
        let extra =
            Double(batch.checkCount + batch.recalledCount) / Double(max(1, batch.deliveredCount))
        return [
            "the batch\(batch.isFinished ? "" : " so far"): "
                + "\(counted(batch.deliveredCount, "response")), \(batch.wrongCount) of them "
                + "falsified; checks and recalls add \(decimal(100 * extra, 1))%",
            "convicted: \(report.convictedCount) of \(counted(report.liarCount, "liar")), and "
                + "\(report.falseConvictionCount) honest cars; false accusations refuted: "
                + "\(report.refutedCount)",
        ]
    }

    private static func json(_ report: DayReport, of day: DaySettings) -> JSONLine {
        func object(_ tally: DayReport.Tally) -> JSONLine {
            var line = JSONLine()
            for use in DayReport.Use.allCases { line.add("\(use)", Int(tally[use])) }
            return line
        }
        var line = JSONLine()
        line.add("seed", raw: String(day.seed))
        line.add("nodes", day.carCount)
        line.add("model", day.model.size.name)
        line.add("startSeconds", day.start.seconds)
        line.add("virtualSeconds", day.length.seconds)
        line.add("deliveredShare", report.total.shareOfIdle(.delivered))
        line.add("parkedShare", report.total[.delivered] / report.total.parkedCount)
        line.add("finishedShare", report.finishedShare)
        line.add("batchFinished", report.batch.isFinished)
        line.add("gatewaySeconds", report.gatewayTime.seconds)
        for (name, count) in [
            ("promptTokens", report.promptTokenCount),
            ("generatedTokens", report.generatedTokenCount),
            ("gatewayBytes", report.gatewayByteCount),
            ("promptsFinished", report.completedCount), ("promptsWrong", report.wrongCount),
            ("promptsFailed", report.failedCount), ("promptsRefused", report.refusedCount),
            ("promptsHung", report.stalledCount), ("departures", report.departureCount),
            ("limitsExceeded", report.violationCount), ("promptsRunning", report.runningCount),
            ("runningTokens", report.runningTokenCount),
            ("batchDelivered", report.batch.deliveredCount),
            ("batchWrong", report.batch.wrongCount),
            ("batchChecks", report.batch.checkCount), ("batchRecalled", report.batch.recalledCount),
            ("liars", report.liarCount), ("convictions", report.convictedCount),
            ("falseConvictions", report.falseConvictionCount),
            ("refutedAccusations", report.refutedCount),
        ] { line.add(name, count) }
        for (name, values) in [
            ("firstTokenSeconds", report.firstTokenTimes.map(\.seconds)),
            ("laterTokenSeconds", report.laterTokenTimes.map(\.seconds)),
            ("refusalSeconds", report.refusalTimes.map(\.seconds)),
            ("bytes", report.byteCounts.map(Double.init)),
            ("overheadBytes", report.overheadByteCounts.map(Double.init)),
            ("wattHours", report.wattHours),
        ] {
            line.add(name + "Median", raw: values.percentile(50).map { decimal($0, 2) } ?? "null")
            line.add(name + "95", raw: values.percentile(95).map { decimal($0, 2) } ?? "null")
            line.add(name + "Max", raw: values.max().map { decimal($0, 2) } ?? "null")
        }
        line.add("tokens", raw: object(report.total).text)
        line.add("periodSeconds", DayReport.periodLength.seconds)
        line.add("periods", report.periods.map(object))
        return line
    }
}
