internal import Identity
internal import Primitives

/// Gets a job's inputs to its workers, from the client or from each other.
extension Job {
    /// Answers a worker's request for a part of an input. The first request for a large one is
    /// answered with where to get it.
    mutating func sendInput(
        of ticket: UInt64, _ digest: Digest, offset: Int, to record: NodeRecord, at now: Instant,
        _ out: inout TaskOutput
    ) {
        guard let blob = attempts[ticket]?.inputs.blob(digest) else { return }
        attempts.update(ticket) { $0.hasFetched = true }
        if blob.reference.partCount > 1, let zone = workers[record.id]?.zone {
            let tree = trees.firstIndex { $0.blob == blob && $0.zone == zone } ?? trees.count
            if tree == trees.count { trees.append(BlobTree(blob, zone: zone, at: now)) }
            if let member = trees[tree][record.id], member.ticket == ticket {
                // A referred worker turns to the client only if its source has failed it.
                if member.source != nil { fail(member, in: tree, at: now, &out) }
            } else {
                remove(record.id, from: tree, at: now, &out)
                if refer(record, ticket: ticket, in: tree, at: now, &out) { return }
                trees[tree].add(record, ticket: ticket, source: nil, at: now)
                invite(record.id, ticket: ticket, digest, &out)
            }
        }
        attempts.update(ticket) { attempt in
            guard let part = attempt.inputs.part(of: digest, offset: offset, ticket: ticket)
            else { return }
            out.send(part, to: attempt.worker)
        }
    }

    /// Sends a worker to another one for an input. Returns false if there is none to send it to.
    private mutating func refer(
        _ record: NodeRecord, ticket: UInt64, in tree: Int, at now: Instant, _ out: inout TaskOutput
    ) -> Bool {
        guard workers[record.id]?.mayBeReferred(at: now) == true,
            let source = trees[tree].source(
                for: record, where: { workers[$0]?.mayBeSource(at: now) == true })
        else { return false }
        trees[tree].add(record, ticket: ticket, source: source, at: now)
        let digest = trees[tree].blob.reference.digest
        let referral = BlobReferral(source: source.record, partDigests: trees[tree].partDigests)
        out.counters.referrals += 1
        out.send(.shareBlob(ticket: ticket, digest, peer: record.id), to: source.id)
        out.send(
            .blobSource(ticket: ticket, digest, window: TaskSettings.referralWindow, referral),
            to: record.id)
        return true
    }

    /// Tells a worker to fetch an input from the client, and how many parts to ask for at a time.
    private func invite(_ worker: NodeID, ticket: UInt64, _ digest: Digest, _ out: inout TaskOutput)
    {
        let uploadCount = trees.reduce(0) { $0 + $1.uploadCount }
        let window = Self.window(of: Limits.transitPartCounts.inputs, among: uploadCount)
        out.send(.blobSource(ticket: ticket, digest, window: window, nil), to: worker)
    }

    /// One transfer's share of the parts that a job may have in flight.
    static func window(of partCount: Int, among transferCount: Int) -> Int {
        min(max(1, partCount / max(1, transferCount)), Limits.blobWindowPartCount)
    }

    mutating func takeProgress(
        _ partCount: Int, of digest: Digest, on worker: NodeID, at now: Instant
    ) {
        for tree in trees.indices where trees[tree].blob.reference.digest == digest {
            trees[tree].record(partCount: partCount, of: worker, at: now)
        }
    }

    /// Serves the workers whose sources are too slow.
    mutating func serveLateWorkers(at now: Instant, _ out: inout TaskOutput) {
        for tree in trees.indices {
            while let member = trees[tree].laggard(at: now) {
                fail(member, in: tree, at: now, &out)
            }
        }
    }

    /// Gives up on a referral. Either worker or the path between them may be at fault, so neither
    /// loses reputation.
    private mutating func fail(
        _ member: BlobTree.Member, in tree: Int, at now: Instant, _ out: inout TaskOutput
    ) {
        if let source = member.source { workers.noteFailedReferral(member.id, to: source, at: now) }
        takeOver(member, in: tree, at: now, &out)
    }

    private mutating func takeOver(
        _ member: BlobTree.Member, in tree: Int, at now: Instant, _ out: inout TaskOutput
    ) {
        trees[tree].takeOver(member.id, at: now)
        out.counters.failedReferrals += 1
        invite(member.id, ticket: member.ticket, trees[tree].blob.reference.digest, &out)
    }

    /// Takes a worker out of a tree, and serves those that wait for parts that it will never have.
    private mutating func remove(
        _ worker: NodeID, from tree: Int, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let member = trees[tree][worker] else { return }
        trees[tree].remove(worker)
        guard !trees[tree].isComplete(member) else { return }
        for child in trees[tree].members
        where child.source == worker && !trees[tree].isComplete(child) {
            takeOver(child, in: tree, at: now, &out)
        }
    }

    /// Forgets that a worker holds the inputs of an attempt that has ended, unless another of its
    /// tasks keeps them there.
    mutating func releaseInputs(
        of attempt: Attempt, ticket: UInt64, at now: Instant, _ out: inout TaskOutput
    ) {
        for tree in trees.indices.reversed() {
            let digest = trees[tree].blob.reference.digest
            guard attempt.inputs.blob(digest) != nil, let member = trees[tree][attempt.worker],
                member.ticket == ticket
            else { continue }
            let heir = attempts.values.lastIndex {
                $0.worker == attempt.worker && $0.inputs.blob(digest) != nil
            }
            if let heir, trees[tree].isComplete(member) {
                trees[tree].keep(attempt.worker, under: attempts.keys[heir])
            } else {
                remove(attempt.worker, from: tree, at: now, &out)
                if trees[tree].members.isEmpty { trees.remove(at: tree) }
            }
        }
    }
}
