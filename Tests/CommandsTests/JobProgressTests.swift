import Commands
import Primitives
import TaskRunning
import Testing

/// Tests the parts of `bored job run` that do no I/O: index lists, the rate and the job's map.
struct JobProgressTests {
    @Test(arguments: [
        ("0-255", "0-255", 256), ("10-20, 5 ,1\r", "1,5,10-20", 13), ("3-6,1-4,7,7", "1-7", 7),
        ("4294967295", "4294967295", 1), ("1-1000000000", "1-1000000000", 1_000_000_000),
    ])
    func `lists of indexes are sorted and merged`(typed: String, text: String, count: Int) throws {
        let indexes = try JobIndexes(parsing: typed)
        #expect(indexes.text == text && indexes.count == count)
    }

    @Test(arguments: ["", "1,", "-1", "5-3", "1-2-3", "0..9", "x", "4294967296", "0-1000000000"])
    func `malformed and overlong lists of indexes are refused`(typed: String) {
        #expect(throws: UsageError.self) { try JobIndexes(parsing: typed) }
    }

    @Test func `the rate ignores resumed tasks and follows a change of pace`() {
        var now = Instant.origin
        var progress = RunProgress(taskCount: 1_000, resumedCount: 400, at: now)
        #expect(progress.words(at: now) == "400 of 1000")
        for _ in 0..<400 {
            now = now + .milliseconds(250)
            progress.add(succeeded: true, at: now)
        }
        #expect(progress.words(at: now) == "800 of 1000, 4.0/s, 50 s left")
        for number in 0..<100 {
            now = now + .seconds(4)
            progress.add(succeeded: number > 0, at: now)
        }
        #expect(progress.words(at: now) == "899 of 1000, 1 failed, 15.0/min, 7 min left")
    }

    @Test func `the map shows each task's state and worker`() throws {
        var map = JobMap(try JobIndexes(parsing: "1,5,10-21"))
        for index in [1, 2] { map.addResumed(index) }
        for index in [5] + Array(10...20) { map.start(index) }
        map.fail(5)
        for index in 10...19 { map.finish(index, by: "node \(index % 9)") }
        #expect(map.text == "=!01234567*0>.")
        #expect(map.workers.map(\.doneCount) == [2, 1, 1, 1, 1, 1, 1, 1])
    }

    @Test func `the map of a long job has a bounded number of cells`() {
        var map = JobMap(JobIndexes([1...1_000_000_000]))
        map.addResumed(first: 2 * map.tasksPerCell + 1)
        map.start(1_000_000_000)
        #expect(map.text == "==" + String(repeating: ".", count: 1_021) + ">")
    }
}
