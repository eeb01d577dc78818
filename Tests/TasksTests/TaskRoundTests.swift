import Foundation
import Primitives
import Tasks
import Testing

/// Tests jobs that submit equal tasks in rounds, and wait for all results of each round.
@Suite struct TaskRoundTests {
    @Test(arguments: [4, 8])
    func `tasks spread evenly over workers that are found one by one`(taskCount: Int) {
        let rig = TaskRig(workerCount: 4)
        for (index, worker) in rig.workers.enumerated() {
            (worker.taskTime, worker.foundAt) = (.seconds(20), rig.now + .seconds(index))
        }
        let job = rig.start(taskCount: taskCount)
        #expect(rig.finish(job) < .seconds(5 * taskCount + 4))
        for worker in rig.workers { worker.served = [] }
        rig.submit(taskCount: taskCount, to: job)
        #expect(rig.finish(job) < .seconds(5 * taskCount + 1) && job.isRight)
        #expect(rig.workers.allSatisfy { $0.served.count == taskCount / 4 })
    }

    @Test func `tasks of ten minutes are duplicated only in the first round`() {
        let rig = TaskRig(workerCount: 8)
        for worker in rig.workers { worker.taskTime = .minutes(10) }
        let job = rig.start(taskCount: 2)
        #expect(rig.finish(job) < .seconds(601))
        let duplicated = rig.client.core.output.counters.duplicated
        rig.submit(taskCount: 2, to: job)
        #expect(rig.finish(job) < .seconds(601) && job.isRight)
        #expect(duplicated <= 4 && rig.client.core.output.counters.duplicated == duplicated)
    }

    @Test func `a spare worker takes over from a killed one within seconds`() {
        let rig = TaskRig(workerCount: 3)
        for worker in rig.workers { worker.taskTime = .seconds(20) }
        let job = rig.start(taskCount: 2)
        rig.finish(job)
        rig.submit(taskCount: 2, to: job)
        rig.run(for: .seconds(1))
        rig.workers.first { !$0.running.isEmpty }?.isSilent = true
        #expect(rig.finish(job) < .seconds(28) && job.isRight)
    }

    @Test func `a result is computed again within seconds if its worker dies while sending it`() {
        let rig = TaskRig(workerCount: 2)
        rig.workers[0].uplinkBytesPerSecond = 1
        let job = rig.start(taskCount: 2)
        rig.run(for: .seconds(20))
        #expect(job.results.count == 1 && rig.client.core.output.counters.duplicated == 0)
        rig.workers[0].isSilent = true
        #expect(rig.finish(job) < .seconds(10) && job.isRight)
    }

    /// `BORED_TEST_ROUND_COUNT=100000` runs this at full length.
    @Test func `the last of many rounds is like the first`() {
        let roundCount =
            ProcessInfo.processInfo.environment["BORED_TEST_ROUND_COUNT"].flatMap { Int($0) } ?? 500
        let rig = TaskRig(workerCount: 2)
        for worker in rig.workers { worker.taskTime = .milliseconds(100) }
        let job = rig.start(taskCount: 0)
        for round in 0..<roundCount {
            rig.submit(taskCount: 2, inputs: [Blob(Array("\(1_000_000 + round)".utf8))], to: job)
            guard rig.finish(job) == .milliseconds(100) else {
                Issue.record("round \(round) was slow")
                return
            }
        }
        #expect(job.isRight && rig.workers.allSatisfy { $0.served.count == roundCount })
        #expect(rig.workers.allSatisfy { $0.core.inputByteCount == 7 })
    }
}
