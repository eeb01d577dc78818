import Presence
import Primitives
import Testing
import Wire

/// Tests how the hours and traffic limit of a fleet's policy combine with the owner's.
@Suite struct FleetLimitTests {
    @Test func `work ends before a large allowance does, and the node then saves traffic`() {
        var (core, signals) = (PresenceCore(policy: PresencePolicy(), at: .origin), Signals())
        core.policy.fleet = FleetLimits(hours: [], dailyByteLimit: 1_024 << 20)
        for (mebibytes, isSpent) in [(991 as UInt64, false), (992, true), (0, false)] {
            signals.trafficByteCount = mebibytes << 20
            _ = core.observe(signals, at: .origin)
            #expect((core.presence == .dataBudgetSpent) == isSpent && core.isLineSpared == isSpent)
        }
    }

    @Test(arguments: [PresencePolicy.Mode.always, .auto, .circle])
    func `a node works only when both its owner and its fleet allow it`(mode: PresencePolicy.Mode) {
        var policy = PresencePolicy()
        (policy.mode, policy.hours) = (mode, [Hours(start: 0, end: 120)])
        policy.explicitLimits = [.outsideHours]
        var core = PresenceCore(policy: policy, at: .origin)
        core.policy.fleet = FleetLimits(hours: [Hours(start: 60, end: 180)], dailyByteLimit: 100)
        func verdict(minute: Int, traffic: UInt64 = 0, pause: Pause? = nil) -> Presence {
            var signals = Signals()
            (signals.minuteOfDay, signals.trafficByteCount, signals.pause) = (
                minute, traffic, pause
            )
            _ = core.observe(signals, at: .origin)
            return core.presence
        }
        #expect(
            [30, 90, 150].map { verdict(minute: $0) } == [.outsideHours, .idle, .outsideHours])
        #expect(verdict(minute: 90, pause: .untilResumed) == .paused)
        #expect(verdict(minute: 90, traffic: 100) == .dataBudgetSpent)
        #expect(!policy.reasonsForOutsidersOnly.contains(.dataBudgetSpent))
        let held = core.judgements(at: .origin).filter { $0.outcome == .held }
        #expect(held.map { $0.remedy.contains("fleet's operator") } == [true])
        core.policy.fleet = FleetLimits()
        #expect(verdict(minute: 30, traffic: 100) == .idle)
    }
}
