import Identity
import Primitives
import Tasks
import TestFigures
import Testing

/// Tests how workers get a large input from each other.
@Suite struct BlobSharingTests {
    private static let partByteCount = 256 * 1_024
    private static let byteCount = 8 * partByteCount - 1_000

    /// Workers whose uplinks, like the client's, carry the input in 1.6 s.
    private func rig(workerCount: Int) -> TaskRig {
        let rig = TaskRig(workerCount: workerCount)
        for member in rig.members { member.uplinkBytesPerSecond = 5 * Self.partByteCount }
        return rig
    }

    private func input(_ round: Int = 0) -> Blob {
        var bytes = [UInt8](repeating: UInt8(round), count: Self.byteCount)
        for part in 1..<8 { bytes[part * Self.partByteCount] = UInt8(part) }
        return Blob(bytes)
    }

    /// The copies of the input that a node has sent.
    private func copyCount(of member: TaskRig.Member) -> Int {
        (member.sentByteCount + Self.byteCount / 2) / Self.byteCount
    }

    private func send(
        _ message: TaskMessage, from: TaskRig.Member, to: TaskRig.Member, _ rig: TaskRig
    ) {
        to.core.receive(
            message.encoded, from: TaskPeer(from.profile), check: { .none }, at: rig.now)
        rig.settle()
    }

    /// A rig whose first worker holds the input for a long task, and whose others have no task.
    private func rigWithHolder(of blob: Blob) -> TaskRig {
        let rig = TaskRig(workerCount: 6)
        rig.workers[0].taskTime = .hours(1)
        for worker in rig.workers.dropFirst() { worker.refusal = { _ in .forbidden } }
        _ = rig.start(taskCount: 1, inputs: [blob])
        rig.run(for: .milliseconds(300))
        return rig
    }

    private func askAll(of blob: Blob, ticket: UInt64, by peer: TaskRig.Member, _ rig: TaskRig) {
        for offset in stride(from: 0, to: blob.bytes.count, by: Self.partByteCount) {
            send(
                .askBlob(ticket: ticket, blob.reference.digest, offset: offset), from: peer,
                to: rig.workers[0], rig)
        }
    }

    @Test(arguments: [2, 6, 30])
    func `the client sends two copies, and each level of workers adds little time`(count: Int) {
        let rig = rig(workerCount: count)
        let job = rig.start(taskCount: count, inputs: [input()])
        // Two copies take 3.2 s, the task 1 s, and each further level of the tree one part.
        let levelCount = [2: 0, 6: 1, 30: 3][count] ?? 0
        #expect(rig.finish(job) <= .milliseconds(4_600 + 500 * levelCount) && job.isRight)
        #expect(copyCount(of: rig.client) == 2 && rig.workers.allSatisfy { copyCount(of: $0) <= 2 })
        #expect(rig.client.core.output.counters.referrals == UInt64(count - 2))
    }

    enum Fault: CaseIterable { case slow, dead, unreachable, lying, unwilling }

    @Test(.slow, arguments: Fault.allCases)
    func `a bad source costs its two peers a few seconds, once`(fault: Fault) {
        let rig = rig(workerCount: 14)
        let source = rig.workers[0]
        switch fault {
        case .slow: source.uplinkBytesPerSecond = Self.partByteCount / 2
        case .dead: break
        case .unreachable: source.reachesWorkers = false
        case .unwilling: source.forwardsInputs = false
        case .lying:
            source.tamper = {
                $0.count > 1_000 ? $0.dropLast() + [~$0[$0.count - 1]] : $0
            }
        }
        let job = rig.start(taskCount: 14, inputs: [input()])
        rig.run(for: .seconds(1))
        source.isSilent = fault == .dead
        #expect(rig.finish(job) < .seconds(12) && job.isRight)
        #expect(rig.client.core.output.counters.failedReferrals == 2)
        #expect(copyCount(of: rig.client) <= 4 && rig.misbehaved.isEmpty && rig.timedOut.isEmpty)
        rig.client.sentByteCount = 0
        rig.submit(taskCount: 13, inputs: [input(1)], to: job)
        rig.finish(job)
        #expect(job.isRight && rig.client.core.output.counters.failedReferrals == 2)
        #expect(copyCount(of: rig.client) == 2)
    }

    @Test func `the client serves everybody if no two workers can reach each other`() {
        let rig = rig(workerCount: 6)
        for worker in rig.workers { worker.reachesWorkers = false }
        let job = rig.start(taskCount: 6, inputs: [input()])
        #expect(rig.finish(job) < .seconds(14) && job.isRight)
        #expect(rig.client.core.output.counters.failedReferrals >= 4)
    }

    @Test func `both of the first workers may die`() {
        let rig = rig(workerCount: 6)
        let job = rig.start(taskCount: 6, inputs: [input()])
        rig.run(for: .milliseconds(200))
        for worker in rig.workers.prefix(2) { worker.isSilent = true }
        #expect(rig.finish(job) < .seconds(25) && job.isRight)
    }

    @Test func `a slow client is not taken for slow sources`() {
        let rig = rig(workerCount: 14)
        rig.client.uplinkBytesPerSecond = Self.partByteCount / 4
        let job = rig.start(taskCount: 14, inputs: [input()])
        #expect(rig.finish(job) < .seconds(70) && job.isRight && copyCount(of: rig.client) == 2)
    }

    @Test func `older workers get the input from the client, a part at a time`() {
        let rig = rig(workerCount: 8)
        for worker in rig.workers.prefix(2) {
            worker.tamper = { $0 == TaskMessage.sharesBlobs.encoded ? [] : $0 }
        }
        let job = rig.start(taskCount: 8, inputs: [input()])
        rig.run(for: .milliseconds(100))
        #expect(rig.client.queuedCount(for: rig.workers[0]) == 1)
        #expect(rig.client.queuedCount(for: rig.workers[2]) == 8)
        rig.finish(job)
        #expect(job.isRight && copyCount(of: rig.client) == 4)
        #expect(rig.client.core.output.counters.failedReferrals == 0)
    }

    @Test func `workers share only within a zone, and not on the client's computer`() {
        let rig = rig(workerCount: 9)
        for worker in rig.workers[..<3] { worker.zone = .computer }
        for worker in rig.workers[3..<6] { worker.zone = .localNetwork }
        let job = rig.start(taskCount: 9, inputs: [input()])
        rig.finish(job)
        #expect(job.isRight && copyCount(of: rig.client) == 3 + 2 + 2)
    }

    @Test func `parts travel several at a time and in any order, in both directions`() {
        let rig = rig(workerCount: 1)
        let (blob, worker) = (input(), rig.workers[0])
        worker.compute = { .finished(TaskResult(work: 1, output: $0.inputs[0].bytes)) }
        for member in rig.members { member.sendsNewestFirst = true }
        let job = rig.start(taskCount: 1, inputs: [blob])
        while worker.queuedCount(for: rig.client) == 0, job.results.isEmpty {
            rig.run(for: .milliseconds(100))
        }
        #expect(worker.queuedCount(for: rig.client) == 8)
        rig.finish(job)
        #expect((try? job.results[0]?.get().output) == blob.bytes)
    }

    @Test func `a node's own tasks get their inputs without a transfer`() {
        let rig = TaskRig(workerCount: 1)
        let job = rig.start(taskCount: 3, inputs: [input()], from: rig.workers[0])
        rig.finish(job)
        #expect(job.isRight && rig.workers[0].sentByteCount < 2_000)
    }

    @Test func `a worker keeps only the current round's input`() {
        let rig = TaskRig(workerCount: 3)
        let job = rig.start(taskCount: 0)
        for round in 0..<5 {
            rig.submit(taskCount: 3, inputs: [input(round)], to: job)
            rig.finish(job)
            #expect(rig.workers.allSatisfy { $0.core.inputByteCount == Self.byteCount })
        }
        rig.run(for: .minutes(1))
        #expect(job.isRight)
        #expect(
            rig.workers.allSatisfy { $0.core.inputByteCount == 0 && $0.core.servedPeers.isEmpty })
    }

    @Test func `only the peer that the input's client names gets it, and once`() {
        let blob = input()
        let (rig, digest) = (rigWithHolder(of: blob), blob.reference.digest)
        let (holder, named, other) = (rig.workers[0], rig.workers[1], rig.workers[2])
        let before = holder.sentByteCount
        // The named peer's requests overtake the permission.
        askAll(of: blob, ticket: 5, by: named, rig)
        send(.shareBlob(ticket: 5, digest, peer: other.id), from: rig.addClient(), to: holder, rig)
        askAll(of: blob, ticket: 5, by: other, rig)
        #expect(holder.sentByteCount == before)
        send(.shareBlob(ticket: 5, digest, peer: named.id), from: rig.client, to: holder, rig)
        #expect(copyCount(of: holder) == 1)
        for peer in [named, other] { askAll(of: blob, ticket: 5, by: peer, rig) }
        #expect(copyCount(of: holder) == 1)
    }

    @Test
    func `a worker forwards one input to four peers at most, and not after its owner returns`() {
        let blob = input()
        let rig = rigWithHolder(of: blob)
        let (holder, peers) = (rig.workers[0], rig.workers.dropFirst())
        for peer in peers {
            send(
                .shareBlob(ticket: 5, blob.reference.digest, peer: peer.id), from: rig.client,
                to: holder, rig)
        }
        for peer in peers.dropFirst() { askAll(of: blob, ticket: 5, by: peer, rig) }
        #expect(copyCount(of: holder) == 3)
        holder.core.dismiss { _ in true }
        askAll(of: blob, ticket: 5, by: rig.workers[1], rig)
        #expect(copyCount(of: holder) == 3)
    }

    @Test(arguments: [false, true])
    func `a client that fetches no large results can have only so much forwarded`(isLarge: Bool) {
        let rig = TaskRig(workerCount: 5)
        let (holder, job) = (rig.workers[0], rig.start(taskCount: 0))
        for peer in rig.workers.dropFirst() { peer.isSilent = true }
        let result = TaskResult(work: 1, output: Array(repeating: 1, count: isLarge ? 300_000 : 1))
        (holder.compute, holder.taskTime) = ({ _ in .finished(result) }, .milliseconds(100))
        for round in 0..<30 {
            let blob = input(round)
            rig.submit(taskCount: 1, inputs: [blob], to: job)
            rig.finish(job)
            for peer in rig.workers.dropFirst() {
                send(
                    .shareBlob(ticket: 5, blob.reference.digest, peer: peer.id), from: rig.client,
                    to: holder, rig)
                askAll(of: blob, ticket: 5, by: peer, rig)
            }
        }
        let byteCount = Int(holder.core.output.counters.forwardedBytes)
        #expect(isLarge ? byteCount == 120 * Self.byteCount : 224...225 ~= byteCount >> 20)
    }

    @Test func `a worker follows one referral for a download, and only from its client`() {
        let rig = rig(workerCount: 3)
        rig.client.uplinkBytesPerSecond = 1
        let (blob, worker) = (input(), rig.workers[2])
        var ticket: UInt64 = 0
        worker.tamper = { bytes in
            if case .askBlob(let asked, _, _) = try? TaskMessage(decoding: bytes) { ticket = asked }
            return bytes
        }
        _ = rig.start(taskCount: 3, inputs: [blob])
        rig.run(for: .milliseconds(300))
        let (digest, before) = (blob.reference.digest, worker.sentByteCount)
        let referral = BlobReferral(
            source: rig.workers[1].record, partDigests: Array(repeating: digest, count: 8))
        for sender in [rig.client, rig.workers[1]] {
            send(
                .blobSource(ticket: ticket, digest, window: 8, referral), from: sender, to: worker,
                rig)
        }
        #expect(rig.client.core.output.counters.referrals == 1 && worker.sentByteCount == before)
    }

    @Test(arguments: 1...UInt64(5))
    func `mutated messages from some workers neither trap nor spoil a shared input`(seed: UInt64) {
        let rig = rig(workerCount: 7)
        var random = SeededRandom(seed: seed)
        for member in [rig.workers[0], rig.workers[3]] {
            member.tamper = { bytes in
                guard random.below(8) == 0 else { return bytes }
                var bytes = bytes
                bytes[random.below(min(bytes.count, 60))] = UInt8(random.below(256))
                return bytes
            }
        }
        let job = rig.start(taskCount: 7, inputs: [input()])
        rig.finish(job)
        #expect(job.isRight)
        #expect(Set(rig.misbehaved).isSubset(of: [rig.workers[0].id, rig.workers[3].id]))
    }
}
