import Primitives
import Runtime
import Testing

/// Tests how often a node compares its weights with their hashes.
struct WeightCheckScheduleTests {
    @Test(arguments: [(1, 60), (10, 500)])
    func `a doubt during or after a check waits for a pause`(seconds: Int, pause: Int) {
        var (schedule, now) = (WeightCheckSchedule(), Instant.origin + .seconds(1))
        let model = Digest(.zero)
        #expect(schedule.nextDeadline == .never)
        schedule.doubt(model, because: .disputed)
        #expect(schedule.start(at: now)?.model == model)
        for _ in 0..<3 { schedule.doubt(model, because: .notFinite) }
        now = now + .seconds(seconds)
        #expect(schedule.start(at: now)?.model == nil)
        schedule.finish(at: now)
        #expect(schedule.start(at: now)?.model == nil)
        #expect(schedule.nextDeadline == now + .seconds(pause))
        now = schedule.nextDeadline
        #expect(schedule.start(at: now)?.cause == .notFinite)
        schedule.finish(at: now)
        #expect(schedule.nextDeadline == .never)
    }
}
