import JSON
import Primitives
import Simulation

/// `bored simulate --rush`: simulates a large swarm under load and commuter churn.
enum SimulateRushCommand {
    static let option = OptionSpecification(
        .rush, .value("N"),
        "simulate a rush hour at half load; N of the nodes are complete, and the rest run only "
            + "the DHT"
    )

    static func run(_ settings: Settings, completeCount: Int) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let load = try SimulateDayCommand.load(settings) ?? 0.5
        var exitCode: Int32 = 0
        for offset in 0..<(try settings.integer(.seeds, in: 1...1_000_000) ?? 1) {
            var world = try SimulateCommand.worldSettings(settings, seed: first &+ UInt64(offset))
            let lightCount = world.nodeCount - completeCount
            guard lightCount >= 0 else { throw UsageError("--rush can't be more than --nodes.") }
            world.nodeCount = completeCount
            if world.isCalm { world.lossPerMillion = 0 }
            if !settings.wantsJSON {
                Console.line(SimulateCommand.repeatCommand(settings, seed: world.seed))
            }
            let report = RushHour(world, lightCount: lightCount, load: load).run()
            if settings.wantsJSON {
                Console.line(json(report, seed: world.seed).text)
            } else {
                for sentence in sentences(report) { Console.sentence("  " + sentence) }
            }
            if report.wrong != nil { exitCode = 3 }
        }
        return exitCode
    }

    static func spread(_ times: [Interval]) -> String {
        "median \(decimal(times.percentile(50)?.seconds ?? 0, 2)) s, 95th percentile "
            + "\(decimal(times.percentile(95)?.seconds ?? 0, 2)) s"
    }

    private static func sentences(_ report: RushHourReport) -> [String] {
        [
            "\(report.departureCount) departures; \(decimal(100 * report.load, 0))% of the "
                + "capacity in use",
            "prompts: \(report.finishedCount) completed, \(report.failedCount) failed",
            "time to form a chain: \(spread(report.chainTimes))",
            "time to complete: \(spread(report.responseTimes))",
            "time of a lookup: \(spread(report.lookupTimes))",
            "searches for a less popular model: \(report.nicheSearches.foundCount) of "
                + "\(report.nicheSearches.count) found all layers at the first try",
            "DHT queries per node: median \(report.queryCounts.percentile(50) ?? 0), most "
                + "\(report.queryCounts.last ?? 0)",
            "per node: \(decimal(report.bytesPerSecond, 0)) B/s sent and received, "
                + "\(decimal(report.sessionCount, 0)) sessions, "
                + "\(decimal(report.tableCount, 0)) routing table entries",
        ] + (report.wrong.map { ["wrong: \($0)"] } ?? [])
    }

    private static func json(_ report: RushHourReport, seed: UInt64) -> JSONLine {
        var line = JSONLine()
        line.add("seed", raw: String(seed))
        line.add("fault", raw: report.wrong.map { JSONText.quoted($0) } ?? "null")
        line.add("departures", report.departureCount)
        line.add("load", report.load)
        line.add("promptsFinished", report.finishedCount)
        line.add("promptsFailed", report.failedCount)
        for (name, times) in [
            ("chain", report.chainTimes), ("response", report.responseTimes),
            ("lookup", report.lookupTimes),
        ] {
            line.add(name + "SecondsMedian", times.percentile(50)?.seconds ?? 0)
            line.add(name + "Seconds95", times.percentile(95)?.seconds ?? 0)
        }
        line.add("nicheSearches", report.nicheSearches.count)
        line.add("nicheSearchesFound", report.nicheSearches.foundCount)
        line.add("queriesMedian", report.queryCounts.percentile(50) ?? 0)
        line.add("queriesMost", report.queryCounts.last ?? 0)
        line.add("bytesPerNodeSecond", report.bytesPerSecond)
        line.add("sessions", report.sessionCount)
        line.add("tableEntries", report.tableCount)
        return line
    }
}
