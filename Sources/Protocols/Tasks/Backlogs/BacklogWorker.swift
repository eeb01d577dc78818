internal import Identity
public import Primitives
internal import Wire

/// A generation task that a worker has started.
public final class StartedGeneration: Sendable {
    /// The secret name of the task's backlog.
    public let backlog: Digest
    let ticket: UInt64
    let parameters: [UInt8]
    public let client: Party
    public let model: Digest
    public let allowsPrefixCache: Bool
    public let task: GenerationTask
    /// The tokens with which the response probably starts.
    public let hint: [Int]

    fileprivate init?(_ held: Backlog.Held, ticket: UInt64, of backlog: Backlog) {
        guard let task = try? GenerationTask(decoding: held.parameters) else { return nil }
        (self.backlog, self.ticket, self.task) = (backlog.id, ticket, task)
        (client, model) = (backlog.client, backlog.model)
        (allowsPrefixCache, parameters, hint) = (
            backlog.allowsPrefixCache, held.parameters, held.hint
        )
    }
}

/// A node's side of the backlog protocol as a worker: keeps its clients' generation tasks, hands
/// them to the node in turns, and keeps their results. It needs no client to be there.
public struct BacklogWorker: Sendable {
    private static let version: UInt8 = 1

    private let keys: NodeKeys
    private var backlogs: [Backlog] = []
    /// The index of the backlog whose task has started last.
    private var turn = 0
    private var savesAt = Instant.never
    /// The earliest time of the next save, which spares the disk.
    private var restsUntil = Instant.origin

    init(keys: NodeKeys) { self.keys = keys }

    /// The number of tasks and results in all backlogs.
    public var taskCount: Int { backlogs.reduce(0) { $0 + $1.tasks.count } }
    var nextDeadline: Instant { backlogs.reduce(savesAt) { min($0, $1.leaseEnd) } }

    private func index(of id: Digest) -> Int? { backlogs.firstIndex { $0.id == id } }

    private mutating func noteChange(at now: Instant) {
        let soon = backlogs.allSatisfy(\.tasks.isEmpty) ? now + .seconds(1) : .never
        savesAt = min(savesAt, soon, max(restsUntil, now + BacklogSettings.saving.interval))
    }

    // MARK: the clients' messages

    /// - Parameter refusal: Why this node would not run the fill's tasks now.
    mutating func receive(
        _ fill: BacklogFill, from client: Party, refusal: TaskRefusal?, at now: Instant,
        _ out: inout TaskOutput
    ) {
        var index = refusal == .forbidden ? nil : index(of: fill.backlog)
        guard !fill.isLast else {
            guard let index else { return }
            backlogs.remove(at: index)
            return noteChange(at: now)
        }
        // A new backlog takes no offers. They may have been overtaken by their client's last fill.
        let takesOffers = index != nil && refusal == nil
        if index == nil, refusal == nil, makeRoom(for: client) {
            backlogs.append(Backlog(id: fill.backlog, model: fill.model, client: client, at: now))
            index = backlogs.count - 1
        }
        guard let index, backlogs[index].model == fill.model else {
            var status = BacklogStatus(
                backlog: fill.backlog, number: fill.number, refusal: refusal ?? .busy)
            if fill.checksum != 0 { status.inventory = [] }
            out.counters.refused += 1
            return out.send(backlogMessage: status.encoded, to: client.peer)
        }
        if backlogs[index].client.peer != client.peer { backlogs[index].disconnect() }
        (backlogs[index].client, backlogs[index].isConnected) = (client, true)
        backlogs[index].allowsPrefixCache = fill.allowsPrefixCache
        backlogs[index].countTime(at: now)
        _ = backlogs[index].setRefusal(refusal, at: now)
        backlogs[index].close(fill.closed)
        for offer in fill.offers where takesOffers { backlogs[index].add(offer) }
        backlogs[index].renew(at: now)
        backlogs[index].report(answering: fill, at: now, &out)
        if !fill.closed.isEmpty || !fill.offers.isEmpty { noteChange(at: now) }
    }

    /// Whether there is room for another backlog. If not, an empty one has to go, or one of a
    /// client that has more than its share.
    private mutating func makeRoom(for client: Party) -> Bool {
        guard backlogs.count >= Limits.backlogCount else { return true }
        let greedy = client.greedier(among: backlogs.map { ($0.client, 1) }, wanting: 1)
        guard
            let index = backlogs.firstIndex(where: \.tasks.isEmpty)
                ?? backlogs.lastIndex(where: { $0.client == greedy })
        else { return false }
        backlogs.remove(at: index)
        return true
    }

    /// Forgets all backlogs. The clients that are still there will fill them again.
    public mutating func removeAll(at now: Instant) {
        if !backlogs.isEmpty { (backlogs, savesAt) = ([], now) }
    }

    mutating func peerLost(_ peer: NodeID) {
        for index in backlogs.indices where backlogs[index].client.peer == peer {
            backlogs[index].disconnect()
        }
    }

    mutating func fire(at now: Instant, _ out: inout TaskOutput) {
        if backlogs.contains(where: { $0.leaseEnd <= now }) {
            backlogs.removeAll { $0.leaseEnd <= now }
            noteChange(at: now)
        }
        guard savesAt <= now else { return }
        savesAt = .never
        out.emit(.backlogsChanged)
    }

    // MARK: running

    /// The client and the model of each backlog.
    public var purposes: [(client: NodeID, model: Digest)] {
        backlogs.map { ($0.client.peer, $0.model) }
    }

    mutating func setRefusals(
        _ refusals: [TaskRefusal?], at now: Instant, _ out: inout TaskOutput
    ) {
        for index in backlogs.indices where backlogs[index].setRefusal(refusals[index], at: now) {
            backlogs[index].report(answering: nil, at: now, &out)
            // The computer may be about to be switched off.
            if !backlogs[index].tasks.isEmpty, refusals[index] != nil { savesAt = now }
        }
    }

    /// Starts a task of the next backlog that has one.
    public mutating func start() -> StartedGeneration? {
        for _ in backlogs.indices {
            turn = (turn + 1) % backlogs.count
            guard let (ticket, held) = backlogs[turn].start() else { continue }
            return StartedGeneration(held, ticket: ticket, of: backlogs[turn])
        }
        return nil
    }

    /// Whether a started task should go on. Its client may have closed it.
    public func isRunning(_ started: StartedGeneration) -> Bool {
        index(of: started.backlog).map { backlogs[$0].running.contains(started.ticket) } ?? false
    }

    /// Notes the tokens that a task has generated so far.
    public mutating func note(_ tokens: [Int], of started: StartedGeneration) {
        if let index = index(of: started.backlog) {
            backlogs[index].note(tokens, of: started.ticket)
        }
    }

    /// Makes a started task the next to start again.
    public mutating func giveBack(_ started: StartedGeneration) {
        if let index = index(of: started.backlog) { backlogs[index].giveBack(started.ticket) }
    }

    mutating func end(
        _ started: StartedGeneration, tokens: [Int]?, cachedCount: Int, at now: Instant,
        _ out: inout TaskOutput
    ) {
        guard isRunning(started), let index = index(of: started.backlog) else { return }
        var outcome = BacklogOutcome.gaveUp
        if let tokens {
            let receipt = TaskReceipt(
                of: GenerationTask.description(of: started.parameters, model: started.model),
                result: Blob(GenerationTask.result(of: tokens).encoded).reference, keys: keys)
            outcome = .finished(tokens: tokens, cachedCount: cachedCount, receipt)
        }
        if tokens == nil { out.counters.gaveUp += 1 } else { out.counters.run += 1 }
        backlogs[index].countTime(at: now)
        backlogs[index].end(
            started.ticket, outcome, work: started.task.work(of: outcome, with: started.model))
        backlogs[index].report(answering: nil, at: now, &out)
        noteChange(at: now)
    }

    // MARK: saving

    /// The backlogs as a file, which is empty if they have no tasks.
    ///
    /// - Parameter unixSeconds: The time at `now` on a clock that outlives the process.
    public mutating func save(at now: Instant, unixSeconds: UInt64) -> [UInt8] {
        let kept = backlogs.filter { !$0.tasks.isEmpty }
        guard !kept.isEmpty else { return [] }
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.writeVarint(kept.count)
        for backlog in kept { backlog.write(into: &writer, at: now, unixSeconds: unixSeconds) }
        restsUntil = now + .seconds(writer.count / BacklogSettings.saving.byteRate)
        return writer.bytes
    }

    /// Takes up the backlogs that an earlier process has saved.
    public mutating func restore(_ bytes: [UInt8], at now: Instant, unixSeconds: UInt64)
        throws(WireError)
    {
        var (reader, saved) = (ByteReader(bytes), [Backlog]())
        guard try reader.readUInt8() == Self.version else { throw .invalid }
        for _ in 0..<(try reader.readCount(limit: Limits.backlogCount)) {
            saved.append(try Backlog.read(from: &reader, at: now, unixSeconds: unixSeconds))
        }
        try reader.finish()
        backlogs = saved.filter { $0.leaseEnd > now }
        noteChange(at: now)
    }
}
