import Identity
import Primitives
import Tasks
import Testing

/// Tests how tasks find workers, move between them and share them.
@Suite struct TaskSchedulingTests {
    @Test func `every core is kept busy, and no task runs twice`() {
        let rig = TaskRig(workerCount: 3, slotCount: 2)
        let job = rig.start(taskCount: 60)
        #expect(rig.finish(job) <= .milliseconds(10_200) && job.isRight)
        #expect(rig.workers.map(\.served.count) == [20, 20, 20])
    }

    @Test func `a shared input travels to each worker once`() {
        let rig = TaskRig(workerCount: 2)
        let job = rig.start(
            taskCount: 20, inputs: [Blob(Array(repeating: 7, count: 600_000)), Blob([])])
        rig.finish(job)
        #expect(job.isRight && (1_200_000..<1_210_000).contains(rig.client.sentByteCount))
    }

    @Test func `a straggler is duplicated, and its slow copy is stopped`() {
        let rig = TaskRig(workerCount: 2)
        rig.workers[0].taskTime = .hours(1)
        let job = rig.start(taskCount: 6)
        #expect(rig.finish(job) < .seconds(10) && job.isRight)
        #expect(rig.workers[0].running.isEmpty && rig.client.core.output.counters.duplicated > 0)
    }

    @Test func `a long task keeps its lease`() {
        let rig = TaskRig(workerCount: 1)
        rig.workers[0].taskTime = .minutes(5)
        let job = rig.start(taskCount: 2)
        rig.finish(job)
        #expect(job.isRight && rig.workers[0].served.count == 2)
    }

    @Test func `a worker stops the tasks of a client that has gone silent`() {
        let rig = TaskRig(workerCount: 1)
        rig.workers[0].taskTime = .hours(1)
        _ = rig.start(taskCount: 2, inputs: [Blob([1])])
        rig.run(for: .seconds(1))
        #expect(rig.workers[0].running.count == 1)
        rig.client.isSilent = true
        rig.run(for: .seconds(100))
        #expect(rig.workers[0].running.isEmpty && rig.workers[0].core.nextDeadline == .never)
    }

    @Test func `a job fails when its only worker freezes`() {
        let rig = TaskRig(workerCount: 1)
        let job = rig.start(taskCount: 1)
        rig.run(for: .milliseconds(500))
        rig.workers[0].isSilent = true
        #expect(rig.finish(job) < .seconds(70))
        #expect(job.results[0] == .failure(.noWorker(nil)) && rig.timedOut == [rig.workers[0].id])
    }

    @Test func `tasks move when an owner returns or a session ends`() {
        let rig = TaskRig(workerCount: 3)
        let job = rig.start(taskCount: 6)
        rig.run(for: .milliseconds(500))
        rig.workers[0].refusal = { _ in .busy }
        rig.workers[0].core.dismiss { _ in true }
        rig.workers[1].isSilent = true
        rig.client.core.peerLost(rig.workers[1].id, at: rig.now)
        rig.settle()
        #expect(rig.workers[0].running.isEmpty)
        #expect(rig.finish(job) < .seconds(6) && job.isRight)
    }

    @Test func `interactive requests pause tasks, which go back after a minute`() {
        let rig = TaskRig(workerCount: 1)
        let (job, worker) = (rig.start(taskCount: 2), rig.workers[0])
        rig.run(for: .milliseconds(500))
        worker.core.setPaused(true, at: rig.now)
        rig.run(for: .seconds(30))
        #expect(job.results.isEmpty && worker.running.map(\.isPaused) == [true])
        worker.core.setPaused(false, at: rig.now)
        rig.run(for: .seconds(1))
        #expect(job.results.count == 1 && worker.served.count == 2)
        worker.core.setPaused(true, at: rig.now)
        rig.run(for: .seconds(75))
        #expect(worker.running.isEmpty)
        worker.core.setPaused(false, at: rig.now)
        rig.finish(job)
        #expect(job.isRight)
    }

    @Test func `clients get equal shares, however many jobs they open`() {
        let rig = TaskRig(workerCount: 1, slotCount: 2)
        for _ in 0..<12 { _ = rig.start(taskCount: 20) }
        rig.run(for: .seconds(2))
        let modest = rig.start(taskCount: 10, from: rig.addClient())
        #expect(rig.finish(modest) < .seconds(13) && modest.isRight)
    }

    @Test func `three clients take turns on one core`() {
        let rig = TaskRig(workerCount: 1)
        let clients = [rig.client, rig.addClient(), rig.addClient()]
        for client in clients { _ = rig.start(taskCount: 30, from: client) }
        rig.run(for: .seconds(30))
        for client in clients { #expect(rig.workers[0].served.count { $0 == client.id } >= 9) }
    }

    @Test func `a small job does not wait for a large one's task, which then goes on`() {
        let rig = TaskRig(workerCount: 1)
        rig.workers[0].taskTime = .seconds(300)
        let large = rig.start(taskCount: 2)
        rig.run(for: .seconds(20))
        rig.workers[0].taskTime = .seconds(1)
        let small = rig.start(taskCount: 4, from: rig.addClient())
        for _ in 0..<80 {
            rig.run(for: .milliseconds(100))
            #expect(rig.workers[0].running.count { !$0.isPaused } == 1)
        }
        #expect(small.isRight && large.results.isEmpty)
        rig.run(for: .seconds(290))
        #expect(large.isRight && rig.workers[0].served.count == 6)
    }

    @Test func `ever new clients hold up a task for about a minute`() {
        let rig = TaskRig(workerCount: 1)
        rig.workers[0].taskTime = .seconds(30)
        let first = rig.start(taskCount: 1)
        rig.run(for: .seconds(10))
        rig.workers[0].taskTime = .seconds(10)
        for _ in 0..<12 {
            _ = rig.start(taskCount: 1, from: rig.addClient())
            rig.run(for: .seconds(9))
        }
        #expect(first.isRight)
    }

    @Test func `a task fails with the reason after three workers have given up`() {
        let rig = TaskRig(workerCount: 4)
        for worker in rig.workers { worker.compute = { _ in .gaveUp("out of stack") } }
        let job = rig.start(taskCount: 1)
        rig.finish(job)
        #expect(job.results[0] == .failure(.gaveUp("out of stack")))
        #expect(rig.workers.map(\.served.count).sorted() == [0, 1, 1, 1])
    }

    @Test func `one worker that always gives up fails no task`() {
        let rig = TaskRig(workerCount: 2)
        (rig.workers[0].compute, rig.workers[0].taskTime) = (
            { _ in .gaveUp("no") }, .milliseconds(100)
        )
        let job = rig.start(taskCount: 10)
        rig.finish(job)
        #expect(job.isRight)
    }

    @Test func `a worker that gives up on a duplicate does not end the original`() {
        let rig = TaskRig(workerCount: 2)
        (rig.workers[0].taskTime, rig.workers[1].refusal) = (.minutes(3), { _ in .busy })
        rig.workers[1].compute = { _ in .gaveUp("no") }
        let job = rig.start(taskCount: 1)
        rig.run(for: .seconds(1))
        rig.workers[1].refusal = { _ in nil }
        rig.finish(job)
        #expect(job.isRight && rig.workers[1].served.count == 1)
    }

    @Test func `a job does not wait forever for a node that serves interactive requests`() {
        let rig = TaskRig(workerCount: 1)
        rig.workers[0].core.setPaused(true, at: rig.now)
        let job = rig.start(taskCount: 1)
        rig.finish(job)
        #expect(job.results[0] == .failure(.noWorker(.busy)))
    }

    @Test func `a worker runs only what its owner allows`() {
        let rig = TaskRig(workerCount: 1)
        let (publisher, worker) = (NodeKeys.seeded(77, suite: .simulated), rig.workers[0])
        worker.refusal = { $0.publisher == publisher.signingKey ? nil : .forbidden }
        let unsigned = rig.start(taskCount: 1, inputs: [Blob(Array(repeating: 1, count: 9_000))])
        rig.finish(unsigned)
        #expect(unsigned.results[0] == .failure(.noWorker(.forbidden)))
        // An offer that skips the question, and a signature made for another client.
        let stolen = ProgramSignature(of: TaskRig.program, for: worker.id, by: publisher)
        for message in [
            TaskMessage.askWorker(TaskRig.program, stolen),
            .offerTask(ticket: 1, TaskBundle(program: TaskRig.program, parameters: []).description),
        ] {
            worker.core.receive(
                message.encoded, from: TaskPeer(rig.client.profile), check: { .none }, at: rig.now)
            rig.settle()
        }
        #expect(worker.served.isEmpty && rig.client.sentByteCount < 1_000)
        let signed = rig.start(taskCount: 1, from: rig.addClient(), publisher: publisher)
        rig.finish(signed)
        #expect(signed.isRight)
    }

    @Test func `closing a job stops its tasks`() {
        let rig = TaskRig(workerCount: 2)
        let job = rig.start(taskCount: 10)
        rig.run(for: .milliseconds(300))
        rig.client.core.closeJob(job.id)
        rig.settle()
        #expect(rig.workers.allSatisfy { $0.served.count == 1 && $0.core.clients.isEmpty })
    }
}
