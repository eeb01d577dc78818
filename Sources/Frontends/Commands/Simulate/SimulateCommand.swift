import JSON
import Platform
import Primitives
import Simulation

/// `bored simulate`: runs the production node code in a simulated network, in virtual time.
enum SimulateCommand: Command {
    static let specification = CommandSpecification(
        "simulate", "simulate a mesh in virtual time, with fault injection",
        options: [
            .init(.nodes, .value("N"), "number of nodes (default: 100, or 4 with --like)"),
            .init(.seed, .value("S"), "seed for a reproducible run", standard: "1"),
            .init(.seeds, .value("N"), "number of runs, starting at --seed", standard: "1"),
            .init(.minutes, .value("M"), "virtual minutes of fault injection", standard: "1"),
            .init(.loss, .value("PERCENT"), "maximum packet loss", standard: "5"),
            .init(.layers, .value("N"), "layers in the simulated model", standard: "8"),
            .init(.view, .value("N"), "neighbors in a node's active view"),
            .init(.calm, .flag, "inject no faults"),
            .init(
                .lose, .value("SECONDS"), "interval at which a serving node is killed or paused"),
            .init(
                .commute, .flag,
                "compress a day into --minutes; twice, half the nodes leave within an hour"),
            .init(
                .rest, .flag,
                "measure node traffic during one hour without requests"),
            .init(
                .metered, .value("PERCENT"), "with --rest, share of nodes on metered links",
                standard: "25"),
            SimulateRushCommand.option,
            .init(.curves, .flag, "use real signatures and key exchange instead of a keyed hash"),
        ] + SimulateInternetCommand.options + SimulateLiarsCommand.options
            + SimulateHomeCommand.options + SimulateDayCommand.options + [.config, .json],
        notes: [
            "exit codes: 0 converged (with --like: responded), 2 did not, 3 wrong result.",
            "With --cars: 2 if a request stalled, 3 if a car went beyond its owner's limits or",
            "an honest one was convicted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        if let hours = settings.string(.cars) {
            return try SimulateDayCommand.run(settings, hours: hours)
        }
        if settings.string(.load) != nil, settings.string(.rush) == nil {
            throw UsageError("--load needs --cars or --rush.")
        }
        for name in [OptionName.rate, .tokens, .outage, .requests, .lies, .firstDay]
        where settings.typedNames.contains(name) {
            throw UsageError("--\(name) needs --cars.")
        }
        if settings.string(.like) != nil { return try SimulateHomeCommand.run(settings) }
        if let count = try settings.integer(.rush, in: 2...100_000) {
            return try SimulateRushCommand.run(settings, completeCount: count)
        }
        if settings.flag(.rest) { return try SimulateRestCommand.run(settings) }
        if settings.flag(.internet) || settings.flag(.coarse) {
            return try SimulateInternetCommand.run(settings)
        }
        if let percent = try settings.integer(.liars, in: 0...100) {
            return try SimulateLiarsCommand.run(settings, percent: percent)
        }
        if settings.flag(.commute) { return try SimulateCommuteCommand.run(settings) }
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        var exitCode: Int32 = 0
        for offset in 0..<count {
            let world = try worldSettings(settings, seed: first &+ UInt64(offset))
            let command = repeatCommand(settings, seed: world.seed)
            if !settings.wantsJSON { Console.line(command) }
            let report = World(world).run()
            print(report, seed: world.seed, settings)
            exitCode = max(exitCode, report.verdict.exitCode)
        }
        return exitCode
    }

    static func worldSettings(_ settings: Settings, seed: UInt64) throws -> WorldSettings {
        let nodeCount = try settings.integer(.nodes, in: 2...100_000) ?? 100
        var world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.roughFor = .seconds(Int(60 * (try settings.number(.minutes, in: 0...10_000) ?? 1)))
        world.lossPerMillion = Int(10_000 * (try settings.number(.loss, in: 0...50) ?? 5))
        world.layerCount = try settings.integer(.layers, in: 1...256) ?? 8
        world.isCalm = settings.flag(.calm)
        world.usesRealCurves = settings.flag(.curves)
        if let seconds = try settings.number(.lose, in: 0.01...10_000) {
            world.stageLossInterval = .milliseconds(Int(1_000 * seconds))
        }
        if let view = try settings.integer(.view, in: 2...64) {
            world.activeViewCount = view
            world.neighbourhoodCount = 4 * view
        }
        return world
    }

    /// The `bored simulate` command line that reproduces one simulation run, with its seed and only
    /// the relevant options.
    static func repeatCommand(_ settings: Settings, seed: UInt64) -> String {
        let home = SimulateHomeCommand.options.map(\.name)
        let isHome = settings.string(.like) != nil
        var words = ["bored simulate"]
        for option in settings.command.options
        where ![.seed, .seeds, .json].contains(option.name)
            && (option.name == .nodes || home.contains(option.name) == isHome)
        {
            guard let value = settings.string(option.name) else { continue }
            words.append(option.kind == .flag ? "--\(option.name)" : "--\(option.name) \(value)")
        }
        return (words + ["--seed \(seed)"]).joined(separator: " ")
    }

    private static func print(_ report: WorldReport, seed: UInt64, _ settings: Settings) {
        let words: String
        switch report.verdict {
        case .converged: words = "converged"
        case .stuck(let what): words = "stuck: \(what)"
        case .wrong(let what): words = "wrong: \(what)"
        }
        let digest = String(report.digest, radix: 16)
        guard settings.wantsJSON else {
            Console.sentence(
                "  \(words) \(decimal(report.healSeconds, 0)) s after faults ended; digest "
                    + "\(digest); \(report.eventCount) events, \(report.crashCount) crashes, "
                    + "\(report.partitionCount) partitions; prompts: \(report.promptsFinished) "
                    + "completed, \(report.promptsFailed) failed (\(report.promptsFailedCovered) "
                    + "with all layers available); \(report.stagesLostCount) stages lost, longest "
                    + "stall \(decimal(report.longestStallSeconds, 1)) s; "
                    + "\(report.bytesPerNodeSecond) B/s per node")
            return
        }
        var line = JSONLine()
        line.add("seed", raw: String(seed))
        line.add("verdict", words)
        line.add("digest", digest)
        line.add("healSeconds", report.healSeconds)
        line.add("virtualSeconds", report.virtualSeconds)
        line.add("events", raw: String(report.eventCount))
        line.add("datagrams", raw: String(report.datagramCount))
        line.add("crashes", report.crashCount)
        line.add("partitions", report.partitionCount)
        line.add("promptsFinished", report.promptsFinished)
        line.add("promptsFailed", report.promptsFailed)
        line.add("promptsFailedCovered", report.promptsFailedCovered)
        line.add("stagesLost", report.stagesLostCount)
        line.add("longestStallSeconds", report.longestStallSeconds)
        line.add("bytesPerNodeSecond", report.bytesPerNodeSecond)
        Console.line(line.text)
    }
}

/// `bored simulate --commute`: simulates a day with two rush hours, in each of which half the nodes
/// leave.
enum SimulateCommuteCommand {
    static func run(_ settings: Settings) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        var exitCode: Int32 = 0
        for offset in 0..<count {
            let commute = try commuteSettings(settings, seed: first &+ UInt64(offset))
            let seed = commute.world.seed
            if !settings.wantsJSON {
                Console.line(SimulateCommand.repeatCommand(settings, seed: seed))
            }
            let start = SystemClock.now()
            let report = Commute(commute).run()
            let took = SystemClock.now().since(start)
            print(report, seed: seed, took: took.seconds, settings)
            exitCode = max(exitCode, report.exitCode)
        }
        return exitCode
    }

    private static func commuteSettings(
        _ settings: Settings, seed: UInt64
    ) throws -> CommuteSettings {
        let world = try SimulateCommand.worldSettings(settings, seed: seed)
        var commute = CommuteSettings(nodeCount: world.nodeCount, seed: seed)
        commute.world.layerCount = world.layerCount
        commute.world.usesRealCurves = world.usesRealCurves
        commute.world.activeViewCount = world.activeViewCount
        commute.world.neighbourhoodCount = world.neighbourhoodCount
        commute.lossPerMillion = settings.flag(.calm) ? 0 : world.lossPerMillion
        let minutes = try settings.number(.minutes, in: 0.1...10_000) ?? 1
        commute.hour = .milliseconds(Int(minutes * 60_000 / 24))
        // Keep the load per node constant, whatever the number of nodes.
        commute.promptInterval = .milliseconds(max(1, 60_000 / world.nodeCount))
        return commute
    }

    private static func print(
        _ report: CommuteReport, seed: UInt64, took: Double, _ settings: Settings
    ) {
        guard !settings.wantsJSON else { return Console.line(object(report, seed, took).text) }
        let verdict = report.fault.map { "WRONG: \($0)" } ?? "passed"
        let share = decimal(Double(report.failedPerMillion) / 10_000, 3)
        Console.sentence(
            "  \(verdict); \(report.departures) departures (\(report.suddenDepartures) abrupt); "
                + "prompts: \(report.promptsFinished) of \(report.promptsAsked) completed, "
                + "\(report.promptsGoneWithEntry) lost with their entry, "
                + "\(report.promptsUncovered) failed on missing layers (\(share)%), "
                + "\(report.promptsFailedCovered) failed otherwise")
        Console.sentence(
            "  some layer had no holder for \(decimal(report.uncoveredSeconds, 1)) of "
                + "\(decimal(report.virtualSeconds, 0)) s; \(report.placementMoves) placement "
                + "moves; per node per hour: gossip \(kilobytes(report.gossipBytesPerNodeHour)), "
                + "DHT \(kilobytes(report.dhtBytesPerNodeHour)), requests "
                + "\(kilobytes(report.requestBytesPerNodeHour)), total with overhead "
                + "\(kilobytes(report.bytesPerNodeHour)); digest "
                + String(report.digest, radix: 16) + "; \(decimal(took, 0)) s")
    }

    private static func kilobytes(_ count: Int) -> String {
        "\(decimal(Double(count) / 1_000, 0)) kB"
    }

    private static func object(_ report: CommuteReport, _ seed: UInt64, _ took: Double) -> JSONLine
    {
        var line = JSONLine()
        line.add("seed", raw: String(seed))
        line.add("fault", raw: report.fault.map { JSONText.quoted($0) } ?? "null")
        line.add("digest", String(report.digest, radix: 16))
        line.add("nodes", report.nodeCount)
        line.add("virtualSeconds", report.virtualSeconds)
        line.add("departures", report.departures)
        line.add("suddenDepartures", report.suddenDepartures)
        line.add("promptsAsked", report.promptsAsked)
        line.add("promptsFinished", report.promptsFinished)
        line.add("promptsGoneWithEntry", report.promptsGoneWithEntry)
        line.add("promptsUncovered", report.promptsUncovered)
        line.add("promptsFailedCovered", report.promptsFailedCovered)
        line.add("promptsHung", report.promptsHung)
        line.add("failedPerMillion", report.failedPerMillion)
        line.add("stagesLeaked", report.stagesLeaked)
        line.add("uncoveredSeconds", report.uncoveredSeconds)
        line.add("placementMoves", report.placementMoves)
        line.add("gossipBytesPerNodeHour", report.gossipBytesPerNodeHour)
        line.add("dhtBytesPerNodeHour", report.dhtBytesPerNodeHour)
        line.add("pieceBytesPerNodeHour", report.pieceBytesPerNodeHour)
        line.add("requestBytesPerNodeHour", report.requestBytesPerNodeHour)
        line.add("bytesPerNodeHour", report.bytesPerNodeHour)
        line.add("seconds", took)
        return line
    }
}
