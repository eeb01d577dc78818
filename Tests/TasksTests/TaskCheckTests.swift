import Identity
import Primitives
import Tasks
import TestFigures
import Testing
import Wire

/// Tests how a client finds the right result among dishonest workers.
@Suite struct TaskCheckTests {
    private func lie(_ value: UInt64) -> (TaskBundle) -> TaskOutcome {
        { _ in .finished(TaskResult(work: value)) }
    }

    @Test func `a liar is outvoted, and its receipt is evidence`() throws {
        let rig = TaskRig(workerCount: 3)
        (rig.check, rig.workers[1].compute) = (.required, lie(5))
        let job = rig.start(taskCount: 12, inputs: [Blob([4, 2])])
        rig.finish(job)
        #expect(job.isRight && rig.evidence.map(\.record.id) == [rig.workers[1].id])
        let evidence = try TaskEvidence(decoding: rig.evidence[0].encoded)
        let (task, key) = (evidence.task, evidence.record.signingKey)
        #expect(evidence.receipt.isSigned(for: task.description, by: key, suite: .simulated))
        #expect(evidence.receipt.result != Blob(TaskRig.result(of: task).encoded).reference)
        #expect(throws: WireError.invalid) {
            try TaskEvidence(decoding: rig.evidence[0].encoded.dropLast() + [3])
        }
    }

    @Test func `a worker and its checker are paid, a liar is not, and no claim exceeds the limit`()
    {
        let rig = TaskRig(workerCount: 3)
        (rig.check, rig.workers[1].compute) = (.required, lie(5))
        rig.finish(rig.start(taskCount: 12))
        #expect(rig.workers.map { rig.earned[$0.id] } == [12, nil, 12])
        let alone = TaskRig(workerCount: 1)
        alone.workers[0].compute = lie(1_000)
        alone.finish(alone.start(taskCount: 3))
        #expect(alone.earned == [alone.workers[0].id: 6])
    }

    @Test func `workers in one network don't confirm each other`() {
        let rig = TaskRig(workerCount: 4)
        rig.check = .required
        for index in 0..<2 {
            rig.workers[index].address = PeerAddress(198, 51, 100, UInt8(1 + index), port: 1)
            (rig.workers[index].compute, rig.workers[index].taskTime) = (lie(5), .milliseconds(100))
        }
        let job = rig.start(taskCount: 10)
        rig.finish(job)
        #expect(job.isRight)
    }

    @Test func `a trusted worker settles a dispute`() {
        let rig = TaskRig(workerCount: 3)
        (rig.check, rig.workers[0].compute, rig.workers[1].compute) = (.required, lie(5), lie(6))
        (rig.workers[2].isTrusted, rig.workers[2].taskTime) = (true, .seconds(2))
        let job = rig.start(taskCount: 6)
        rig.finish(job)
        #expect(job.isRight && rig.evidence.count == 2)
    }

    @Test func `workers that share a fault don't outvote one that a trusted worker backs`() {
        let rig = TaskRig(workerCount: 4)
        (rig.check, rig.workers[3].isTrusted) = (.required, true)
        (rig.workers[3].taskTime, rig.workers[3].refusal) = (.seconds(20), { _ in .busy })
        for index in [0, 2] { rig.workers[index].compute = lie(5) }
        rig.workers[2].refusal = { _ in .busy }
        let job = rig.start(taskCount: 1)
        rig.run(for: .milliseconds(300))
        rig.workers[3].refusal = { _ in nil }
        rig.run(for: .seconds(3))
        rig.workers[2].refusal = { _ in nil }
        rig.run(for: .seconds(3))
        rig.client.core.ask(rig.workers[2].profile, for: job.id, at: rig.now)
        rig.finish(job)
        #expect(job.isRight && rig.workers[2].served.count == 1)
        #expect(Set(rig.evidence.map(\.record.id)) == [rig.workers[0].id, rig.workers[2].id])
    }

    @Test func `an optional check does not wait for a worker that never finishes`() {
        let rig = TaskRig(workerCount: 2)
        (rig.check, rig.workers[0].taskTime) = (.ifPossible, .hours(9))
        let job = rig.start(taskCount: 4)
        #expect(rig.finish(job) < .minutes(2) && job.isRight)
    }

    @Test func `a required check needs a second worker, and an optional one doesn't`() {
        let rig = TaskRig(workerCount: 1)
        rig.check = .required
        let strict = rig.start(taskCount: 1)
        rig.finish(strict)
        #expect(strict.results[0] == .failure(.noSecondWorker))
        rig.check = .ifPossible
        let lenient = rig.start(taskCount: 1)
        #expect(rig.finish(lenient) < .seconds(2) && lenient.isRight)
    }

    @Test(arguments: [TaskCheck.required, .ifPossible])
    func `two workers that disagree give no result`(check: TaskCheck) {
        let rig = TaskRig(workerCount: 2)
        (rig.check, rig.workers[0].compute) = (check, lie(5))
        let job = rig.start(taskCount: 1)
        rig.finish(job)
        #expect(job.results[0] == .failure(.noAgreement) && rig.evidence.isEmpty)
    }

    @Test(arguments: [MessageKind.taskDone, .blobPart])
    func `a forged receipt or a changed result is not accepted`(kind: MessageKind) {
        let rig = TaskRig(workerCount: 2)
        rig.workers[0].tamper = {
            $0[0] == kind.rawValue ? $0.dropLast() + [~$0[$0.count - 1]] : $0
        }
        let job = rig.start(taskCount: 6)
        rig.finish(job)
        #expect(job.isRight && rig.misbehaved == [rig.workers[0].id])
    }

    @Test(.slow, arguments: 1...UInt64(20))
    func `mutated messages from some peers neither trap nor spoil a job`(seed: UInt64) {
        let rig = TaskRig(workerCount: 4)
        var random = SeededRandom(seed: seed)
        let other = rig.addClient()
        for member in [rig.workers[0], rig.workers[1], other] {
            member.tamper = { bytes in
                guard random.below(5) == 0 else { return bytes }
                var bytes = bytes
                bytes[random.below(bytes.count)] = UInt8(random.below(256))
                return random.below(4) == 0 ? Array(bytes.prefix(random.below(bytes.count))) : bytes
            }
        }
        rig.check = .ifPossible
        _ = rig.start(taskCount: 20, inputs: [Blob([2])], from: other)
        let job = rig.start(taskCount: 20, inputs: [Blob([1])])
        rig.finish(job)
        #expect(job.isRight && rig.evidence.isEmpty)
    }
}
