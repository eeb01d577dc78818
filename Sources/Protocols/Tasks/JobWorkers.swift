public import Identity
public import Primitives

/// What a client knows about a node that may run its tasks.
public struct WorkerProfile: Sendable {
    let record: NodeRecord
    let party: Party
    /// Whether a worker's results need no check: it is the client's own node, or named by the user.
    let isTrusted: Bool

    public init(_ record: NodeRecord, party: Party, isTrusted: Bool) {
        (self.record, self.party, self.isTrusted) = (record, party, isTrusted)
    }

    var id: NodeID { party.peer }
}

/// Where a peer is, seen from this node. Workers share inputs only within a zone, because the
/// client reaches each zone at another speed, and a private address means nothing outside it.
public enum PeerZone: Sendable {
    case computer, localNetwork, internet

    public init(_ address: PeerAddress) {
        let place = Proximity(of: address)
        self = place == .computer ? .computer : place == .privateNetwork ? .localNetwork : .internet
    }
}

/// The nodes that a job has asked to run its tasks, and how many tasks each of them can take.
struct JobWorkers: Sendable {
    struct Worker: Sendable {
        var profile: WorkerProfile
        /// The number of tasks that a worker runs at once, or zero while it takes no new ones.
        var slotCount = 0
        /// The number of a job's tasks that a worker has queued or running.
        var activeCount = 0
        /// When a client may ask a node again that takes no tasks. Nil while it is being asked.
        var restsUntil: Instant?
        /// When a client sent a worker the oldest message since it last heard from it.
        var awaitedSince: Instant?
        /// Whether a worker has been sent any of a job's inputs.
        var hasRead = false
        /// Where a worker is, or nil if it can't share inputs with others.
        var zone: PeerZone?
        /// Until when a client refers no other worker to this one.
        var avoidedUntil = Instant.origin
        /// When a worker's failed referrals to others are forgotten, each after `avoidanceTime`.
        var failuresEnd = Instant.origin

        var isAvailable: Bool { slotCount > 0 || activeCount > 0 }

        /// Whether a worker can take another task, if it may hold `depth` of them for each core.
        func hasRoom(depth: Int, at now: Instant) -> Bool {
            activeCount < depth * slotCount && isResponsive(at: now)
        }

        func isResponsive(at now: Instant) -> Bool {
            now.since(awaitedSince ?? now) < TaskSettings.silenceTime
        }

        func mayBeSource(at now: Instant) -> Bool {
            slotCount > 0 && avoidedUntil <= now && isResponsive(at: now)
        }

        /// Whether to refer a worker to another. After two failures it is the likelier cause, and
        /// must not rule out one source after the other.
        func mayBeReferred(at now: Instant) -> Bool {
            failuresEnd.since(now) <= TaskSettings.avoidanceTime
        }
    }

    private(set) var table = OrderedTable<NodeID, Worker>()
    /// The refusal that best explains why a job has no workers.
    private(set) var refusal: TaskRefusal?
    /// The workers that have been sent their first task since the client last took this list.
    var newReaders: [NodeID] = []

    subscript(id: NodeID) -> Worker? { table[id] }

    var slotCount: Int { table.values.reduce(0) { $0 + $1.slotCount } }
    /// The number of nodes that have been asked to run a job's tasks and have yet to answer.
    var askedCount: Int { table.values.count { $0.slotCount == 0 && $0.restsUntil == nil } }

    /// Whether a node is unknown to a job, or has been left alone for long enough.
    func mayAsk(_ id: NodeID, at now: Instant) -> Bool {
        guard let worker = table[id] else { return true }
        return worker.restsUntil ?? .never <= now
    }

    /// Records that a node is being asked to run a job's tasks. Returns false if there is no room.
    mutating func ask(_ profile: WorkerProfile, at now: Instant) -> Bool {
        if !table.contains(profile.id), table.count >= Limits.jobWorkerCount {
            let spare = table.values.firstIndex {
                !$0.isAvailable && $0.restsUntil != nil && $0.restsUntil != .never
            }
            guard let spare else { return false }
            table.remove(table.keys[spare])
        }
        let activeCount = table[profile.id]?.activeCount ?? 0
        table[profile.id] = Worker(profile: profile, activeCount: activeCount, awaitedSince: now)
        return true
    }

    /// Records that a node has agreed to run a job's tasks.
    mutating func enlist(_ profile: WorkerProfile, slotCount: Int) {
        table.update(profile.id) {
            if $0.restsUntil == nil { ($0.profile, $0.slotCount) = (profile, slotCount) }
        }
    }

    mutating func noteSharing(of id: NodeID, in zone: PeerZone) {
        table.update(id) { $0.zone = zone }
    }

    mutating func noteFailedReferral(_ id: NodeID, to source: NodeID, at now: Instant) {
        table.update(source) { $0.avoidedUntil = now + TaskSettings.avoidanceTime }
        table.update(id) { $0.failuresEnd = max($0.failuresEnd, now) + TaskSettings.avoidanceTime }
    }

    /// Gives a node no new tasks for a while, because it has refused or is gone.
    mutating func rest(_ id: NodeID, refusal: TaskRefusal?, at now: Instant) {
        let isBrief = refusal == .busy || refusal == .notAsked
        let end = now + (isBrief ? TaskSettings.restTimes.busy : TaskSettings.restTimes.other)
        table.update(id) { worker in
            (worker.slotCount, worker.awaitedSince) = (0, nil)
            if worker.restsUntil != .never { worker.restsUntil = end }
        }
        if let refusal, refusal != .notAsked, refusal.rawValue > self.refusal?.rawValue ?? 0 {
            self.refusal = refusal
        }
    }

    /// Gives a node no more of a job's tasks.
    mutating func ban(_ id: NodeID) {
        table.update(id) { ($0.slotCount, $0.restsUntil, $0.awaitedSince) = (0, .never, nil) }
    }

    mutating func awaitReply(from id: NodeID, at now: Instant) {
        table.update(id) { $0.awaitedSince = $0.awaitedSince ?? now }
    }

    mutating func heard(from id: NodeID) {
        // A node that is being asked still owes its answer.
        table.update(id) { if $0.slotCount > 0 || $0.restsUntil != nil { $0.awaitedSince = nil } }
    }

    mutating func addTask(to id: NodeID, at now: Instant) {
        if table[id]?.hasRead == false, !newReaders.contains(id) { newReaders.append(id) }
        table.update(id) { ($0.activeCount, $0.hasRead) = ($0.activeCount + 1, true) }
        awaitReply(from: id, at: now)
    }

    mutating func removeTask(from id: NodeID) { table.update(id) { $0.activeCount -= 1 } }

    /// The workers that have left a message unanswered for a whole lease.
    func silent(at now: Instant) -> [NodeID] {
        table.values.filter { now.since($0.awaitedSince ?? now) >= TaskSettings.leaseTime }
            .map(\.profile.id)
    }

    /// The workers that can take another task, if each may hold `depth` of them for each core.
    func withRoom(depth: Int, at now: Instant) -> [NodeID] {
        table.values.filter { $0.hasRoom(depth: depth, at: now) }.map(\.profile.id)
    }

    func hasAvailable(where isSuitable: (WorkerProfile) -> Bool) -> Bool {
        table.values.contains { $0.isAvailable && isSuitable($0.profile) }
    }
}
