import JSON
import Primitives
import Simulation

/// `bored simulate --internet` and `--coarse`: simulates a swarm spread around the world.
enum SimulateInternetCommand {
    static let options: [OptionSpecification] = [
        .init(
            .internet, .flag,
            "simulate nodes in ten cities, with NAT and churn; also works with --rest"),
        .init(
            .idealLinks, .flag,
            "with --internet: no rate limits, queues, packet loss or outages on access links"),
        .init(
            .public, .value("PERCENT"),
            "with --internet: share of nodes that anyone can reach (default: 20)"),
        .init(.coarse, .flag, "simulate only lookups, with up to two million nodes"),
    ]

    static func run(_ settings: Settings) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        var exitCode: Int32 = 0
        for seed in (0..<count).lazy.map({ first &+ UInt64($0) }) {
            var line = JSONLine()
            line.add("seed", raw: String(seed))
            var sentences: [String]
            if settings.flag(.coarse) {
                let nodeCount = try settings.integer(.nodes, in: 2...2_000_000) ?? 100_000
                let lookups = CoarseWorld(.init(nodeCount: nodeCount, seed: seed)).run()
                sentences = [describe(lookups, in: &line)]
            } else {
                var world = try SimulateCommand.worldSettings(settings, seed: seed)
                world.hasAccessLinks = !settings.flag(.idealLinks)
                world.publicPerMillion = try settings.number(.public, in: 0...100).map {
                    Int($0 * 10_000)
                }
                let report = Internet(world).run()
                sentences = [describe(report.lookups, in: &line)]
                sentences += describe(report, in: &line)
                if report.wrong != nil { exitCode = 3 }
            }
            if settings.wantsJSON {
                Console.line(line.text)
                continue
            }
            Console.line(SimulateCommand.repeatCommand(settings, seed: seed))
            for sentence in sentences { Console.sentence("  " + sentence) }
        }
        return exitCode
    }

    private static func describe(_ lookups: LookupFigures, in line: inout JSONLine) -> String {
        line.add("lookups", lookups.count)
        line.add("lookupsFound", lookups.foundCount)
        line.add("hops", lookups.meanHopCount)
        return "lookups: \(lookups.foundCount) of \(lookups.count) found their node, in "
            + "\(decimal(lookups.meanHopCount, 2)) hops on average"
    }

    private static func describe(_ report: InternetReport, in line: inout JSONLine) -> [String] {
        let (median, most) = (report.chainTime(percent: 50), report.chainTime(percent: 95))
        line.add("fault", raw: report.wrong.map { JSONText.quoted($0) } ?? "null")
        line.add("promptsFinished", report.promptsFinished)
        line.add("promptsFailed", report.promptsFailed)
        line.add("chainSecondsMedian", median.seconds)
        line.add("chainSeconds95", most.seconds)
        line.add("outages", report.outageCount)
        line.add("falselyOpen", report.falselyOpenCount)
        line.add("gossipBytesPerNodeSecond", report.gossipBytesPerSecond)
        line.add("bytesPerNodeSecond", report.bytesPerSecond)
        line.add("uncoveredSeconds", report.uncoveredSeconds)
        let sentences = [
            "prompts: \(report.promptsFinished) completed, \(report.promptsFailed) failed; time to "
                + "form a chain: median \(decimal(median.seconds, 2)) s, 95th percentile "
                + "\(decimal(most.seconds, 2)) s",
            "per node: \(decimal(report.gossipBytesPerSecond, 0)) B/s of gossip sent, "
                + "\(decimal(report.bytesPerSecond, 0)) B/s sent and received in total",
            "mobile link outages: \(report.outageCount)",
            "nodes that wrongly report being publicly reachable: \(report.falselyOpenCount)",
            "city-wide outage: some layer had no holder for \(report.uncoveredSeconds) s",
        ]
        return sentences + (report.wrong.map { ["wrong: \($0)"] } ?? [])
    }
}
