import JSON
import Primitives
import Simulation
import Trust

/// `bored simulate --liars`: compares the verification modes on the same simulated swarms with
/// dishonest nodes.
enum SimulateLiarsCommand {
    static let options: [OptionSpecification] = [
        .init(.liars, .value("PERCENT"), "share of nodes that falsify 10% of their steps"),
        .init(
            .patient, .flag, "with --liars, these nodes are honest for the first half of the run"),
    ]

    private static let ways: [(name: String, check: TrustSettings.Check, perMillion: Int)] = [
        ("none", .none, 0), ("spot 2 %", .spot, 20_000), ("spot 10 %", .spot, 100_000),
        ("twice", .twice, 0),
    ]

    static func run(_ settings: Settings, percent: Int) throws -> Int32 {
        let first = try settings.seed(.seed) ?? 1
        let count = try settings.integer(.seeds, in: 1...1_000_000) ?? 1
        var exitCode: Int32 = 0
        for way in ways {
            let reports = try (0..<count).map { offset in
                var world = try SimulateCommand.worldSettings(
                    settings, seed: first &+ UInt64(offset))
                world.trust.check = way.check
                world.trust.leastChecksPerMillion = way.perMillion
                return World.liars(world, percent: percent, isPatient: settings.flag(.patient))
            }
            func sum(_ part: (LiarReport) -> Int) -> Int { reports.reduce(0) { $0 + part($1) } }
            let work = reports.reduce(0) { $0 + $1.workPerRow } / Double(count)
            let (wrong, framed) = (sum(\.wrongTextCount), sum(\.falseConvictionCount))
            let fault = reports.compactMap(\.fault).first
            if fault != nil || framed > 0 || (way.check == .twice && wrong > 0) { exitCode = 3 }
            guard settings.wantsJSON else {
                Console.sentence(
                    "\(way.name): \(wrong) of \(sum(\.textCount)) responses wrong, "
                        + "\(sum(\.failedCount)) prompts failed; work \(decimal(work, 2)); "
                        + "evidence against dishonest nodes \(sum(\.convictionCount)), against "
                        + "honest nodes \(framed)"
                        + (fault.map { "; \($0)" } ?? ""))
                continue
            }
            var line = JSONLine()
            line.add("check", way.name)
            line.add("texts", sum(\.textCount))
            line.add("wrongTexts", wrong)
            line.add("promptsFailed", sum(\.failedCount))
            line.add("work", work)
            line.add("convictions", sum(\.convictionCount))
            line.add("falseConvictions", framed)
            line.add("fault", raw: fault.map { JSONText.quoted($0) } ?? "null")
            Console.line(line.text)
        }
        return exitCode
    }
}
