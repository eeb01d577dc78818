import Primitives
import Tasks
import Testing

/// Tests how a client keeps a pool supplied, and what it does with tasks that fail.
struct TaskFeedTests {
    /// A pool whose oldest task ends with the next of some given results.
    private final class ScriptedPool: TaskPool {
        var demand = 2
        var open: [Int] = []
        var results: [Result<TaskResult, TaskFailure>] = []

        func submit(_ task: TaskBundle, number: Int) { open.append(number) }

        func next(within time: Interval) -> FinishedTask? {
            guard !results.isEmpty else { return nil }
            return FinishedTask(
                number: open.removeFirst(), result: results.removeFirst(), worker: "desk")
        }

        func close() {}
    }

    private let pool = ScriptedPool()
    private let task = TaskBundle(
        program: TaskProgram(kind: TaskKind(0), digest: Blob([]).reference.digest), parameters: [])

    private func feed(_ retry: LocalRetry) -> TaskFeed<String, UInt64> {
        TaskFeed(pool, retry: retry) { $1.status == 0 ? $1.work : nil }
    }

    @Test func `tasks beyond the demand wait until there is room`() {
        var feed = feed(.never)
        for name in ["a", "b", "c", "d", "e"] { feed.add(task, for: name) }
        #expect(pool.open.count == 2 && !feed.hasRoom)
        pool.demand = 3
        #expect(feed.next(within: .zero) == nil && pool.open.count == 3)
        pool.results = (1...5).map { .success(TaskResult(work: $0)) }
        var done: [String] = []
        while case (let name, .done(let work), "desk")? = feed.next(within: .zero) {
            done.append("\(name)\(work)")
            #expect(pool.open.count == min(3, 5 - done.count))
        }
        #expect(done == ["a1", "b2", "c3", "d4", "e5"] && feed.isEmpty && feed.hasRoom)
    }

    @Test(arguments: [
        (LocalRetry.never, 0), (.unusableResults, 1), (.unusableOrDisputedResults, 2), (.always, 5),
    ])
    func `each policy retries its own failures locally`(retry: LocalRetry, count: Int) {
        pool.results = [
            .success(TaskResult(status: 1, work: 0)), .failure(.noAgreement),
            .failure(.noWorker(nil)), .failure(.noSecondWorker), .failure(.gaveUp("no memory")),
        ]
        var feed = feed(retry)
        for index in 0..<5 {
            feed.add(task, for: "")
            switch feed.next(within: .zero)?.outcome {
            case .retryLocally: #expect(index < count)
            case .failed: #expect(index >= count)
            case .done, nil: Issue.record("task \(index) did not fail")
            }
        }
    }
}
