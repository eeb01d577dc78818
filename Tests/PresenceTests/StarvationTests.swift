import Presence
import Primitives
import Testing

@Suite struct `a node of low priority` {
    @Test(arguments: PresencePolicy.Mode.allCases)
    func `is starved only by a full load that lasts`(mode: PresencePolicy.Mode) {
        var (policy, signals) = (PresencePolicy(), Signals())
        policy.mode = mode
        var core = PresenceCore(policy: policy, at: .origin)
        for (second, load) in [(0, 60), (10, 100), (14, 100), (15, 100), (16, 60)] {
            signals.foreignLoadPercent = load
            _ = core.observe(signals, at: .origin + .seconds(second))
            #expect(core.isStarved == ([.auto, .never].contains(mode) && second == 15))
        }
    }
}
