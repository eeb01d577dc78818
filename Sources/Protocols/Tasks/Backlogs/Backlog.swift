internal import Identity
internal import Primitives
internal import Wire

/// The generation tasks that a worker keeps for one job, and their results until the client closes
/// them.
struct Backlog: Sendable {
    struct Held: Sendable {
        let parameters: [UInt8]
        let prefixKey: UInt64?
        /// The response so far, as this worker or an earlier one has generated it.
        var hint: [Int]
        /// The number of those tokens that the client has.
        var reportedCount: Int
        var outcome: BacklogOutcome?
        /// When the outcome was last sent, or nil if that is due.
        var sentAt: Instant?
        /// The work that has yet to enter the ledger. It does when the result is first sent, since
        /// only then is it known which process will sign for it.
        var unbooked: GenerationWork?
    }

    /// The number of finished tasks at which older ones count half for the speed.
    private static let sampleCount = 64.0

    let id: Digest
    let model: Digest
    var client: Party
    var allowsPrefixCache = true
    /// When the lease ends.
    private(set) var leaseEnd: Instant
    var isConnected = true
    /// Why the tasks are not being run.
    private(set) var refusal: TaskRefusal?
    private(set) var tasks: [UInt64: Held] = [:]
    /// Each task is in one of these lists, in the order in which it will start or has ended.
    private(set) var waiting: [UInt64] = []
    private(set) var running: [UInt64] = []
    private(set) var ended: [UInt64] = []
    private(set) var byteCounts = (parameters: 0, results: 0)
    private var lastPrefixKey: UInt64?
    /// The recently finished tasks, and the time in which there were tasks to run.
    private var sample = (count: 0.0, seconds: 0.0)
    private var isFirstSample = true
    private var countedAt: Instant

    init(id: Digest, model: Digest, client: Party, at now: Instant) {
        (self.id, self.model, self.client) = (id, model, client)
        (leaseEnd, countedAt) = (now + BacklogSettings.leaseTime, now)
    }

    var hasWork: Bool {
        refusal == nil && !waiting.isEmpty && byteCounts.results < Limits.backlogByteCount
    }

    /// The running tasks, and as many more as would start within the work time.
    private var capacity: Int {
        // The first sample leaves out the work on the running tasks. Later ones had as much before.
        let started = isFirstSample && sample.count > 0 ? Double(running.count) / 2 : 0
        let rate = (sample.count + started) / max(sample.seconds, 0.001)
        let count = Int(min(rate * BacklogSettings.workTime.seconds, 1e9)) + running.count
        return min(max(count, running.count + Limits.leastBacklogCapacity), Limits.backlogTaskCount)
    }

    /// Brings the speed's sample up to date. Call it before the tasks or the refusal change.
    mutating func countTime(at now: Instant) {
        let time = now.since(exchange(&countedAt, with: now))
        if refusal == nil, tasks.count > ended.count { sample.seconds += time.seconds }
    }

    /// Returns whether that is news. The running tasks go back to the front of the line.
    mutating func setRefusal(_ new: TaskRefusal?, at now: Instant) -> Bool {
        guard new != refusal else { return false }
        countTime(at: now)
        refusal = new
        if new != nil { waiting = exchange(&running, with: []) + waiting }
        return true
    }

    // MARK: the client's changes

    /// Renews the lease, once a fill has been applied.
    mutating func renew(at now: Instant) {
        leaseEnd = now + (tasks.isEmpty ? BacklogSettings.emptyTime : BacklogSettings.leaseTime)
    }

    mutating func close(_ tickets: [UInt64]) {
        guard !tickets.isEmpty else { return }
        for ticket in tickets {
            guard let held = tasks.removeValue(forKey: ticket) else { continue }
            byteCounts.parameters -= held.parameters.count
            byteCounts.results -= held.outcome?.byteCount ?? 0
        }
        let isGone = Set(tickets).contains as (UInt64) -> Bool
        waiting.removeAll(where: isGone)
        running.removeAll(where: isGone)
        ended.removeAll(where: isGone)
    }

    /// Adds a task unless the backlog is full. One that it already has is reported again.
    mutating func add(_ offer: BacklogFill.Offer) {
        guard tasks[offer.ticket] == nil else {
            tasks[offer.ticket]?.sentAt = nil
            tasks[offer.ticket]?.reportedCount = 0
            return
        }
        guard tasks.count < Limits.backlogTaskCount,
            byteCounts.parameters + offer.parameters.count <= Limits.backlogByteCount
        else { return }
        let task = try? GenerationTask(decoding: offer.parameters)
        // A long backlog is that of a fast worker, to which hints are not worth their memory.
        let hasRoom = tasks.count < Limits.backlogLookaheadCount
        let hint = Array(offer.hint.prefix(hasRoom ? Limits.hintTokenCount : 0))
        tasks[offer.ticket] = Held(
            parameters: offer.parameters, prefixKey: task?.prefixKey, hint: hint,
            reportedCount: offer.hint.count)
        byteCounts.parameters += offer.parameters.count
        waiting.insert(offer.ticket, at: offer.isUrgent ? 0 : waiting.count)
        if task == nil { end(offer.ticket, .gaveUp, work: nil) }
    }

    // MARK: running

    /// Starts the next task, preferably one whose prefix is in the cache.
    mutating func start() -> (ticket: UInt64, held: Held)? {
        let related = lastPrefixKey.flatMap { key in
            waiting.prefix(Limits.backlogLookaheadCount).firstIndex { tasks[$0]?.prefixKey == key }
        }
        guard hasWork, case let ticket = waiting.remove(at: related ?? 0), let held = tasks[ticket]
        else { return nil }
        running.append(ticket)
        lastPrefixKey = held.prefixKey
        return (ticket, held)
    }

    /// Notes the tokens that a task has generated so far.
    mutating func note(_ tokens: [Int], of ticket: UInt64) {
        guard let held = tasks[ticket], !held.hint.starts(with: tokens) else { return }
        if !tokens.starts(with: held.hint) { tasks[ticket]?.reportedCount = 0 }
        tasks[ticket]?.hint = tokens
    }

    mutating func giveBack(_ ticket: UInt64) {
        guard let index = running.firstIndex(of: ticket) else { return }
        waiting.insert(running.remove(at: index), at: 0)
    }

    mutating func end(_ ticket: UInt64, _ outcome: BacklogOutcome, work: GenerationWork?) {
        guard var held = tasks[ticket], held.outcome == nil else { return }
        (held.outcome, held.unbooked, held.hint) = (outcome, work, [])
        tasks[ticket] = held
        if let index = running.firstIndex(of: ticket) {
            running.remove(at: index)
            sample.count += outcome == .gaveUp ? 0 : 1
            if sample.count >= Self.sampleCount {
                (sample, isFirstSample) = ((sample.count / 2, sample.seconds / 2), false)
            }
        } else if let index = waiting.lastIndex(of: ticket) {
            waiting.remove(at: index)
        }
        ended.append(ticket)
        byteCounts.results += outcome.byteCount
    }

    // MARK: reports

    /// Sends the client the results that are due.
    ///
    /// - Parameter fill: The message to answer. Without one, progress is sent only with a refusal.
    mutating func report(answering fill: BacklogFill?, at now: Instant, _ out: inout TaskOutput) {
        guard isConnected else { return }
        var status = BacklogStatus(backlog: id, number: fill?.number ?? 0, refusal: refusal)
        (status.capacity, status.runningCount) = (capacity, running.count)
        if let fill, case let tickets = ended + running + waiting,
            tickets.reduce(0, ^) != fill.checksum
        {
            status.inventory = tickets
        }
        var byteCount = 0
        for ticket in ended where byteCount < Limits.backlogMessageByteCount {
            guard let held = tasks[ticket], let outcome = held.outcome,
                held.sentAt.map({ now.since($0) >= BacklogSettings.reportInterval }) != false
            else { continue }
            status.results.append(.init(ticket: ticket, outcome: outcome))
            byteCount += outcome.byteCount
            tasks[ticket]?.sentAt = now
            tasks[ticket]?.unbooked = nil
            if let work = held.unbooked { out.emit(.generated(work, client: client.peer)) }
        }
        for ticket in refusal != nil ? waiting : fill != nil ? running : []
        where byteCount < 2 * Limits.backlogMessageByteCount {
            guard let held = tasks[ticket], held.hint.count > held.reportedCount else { continue }
            let new = Array(held.hint[held.reportedCount...])
            status.progress.append(.init(ticket: ticket, offset: held.reportedCount, tokens: new))
            byteCount += 3 * new.count
            tasks[ticket]?.reportedCount = held.hint.count
        }
        out.send(backlogMessage: status.encoded, to: client.peer)
    }

    /// Notes that the client may have missed the latest reports.
    mutating func disconnect() {
        isConnected = false
        for ticket in ended { tasks[ticket]?.sentAt = nil }
    }
}

/// A backlog as a worker saves it.
extension Backlog {
    /// - Parameter unixSeconds: The time at `now` on a clock that outlives the process.
    func write(into writer: inout ByteWriter, at now: Instant, unixSeconds: UInt64) {
        writer.write(id)
        writer.write(model)
        writer.write(client.peer)
        writer.write(UInt8(allowsPrefixCache ? 1 : 0))
        writer.writeVarint(unixSeconds + UInt64(leaseEnd.since(now).seconds))
        writer.writeVarint(tasks.count)
        for ticket in ended + running + waiting {
            guard let held = tasks[ticket] else { continue }
            writer.write(ticket)
            writer.writeBlob(held.parameters)
            writer.write(tokens: held.hint)
            writer.write(UInt8(held.outcome == nil ? 0 : held.unbooked == nil ? 1 : 2))
            held.outcome?.write(into: &writer)
        }
    }

    static func read(from reader: inout ByteReader, at now: Instant, unixSeconds: UInt64)
        throws(WireError) -> Backlog
    {
        var backlog = Backlog(
            id: try reader.read32(Digest.self), model: try reader.read32(Digest.self),
            client: Party(try reader.read32(NodeID.self)), at: now)
        (backlog.allowsPrefixCache, backlog.isConnected) = (try reader.readUInt8() == 1, false)
        let seconds = min(max(try reader.readVarint(), unixSeconds) - unixSeconds, 1 << 24)
        backlog.leaseEnd = min(backlog.leaseEnd, now + .seconds(Int(seconds)))
        for _ in 0..<(try reader.readCount(limit: Limits.backlogTaskCount)) {
            let offer = BacklogFill.Offer(
                ticket: try reader.readUInt64(), isUrgent: false,
                parameters: try reader.readBlob(limit: Limits.taskParameterByteCount),
                hint: try reader.readTokens(limit: Limits.positionCount))
            backlog.add(offer)
            guard case let state = try reader.readUInt8(), state > 0 else { continue }
            let outcome = try BacklogOutcome(from: &reader)
            let task = state == 2 ? try? GenerationTask(decoding: offer.parameters) : nil
            backlog.end(offer.ticket, outcome, work: task?.work(of: outcome, with: backlog.model))
        }
        return backlog
    }
}

extension GenerationTask {
    func work(of outcome: BacklogOutcome, with model: Digest) -> GenerationWork? {
        guard case .finished(let tokens, let cachedCount, _) = outcome else { return nil }
        return GenerationWork(
            model: model, promptCount: prompt.count, tokenCount: tokens.count,
            cachedCount: min(cachedCount, prompt.count - 1))
    }
}
