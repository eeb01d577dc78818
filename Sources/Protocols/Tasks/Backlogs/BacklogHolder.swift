internal import Identity
internal import Primitives

/// What a job knows about one of its workers and the backlog there.
struct BacklogHolder: Sendable {
    enum State: Equatable, Sendable {
        /// The node has yet to answer for the first time.
        case asked
        case working
        case refusing(TaskRefusal)
        case silent
        /// The worker has cheated.
        case banned
    }

    var profile: WorkerProfile
    let backlog: Digest
    private(set) var state = State.asked
    private(set) var stateSince: Instant
    private(set) var heardAt: Instant
    private(set) var capacity = 0
    private(set) var runningCount = 0
    /// The job's tasks that the worker should run, in the order in which it will start them.
    private(set) var tickets: [UInt64] = []
    /// Since when it has had none.
    private(set) var idleSince: Instant
    /// The tickets that the worker has once it has applied the last fill.
    private var held: Set<UInt64> = []
    private var checksum: UInt64 = 0
    /// Whether a fill that closes tickets has yet to be answered, and so may have been lost.
    private var isClosingUnconfirmed = false
    private var unsent: [UInt64] = []
    private var closing: [UInt64] = []
    /// The size of the parameters of `tickets`.
    private var byteCount = 0
    /// The number of tasks that an earlier process has left there.
    var orphanCount = 0
    /// The number of tasks in a row that the worker has given up on.
    var giveUpCount = 0
    /// Whether it has been sent any task.
    var hasRead = false
    private var number = 0
    /// When the fill was sent that has yet to be answered.
    private(set) var awaitedSince: Instant?
    /// When the next fill is due even if it changes nothing.
    private(set) var askAt: Instant
    private var retries = Backoff(BacklogSettings.retryWaits)

    init(_ profile: WorkerProfile, backlog: Digest, at now: Instant) {
        (self.profile, self.backlog) = (profile, backlog)
        (stateSince, heardAt, idleSince, askAt) = (now, now, now, now)
    }

    var id: NodeID { profile.id }
    var isWorking: Bool { state == .working }
    var isAway: Bool { state != .working && state != .asked && state != .banned }
    /// Whether the worker may have anything of the job's.
    var holdsAny: Bool { !held.isEmpty || !tickets.isEmpty || isClosingUnconfirmed }

    private var isWithinLimits: Bool {
        isWorking && held.count + unsent.count < Limits.backlogTaskCount
            && byteCount <= Limits.backlogByteCount - 2 * Limits.taskParameterByteCount
    }

    /// The number of further tasks that the worker wants.
    var room: Int { isWithinLimits ? max(0, capacity - tickets.count - orphanCount) : 0 }

    /// Whether the worker can take an urgent task, which may go a little beyond what it wants.
    var takesRetry: Bool {
        isWithinLimits && tickets.count < capacity + Limits.leastBacklogCapacity / 4
    }

    /// The part of its work time that the worker needs for its tasks.
    var load: Double { Double(tickets.count) / Double(max(1, capacity)) }

    func hasFillDue(at now: Instant) -> Bool {
        guard awaitedSince == nil, state != .banned else { return false }
        let isHeard = state != .silent && state != .asked
        return askAt <= now || isHeard && !closing.isEmpty || isWorking && !unsent.isEmpty
    }

    // MARK: tasks

    mutating func add(_ ticket: UInt64, byteCount: Int, isUrgent: Bool) {
        tickets.insert(ticket, at: isUrgent ? min(runningCount, tickets.count) : tickets.count)
        closing.removeAll { $0 == ticket }
        unsent.append(ticket)
        self.byteCount += byteCount
    }

    mutating func remove(_ ticket: UInt64, byteCount: Int, at now: Instant) {
        guard let index = tickets.firstIndex(of: ticket) else { return }
        tickets.remove(at: index)
        self.byteCount -= byteCount
        if tickets.isEmpty { idleSince = now }
        if let index = unsent.firstIndex(of: ticket) { unsent.remove(at: index) }
        close(ticket)
    }

    mutating func close(_ ticket: UInt64) { if held.contains(ticket) { closing.append(ticket) } }

    /// The tasks that the worker can't have, as it has not been sent them.
    var undelivered: [UInt64] { unsent.filter { !held.contains($0) } }

    /// Takes the worker's word on what it has. Returns the job's tasks that it lacks, and the
    /// tickets that it has beside those.
    mutating func take(inventory: [UInt64]) -> (missing: [UInt64], unknown: [UInt64]) {
        (held, checksum) = (Set(inventory), inventory.reduce(0, ^))
        isClosingUnconfirmed = false
        closing.removeAll { !held.contains($0) }
        let (pending, known) = (Set(unsent), Set(tickets + closing))
        return (
            tickets.filter { !held.contains($0) && !pending.contains($0) },
            held.subtracting(known).sorted()
        )
    }

    // MARK: messages

    /// Makes the next fill.
    mutating func fill(_ model: Digest, at now: Instant, offer: (UInt64) -> BacklogFill.Offer?)
        -> BacklogFill
    {
        var fill = BacklogFill(backlog: backlog, model: model)
        number += 1
        (fill.number, awaitedSince) = (number, now)
        fill.closed = exchange(&closing, with: []).filter { held.remove($0) != nil }
        checksum = fill.closed.reduce(checksum, ^)
        if !fill.closed.isEmpty { isClosingUnconfirmed = true }
        var (count, byteCount) = (0, 0)
        while isWorking, count < unsent.count, byteCount < Limits.backlogMessageByteCount {
            count += 1
            guard let offer = offer(unsent[count - 1]) else { continue }
            fill.offers.append(offer)
            if held.insert(offer.ticket).inserted { checksum ^= offer.ticket }
            byteCount += offer.parameters.count + 3 * offer.hint.count
        }
        unsent.removeFirst(count)
        fill.checksum = checksum
        return fill
    }

    /// Takes a worker's status. Returns whether it answers the last fill.
    mutating func take(_ status: BacklogStatus, at now: Instant) -> Bool {
        let isReply = status.number == number && awaitedSince != nil
        (heardAt, capacity, runningCount) = (now, status.capacity, status.runningCount)
        if isReply { (awaitedSince, isClosingUnconfirmed) = (nil, false) }
        if giveUpCount >= TaskSettings.giveUpCount, now.since(stateSince) < BacklogSettings.restTime
        {
            if isReply { askAt = now + BacklogSettings.reportInterval }
        } else if let refusal = status.refusal {
            enter(.refusing(refusal), at: now)
            if isReply { askAt = now + retries.next() }
        } else {
            if !isWorking { giveUpCount = 0 }
            enter(.working, at: now)
            retries.reset()
            if isReply { askAt = now + BacklogSettings.reportInterval }
        }
        return isReply
    }

    mutating func fallSilent(at now: Instant) {
        guard state != .banned, state != .silent || awaitedSince != nil else { return }
        enter(.silent, at: now)
        (awaitedSince, askAt) = (nil, now + retries.next())
    }

    mutating func enter(_ new: State, at now: Instant) {
        if exchange(&state, with: new) != new { stateSince = now }
    }
}
