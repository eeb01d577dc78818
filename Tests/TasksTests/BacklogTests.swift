import Identity
import Primitives
import Tasks
import Testing

/// Unless a test says otherwise, a worker finishes a task a minute.
@Suite struct BacklogTests {
    @Test func `workers go on for an hour without their client, and nothing is computed twice`() {
        let rig = BacklogRig(workerCount: 4, taskCount: 600)
        rig.run(for: .minutes(30))
        let before = rig.finishedCount
        rig.client.isOnline = false
        rig.run(for: .hours(2))
        #expect((4 * 56...4 * 66).contains(rig.finishedCount - before))
        rig.client.isOnline = true
        rig.run(for: .minutes(2))
        #expect(rig.outcomes.count >= before + 4 * 56)
        rig.finish()
        #expect(rig.isRight && rig.finishedCount == 600 && rig.paidCount == 600)
    }

    @Test(arguments: [true, false])
    func `a later process takes over the backlogs only if it has the secret`(hasSecret: Bool) {
        let rig = BacklogRig(workerCount: 4, taskCount: 400)
        rig.run(for: .minutes(20))
        rig.client.isOnline = false
        rig.run(for: .minutes(30))
        let (known, done) = (rig.outcomes.count, rig.finishedCount)
        rig.restartClient(secret: hasSecret ? 1 : 2)
        rig.run(for: .seconds(20))
        #expect(hasSecret ? rig.outcomes.count >= done : rig.outcomes.count == known)
        rig.finish()
        #expect(rig.isRight && (rig.finishedCount == 400) == hasSecret)
    }

    @Test func `a worker that restarts without its client goes on from what it has saved`() throws {
        let rig = BacklogRig(workerCount: 1, taskCount: 50)
        rig.run(for: .minutes(10))
        rig.client.isOnline = false
        rig.run(for: .seconds(1_230))
        try rig.restart(rig.workers[0])
        rig.run(for: .minutes(30))
        rig.client.isOnline = true
        #expect(rig.finish() < .minutes(2) && rig.isRight && rig.finishedCount == 50)
        rig.run(for: .seconds(10))
        #expect(rig.workers[0].saved.isEmpty)
    }

    @Test func `a worker forgets a backlog when its lease ends, or at once when the job does`()
        throws
    {
        for closes in [false, true] {
            let rig = BacklogRig(workerCount: 1, taskCount: 500)
            rig.run(for: .minutes(5))
            if closes { rig.client.core.closeJob(try #require(rig.job)) }
            rig.client.isOnline = closes
            rig.run(for: closes ? .seconds(1) : .minutes(179))
            #expect(
                rig.workers[0].core.backlogs.purposes.isEmpty == closes
                    && !rig.workers[0].saved.isEmpty)
            rig.run(for: closes ? .seconds(3) : .minutes(2))
            #expect(rig.workers[0].core.backlogs.purposes.isEmpty && rig.workers[0].saved.isEmpty)
        }
    }

    @Test(arguments: [true, false])
    func `tasks whose cancellation was lost still stop, whether or not their job closes`(
        closes: Bool
    )
        throws
    {
        let rig = BacklogRig(workerCount: 1, taskCount: 500)
        let job = try #require(rig.job)
        rig.run(for: .seconds(310))
        rig.cancelAll()
        rig.client.isOnline = false
        rig.run(for: .seconds(15))
        #expect(!rig.client.core.backlogJobs.isSettled(job) && !rig.workers[0].running.isEmpty)
        rig.client.isOnline = true
        if closes { rig.client.core.closeJob(job) }
        rig.run(for: .seconds(30))
        #expect(rig.client.core.backlogJobs.isSettled(job) && rig.workers[0].running.isEmpty)
    }

    @Test(arguments: [true, false])
    func `the successor of a worker that leaves gets its tokens as hints`(saysSo: Bool) {
        let rig = BacklogRig(workerCount: 2, taskCount: 20)
        rig.run(for: .seconds(100))
        if saysSo { rig.workers[0].refusal = .busy } else { rig.workers[0].isOnline = false }
        #expect(rig.finish() < .minutes(22) && rig.isRight)
        let hinted = rig.workers[1].started.filter { !$0.hint.isEmpty }
        #expect(hinted.count == 2)
        #expect(hinted.allSatisfy { BacklogRig.response(to: $0.task).starts(with: $0.hint) })
    }

    @Test(arguments: [Interval.minutes(20), .hours(1_000)])
    func `a slow or stuck worker does not hold up the end of a batch`(taskTime: Interval) {
        let rig = BacklogRig(workerCount: 3, taskCount: 120)
        rig.workers[0].taskTime = taskTime
        #expect(rig.finish() < .minutes(72) && rig.isRight)
    }

    @Test func `prompts with a common prefix run one after another on one worker`() {
        let tasks = (0..<96).map {
            GenerationTask(prompt: Array(repeating: $0 % 12, count: 600) + [$0], tokenLimit: 4)
        }
        let rig = BacklogRig(workerCount: 6, tasks: tasks)
        rig.finish()
        let changeCount = rig.workers.reduce(0) { count, worker in
            let documents = worker.started.map { $0.task.prompt[0] }
            return count + 1 + zip(documents, documents.dropFirst()).count { $0 != $1 }
        }
        #expect(rig.isRight && changeCount <= 18)
    }

    @Test func `equal requests each get a response`() {
        let task = GenerationTask(prompt: [1], tokenLimit: 2)
        let rig = BacklogRig(workerCount: 2, tasks: Array(repeating: task, count: 40))
        rig.finish()
        #expect(rig.isRight)
    }

    @Test func `a checked liar is convicted with evidence, and delivers nothing`() throws {
        let rig = BacklogRig(workerCount: 4, taskCount: 40)
        rig.check = .required
        rig.workers[0].tamper = { $0.reversed() }
        rig.finish()
        let evidence = try #require(rig.evidence.first)
        #expect(rig.isRight && rig.evidence.allSatisfy { $0.record == rig.workers[0].record })
        #expect(
            evidence.receipt.isSigned(
                for: evidence.task.description, by: evidence.record.signingKey, suite: .simulated))
    }

    @Test func `closing checks give each worker three, and find a fault in its last result`() {
        let rig = BacklogRig(workerCount: 4, taskCount: 40)
        rig.check = .later(rank: 0)
        rig.finish()
        rig.conclude()
        #expect(rig.finishedCount == 40 + 4 * 3 && rig.evidence.isEmpty)

        let late = BacklogRig(workerCount: 4, taskCount: 40)
        let faulty = late.workers[0]
        late.check = .later(rank: 0)
        faulty.tamper = { faulty.finishedCount < 9 ? $0 : $0.reversed() }
        late.finish()
        #expect(faulty.finishedCount == 10 && late.evidence.isEmpty && !late.isRight)
        late.conclude()
        #expect(Set(late.evidence.map(\.record.id)) == [faulty.keys.id])
    }

    @Test func `two workers that disagree without a third are both accused, and none convicted`() {
        let rig = BacklogRig(workerCount: 2, taskCount: 8)
        rig.check = .later(rank: 0)
        rig.workers[0].tamper = { $0.reversed() }
        rig.finish()
        rig.conclude()
        #expect(rig.evidence.isEmpty)
        #expect(Set(rig.accusations.map(\.record.id)) == Set(rig.workers.map(\.keys.id)))
    }

    @Test(arguments: [[1, 2], [1, 2, 3, 4, 5], [1, 2, 3, 1_000_000]])
    func `a response that is cut short, too long or outside the vocabulary is not taken`(
        tokens: [Int]
    ) {
        let rig = BacklogRig(workerCount: 2, taskCount: 10)
        rig.workers[0].tamper = { _ in tokens }
        rig.finish()
        #expect(rig.isRight && rig.misbehaved == [rig.workers[0].keys.id])
    }

    @Test(arguments: [TaskCheck.ifPossible, .required])
    func `without a second worker, only an optional check is skipped`(check: TaskCheck) {
        let rig = BacklogRig(workerCount: 1, taskCount: 4)
        rig.check = check
        #expect(rig.finish() < .minutes(5))
        #expect(check == .required ? rig.outcomes.values.allSatisfy { $0 == nil } : rig.isRight)
    }

    @Test func `a worker that gives up on everything loses its tasks to the others`() {
        let rig = BacklogRig(workerCount: 2, taskCount: 30)
        (rig.workers[0].tamper, rig.workers[0].taskTime) = ({ _ in nil }, .seconds(2))
        rig.finish()
        #expect(rig.isRight && rig.workers[0].finishedCount < 30)
    }

    @Test(arguments: 1...UInt64(30))
    func `every task ends once and right, through lost messages, outages and restarts`(seed: UInt64)
        throws
    {
        let rig = BacklogRig(workerCount: 5, taskCount: 400, seed: seed)
        (rig.faultsPerMillion, rig.check) = (30_000, seed % 3 == 0 ? .ifPossible : .none)
        for worker in rig.workers { worker.taskTime = .seconds(10) }
        var random = SeededRandom(seed: seed)
        for _ in 0..<30 {
            let worker = rig.workers[random.below(5)]
            switch random.below(6) {
            case 0: worker.isOnline.toggle()
            case 1: worker.refusal = worker.refusal == nil ? .busy : nil
            case 2: try rig.restart(worker)
            case 3: worker.saved = []
            case 4: rig.client.isOnline.toggle()
            default: rig.restartClient()
            }
            rig.run(for: .seconds(1 + random.below(30)))
        }
        for member in [rig.client] + rig.workers.prefix(2) {
            (member.isOnline, member.refusal) = (true, nil)
        }
        rig.finish(within: .hours(2))
        #expect(rig.isRight && rig.misbehaved.isEmpty && rig.evidence.isEmpty)
    }
}
