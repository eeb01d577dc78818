import Presence
import Primitives
import Testing
import Wire

/// The run mode in which a node serves its circle while its computer is in use.
@Suite struct CircleModeTests {
    @Test func `a limit that the owner set outranks a reason that only stops outsiders`() {
        var policy = PresencePolicy()
        (policy.mode, policy.dailyByteLimit) = (.circle, 100)
        policy.explicitLimits = [.dataBudgetSpent, .foreignLoad]
        var (core, signals) = (PresenceCore(policy: policy, at: .origin), Signals())
        signals.isCharging = false
        _ = core.observe(signals, at: .origin)
        #expect(core.presence == .notCharging)
        signals.trafficByteCount = 100
        _ = core.observe(signals, at: .origin)
        #expect(core.presence == .dataBudgetSpent)
        let partial = Set(policy.reasonsForOutsidersOnly)
        #expect(partial.isSuperset(of: [.notCharging, .foreignLoad]))
        #expect(partial.isDisjoint(with: [.dataBudgetSpent, .paused]))
    }
}
