internal import Identity
internal import Primitives

/// A client's plan for getting one large input to the workers of one zone: it serves the first two,
/// and each worker forwards the parts to two more as they arrive.
struct BlobTree: Sendable {
    struct Member: Sendable {
        let record: NodeRecord
        /// The ticket of an attempt that reads the blob, and so keeps it on the worker.
        var ticket: UInt64
        /// The worker that sends a member the blob, or nil if the client does.
        var source: NodeID?
        /// The number of workers that each part has to reach before it reaches this one.
        var depth = 0
        /// The number of parts that a member has reported, and when that last grew.
        var progress: (partCount: Int, at: Instant)
        /// The progress from which a member's pace is measured.
        var start: (partCount: Int, at: Instant)
        /// The number of workers that have been referred to a member.
        var referralCount = 0

        var id: NodeID { record.id }
    }

    let blob: Blob
    let zone: PeerZone
    /// The workers that have or are getting a blob. Each comes after its source.
    private(set) var members: [Member] = []
    /// The number of workers that the client has begun to send the blob to.
    private var copyCount = 0
    private let startedAt: Instant
    /// When each part first reached any member.
    private var arrivals: [Instant] = []
    /// The hashes of the blob's parts, computed for the first referral.
    private(set) var partDigests: [Digest] = []

    init(_ blob: Blob, zone: PeerZone, at now: Instant) {
        (self.blob, self.zone, startedAt) = (blob, zone, now)
    }

    subscript(worker: NodeID) -> Member? { members.first { $0.id == worker } }

    func isComplete(_ member: Member) -> Bool {
        member.progress.partCount == blob.reference.partCount
    }

    /// The number of workers that the client is sending the blob to.
    var uploadCount: Int { members.count { $0.source == nil && !isComplete($0) } }

    /// The member that would get the blob to a new worker soonest, or nil if the client should.
    func source(for record: NodeRecord, where isSuitable: (NodeID) -> Bool) -> Member? {
        guard zone != .computer, blob.reference.byteCount >= TaskSettings.sharedByteCount,
            copyCount >= TaskSettings.fanOut
        else { return nil }
        var loads: [NodeID: Int] = [:]
        for member in members where !isComplete(member) {
            if let source = member.source { loads[source, default: 0] += 1 }
        }
        func cost(_ member: Member) -> (Int, Int) {
            (isComplete(member) ? 0 : 1 + member.depth, loads[member.id] ?? 0)
        }
        return members.filter {
            loads[$0.id] ?? 0 < TaskSettings.fanOut && $0.referralCount < Limits.blobGrantCount
                && !$0.record.isMetered && isSuitable($0.id)
                && (zone == .localNetwork || !Self.needsRelay($0.record, record))
        }.min { cost($0) < cost($1) }
    }

    /// Whether hole punching fails between two nodes, because both are behind NAT and one NAT is
    /// symmetric.
    private static func needsRelay(_ one: NodeRecord, _ other: NodeRecord) -> Bool {
        one.isHidden && other.isHidden && (one.reach?.ipv4 == .hard || other.reach?.ipv4 == .hard)
    }

    mutating func add(_ record: NodeRecord, ticket: UInt64, source: Member?, at now: Instant) {
        var member = Member(
            record: record, ticket: ticket, source: source?.id, progress: (0, now), start: (0, now))
        if let source, let index = index(of: source.id) {
            member.depth = isComplete(source) ? 0 : source.depth + 1
            members[index].referralCount += 1
            if partDigests.isEmpty { partDigests = blob.partDigests }
        } else {
            copyCount += 1
        }
        members.append(member)
    }

    mutating func remove(_ worker: NodeID) { members.removeAll { $0.id == worker } }

    mutating func keep(_ worker: NodeID, under ticket: UInt64) {
        if let index = index(of: worker) { members[index].ticket = ticket }
    }

    private func index(of worker: NodeID) -> Int? { members.firstIndex { $0.id == worker } }

    mutating func record(partCount: Int, of worker: NodeID, at now: Instant) {
        guard let index = index(of: worker), partCount > members[index].progress.partCount,
            partCount <= blob.reference.partCount
        else { return }
        members[index].progress = (partCount, now)
        while arrivals.count < partCount { arrivals.append(now) }
    }

    /// Makes the client a member's source. The workers that depend on that member get a fresh
    /// start, because the delay was not their sources' fault.
    mutating func takeOver(_ worker: NodeID, at now: Instant) {
        guard let first = index(of: worker) else { return }
        members[first].source = nil
        copyCount += 1
        var held: Set = [worker]
        for index in members.indices[first...] {
            guard let source = members[index].source, held.contains(source) else { continue }
            held.insert(members[index].id)
            members[index].progress.at = now
            members[index].start = members[index].progress
        }
    }

    /// Of the referred workers that have fallen behind the pace of the fastest one, the one to
    /// serve first.
    func laggard(at now: Instant) -> Member? {
        let partTime = (arrivals.last ?? startedAt).since(startedAt) / max(1, arrivals.count)
        // The more workers there are, the less the client could do better by serving them all.
        let slowdown = min(max(2, members.count / 4), 4)
        var referred: [NodeID: Int] = [:]
        for member in members where member.source != nil && !isComplete(member) {
            referred[member.id] = member.progress.partCount
        }
        let isBusy = uploadCount >= 2 * TaskSettings.fanOut
        return members.filter { member in
            guard let source = member.source, !isComplete(member) else { return false }
            let (partCount, advancedAt) = member.progress
            // A worker that keeps up with a referred source is held up further up the tree.
            if let count = referred[source], count <= partCount + 1 { return false }
            // If no worker has the next part, the client's own link may be what is slow. And if
            // that link is busy, one more upload would mostly take from the others.
            guard partCount < arrivals.count, !isBusy else {
                return now.since(advancedAt) >= TaskSettings.standstillTime
            }
            let allowance = TaskSettings.referralTime + partTime * (slowdown + member.depth)
            let earned = partTime * (slowdown * (partCount - member.start.partCount))
            return now.since(max(advancedAt, arrivals[partCount])) >= allowance
                || now.since(member.start.at) >= allowance + earned
        }.min { $0.progress.partCount < $1.progress.partCount }
    }
}
