import Commands
import Primitives
import TaskRunning
import Testing

/// Tests the progress line and time estimate of a batch.
struct BatchProgressTests {
    @Test(arguments: [
        (UInt64(1), 20, "40 of 120, 4 s left"), (60, 20, "40 of 120, 4 min left"),
        (3_000, 20, "40 of 120, 3 h 20 min left"), (86_400, 20, "40 of 120, 4 days left"),
        (60, 0, "20 of 120"), (60, 100, "120 of 120"),
    ])
    func `the time left follows the pace of this run, not what was done before`(
        seconds: UInt64, count: Int, words: String
    ) {
        let start = Instant(nanoseconds: 5)
        var progress = RunProgress(taskCount: 120, resumedCount: 20, at: start)
        for _ in 0..<count { progress.add(succeeded: true, at: start) }
        #expect(progress.words(at: start + .seconds(Int(seconds)), showsRate: false) == words)
    }
}
