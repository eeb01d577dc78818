import Primitives
import Simulation
import TestFigures
import Testing
import Trust

/// Simulates worlds in which a fifth of all nodes falsify a tenth of their steps.
@Suite(.slow) struct LiarTests {
    private func report(_ check: TrustSettings.Check, seed: UInt64, isCalm: Bool = true)
        -> LiarReport
    {
        var settings = WorldSettings(nodeCount: 30, seed: seed)
        (settings.isCalm, settings.trust.check) = (isCalm, check)
        let report = World.liars(settings, percent: 20, isPatient: false)
        show("seed \(seed), \(check): \(report)")
        #expect(report.fault == nil && report.falseConvictionCount == 0, "seed \(seed)")
        return report
    }

    @Test func `spot checks prevent most wrong responses`() {
        let (none, spot) = (report(.none, seed: 1), report(.spot, seed: 1))
        #expect(none.wrongTextCount > 10 && spot.wrongTextCount * 5 < none.wrongTextCount)
        #expect(spot.convictionCount > 0 && spot.textCount > 80)
    }

    @Test(arguments: 1...UInt64(3))
    func `a response computed twice is never wrong, even under faults`(seed: UInt64) {
        let report = report(.twice, seed: seed, isCalm: false)
        #expect(report.wrongTextCount == 0 && report.textCount > 20 && report.convictionCount > 0)
    }
}
