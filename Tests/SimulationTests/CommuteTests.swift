import Primitives
import Simulation
import TestFigures
import Testing

/// Runs a day of commuting in a small world, with each hour compressed to four seconds.
@Suite(.slow) struct CommuteTests {
    private func settings(seed: UInt64) -> CommuteSettings {
        var settings = CommuteSettings(nodeCount: 14, seed: seed)
        settings.hour = .seconds(4)
        settings.world.layersPerNode = 4
        return settings
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `no request is wrong, hung or leaked when half of the nodes commute`(
        seed: UInt64
    ) {
        let report = Commute(settings(seed: seed)).run()
        show(
            "commute: seed \(seed): \(report.departures) departures, \(report.promptsFinished) of",
            "\(report.promptsAsked) prompts, uncovered \(report.uncoveredSeconds) s, gossip",
            "\(report.gossipBytesPerNodeHour / 1_000) kB per node and hour")
        let repeated = "bored simulate --commute --nodes 14 --seed \(seed)"
        #expect(report.fault == nil, "\(repeated): \(report.fault ?? "")")
        #expect(report.departures >= 10)
        #expect(report.promptsFinished > 20)
    }

    @Test func `the same seed reproduces the same day`() {
        let (one, again) = (Commute(settings(seed: 3)).run(), Commute(settings(seed: 3)).run())
        #expect(one == again)
    }
}
