internal import Identity
public import Primitives
internal import Wire

/// The source side of migration. A leaving stage notifies the entry, streams its KV cache to the
/// successor while it keeps serving, then runs its last step and hands over.
extension StageServer {
    /// Starts migrating all stages on this node to other nodes: notifies their entries and refuses
    /// new requests.
    ///
    /// - Parameters:
    ///   - computeUntil: No step starts after this time.
    ///   - until: Requests that have not migrated by this time are dropped.
    public mutating func migrateAll(
        computeUntil: Instant, until: Instant, at now: Instant, into outgoing: inout MessageQueue
    ) {
        acceptsStages = false
        migrate(computeUntil: computeUntil, until: until, at: now, into: &outgoing) { _ in true }
    }

    /// Starts handing over the stages of the entries that `isMeant` selects, with the deadlines of
    /// `migrateAll`.
    public mutating func migrate(
        computeUntil: Instant, until: Instant, at now: Instant, into outgoing: inout MessageQueue,
        isMeant: (NodeID) -> Bool
    ) {
        for id in requests.keys where isMeant(id.entry) {
            guard let request = requests[id], request.migrationOut == nil else { continue }
            // A stage without a complete KV cache has nothing to migrate.
            guard request.phase != .opening, request.migrationIn == nil, !request.isRebuilding
            else {
                abort(id, reason: .leaving, into: &outgoing)
                continue
            }
            requests.update(id) {
                $0.migrationOut = MigrationOut(computeUntil: computeUntil, until: until)
            }
            halt(id)
            let message = StageLeaving(
                request: id, seat: request.seat,
                milliseconds: min(
                    Limits.migrationMilliseconds, Int(until.since(now).milliseconds)))
            outgoing.send(message.encode(), to: id.entry)
        }
    }

    mutating func receiveBeginMigration(
        _ message: BeginMigration, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        let id = message.request
        guard request(of: SeatMessage(id, seat: message.seat), from: peer) != nil else {
            counters.unknownRequests += 1
            return
        }
        guard message.successor.isAuthentic(suite: keys.suite, puzzleBitCount: puzzleBitCount),
            message.successor.id != keys.id
        else {
            counters.unsigned += 1
            return
        }
        guard requests[id]?.migrationOut != nil else { return }
        emit(.meet(message.successor))
        requests.update(id) { request in
            // If this successor replaces a lost one, the transfer starts over.
            request.migrationOut?.successor = MigrationOut.Successor(
                node: message.successor.id, seat: message.successorSeat,
                resumeIndex: message.resumeIndex,
                takesWholeSteps: message.successor.capabilities.contains(.tentativeSteps))
            request.migrationOut?.sentPosition = 0
            request.migrationOut?.sentStateCount = 0
            request.migrationOut?.partsUnderWay = []
            request.migrationOut?.hasEnded = false
        }
        continueMigration(id, into: &outgoing)
    }

    /// Advances a leaving stage's migration by exporting the next part of its KV cache, or by
    /// sending the message that hands the stage over.
    mutating func continueMigration(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = requests[id], let migration = request.migrationOut,
            let successor = migration.successor, migration.export == nil, !migration.hasEnded
        else { return }
        if migration.sentPosition < request.settledPosition {
            return export(id, from: migration.sentPosition, upTo: request.settledPosition)
        }
        // Keep serving until the parts in flight are confirmed; there are only a few.
        guard migration.partsUnderWay.isEmpty || migration.isFrozen else { return }
        requests.update(id) { $0.migrationOut?.isFrozen = true }
        guard request.phase == .ready else { return }
        // No further step can overwrite the last step's positions, so send them too.
        guard migration.sentPosition == request.position else {
            return export(id, from: migration.sentPosition, upTo: request.position)
        }
        // Recurrent states change with every token, so they are sent last.
        guard migration.sentStateCount == request.statePartCount else {
            guard migration.sentStateCount > 0 || migration.partsUnderWay.isEmpty else { return }
            let first = request.offer.positionLimit
            return export(
                id, from: first + migration.sentStateCount, upTo: first + request.statePartCount)
        }
        requests.update(id) { $0.migrationOut?.hasEnded = true }
        let end = EndMigration(
            request: id, seat: successor.seat, position: request.position,
            nextStepIndex: request.nextStepIndex,
            results: results(of: id, for: successor, upTo: request.nextStepIndex))
        outgoing.send(end.encode(), to: successor.node, priority: .activation)
    }

    /// Asks the driver to export the next part of a migrating KV cache or recurrent state, unless
    /// too many parts are unconfirmed.
    private mutating func export(_ id: RequestID, from position: Int, upTo end: Int) {
        guard let migration = requests[id]?.migrationOut,
            migration.partsUnderWay.count < Limits.cachePartWindowCount
        else { return }
        requests.update(id) { $0.migrationOut?.export = MigrationOut.Export(end: end) }
        emit(.stage(.exportCache(id, from: position, upTo: end)))
    }

    /// A migrating stage's recent outputs that may not have been delivered, to pass to the node
    /// that takes over; empty if they do not fit in one message.
    private func results(of id: RequestID, for successor: MigrationOut.Successor, upTo end: Int)
        -> [Step]
    {
        let steps =
            senders[id]?.steps(from: successor.resumeIndex, areWhole: successor.takesWholeSteps)
            ?? []
        let byteCount = steps.reduce(0) { $0 + $1.rows.count }
        guard steps.count <= Limits.stepsInFlight, byteCount <= Limits.migrationResultByteCount,
            steps.map(\.index) == Array(end - steps.count..<end)
        else { return [] }
        return steps
    }

    /// Sends a part of a migrating KV cache, which the driver has just exported, to the node that
    /// takes over. `bytes` is nil if the export failed.
    mutating func cacheExported(
        _ id: RequestID, from position: Int, upTo end: Int, bytes: [UInt8]?,
        into outgoing: inout MessageQueue
    ) {
        guard let request = requests[id], let migration = request.migrationOut,
            let export = migration.export
        else { return }
        requests.update(id) { $0.migrationOut?.export = nil }
        guard !export.isOverwritten else { return continueMigration(id, into: &outgoing) }
        guard let bytes else {
            abort(id, reason: .leaving, into: &outgoing)
            return
        }
        // The successor may have changed during the export.
        let stateCount = position - request.offer.positionLimit
        let isNext =
            stateCount < 0
            ? migration.sentPosition == position : migration.sentStateCount == stateCount
        if let successor = migration.successor, isNext {
            requests.update(id) { request in
                if stateCount < 0 {
                    request.migrationOut?.sentPosition = end
                } else {
                    request.migrationOut?.sentStateCount += 1
                }
                request.migrationOut?.partsUnderWay.append(end)
            }
            counters.cacheBytesGiven += UInt64(bytes.count)
            let part = CachePart(
                request: id, seat: successor.seat, position: position, bytes: bytes)
            outgoing.send(part.encode(), to: successor.node, priority: .activation)
        }
        continueMigration(id, into: &outgoing)
    }

    /// Handles a node's confirmation that it has imported parts of a migrating KV cache, and sends
    /// more.
    mutating func receiveCacheTaken(
        _ message: SeatMessage, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        let id = message.request
        guard let successor = requests[id]?.migrationOut?.successor, successor.node == peer,
            successor.seat == message.seat
        else {
            counters.unknownRequests += 1
            return
        }
        requests.update(id) { request in
            request.migrationOut?.partsUnderWay.removeAll { $0 <= message.number }
        }
        continueMigration(id, into: &outgoing)
    }

    /// Enforces the deadlines of migrating stages: first they stop starting steps, and later their
    /// requests are aborted.
    mutating func expireMigrations(at now: Instant, into outgoing: inout MessageQueue) {
        for id in requests.keys {
            guard let migration = requests[id]?.migrationOut else { continue }
            if migration.until <= now {
                abort(id, reason: .leaving, into: &outgoing)
            } else if migration.computeUntil <= now, !migration.isFrozen {
                requests.update(id) { $0.migrationOut?.isFrozen = true }
                continueMigration(id, into: &outgoing)
            }
        }
    }
}

/// The receiving side of a stage's migration: imports the KV cache part by part, then takes over
/// the request.
extension StageServer {
    mutating func receiveCachePart(
        _ part: CachePart, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let id = part.request
        guard let request = requests[id], request.seat == part.seat,
            let migration = request.migrationIn, migration.source == peer
        else {
            counters.unknownRequests += 1
            return
        }
        guard migration.parts.count < Limits.cachePartWindowCount,
            part.bytes.count <= Limits.messageByteCount, part.position >= request.position,
            part.position < request.offer.positionLimit + request.statePartCount
        else {
            counters.malformed += 1
            return
        }
        guard makeRoom(for: part.bytes.count, of: id, into: &outgoing) else { return }
        requests.update(id) { request in
            request.migrationIn?.parts[part.position] = part.bytes
            request.deadline = now + PipelineSettings.stageIdleTimeout
        }
        importNext(id, into: &outgoing)
    }

    mutating func receiveEndMigration(
        _ end: EndMigration, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        let id = end.request
        guard let request = requests[id], request.seat == end.seat,
            let migration = request.migrationIn, migration.source == peer
        else {
            counters.unknownRequests += 1
            return
        }
        let rowByteCount = request.offer.hiddenSize * 4
        let isLast = request.offer.next.record == nil
        guard end.position <= request.offer.positionLimit, end.position >= request.position,
            end.results.allSatisfy({
                $0.rows.count == (isLast ? $0.resultCount : $0.rowCount) * rowByteCount
            })
        else {
            counters.malformed += 1
            return
        }
        requests.update(id) { $0.migrationIn?.end = end }
        importNext(id, into: &outgoing)
    }

    /// Imports the next received part of a migrating KV cache, or takes over the stage once the
    /// cache is complete.
    private mutating func importNext(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = requests[id], request.phase == .ready,
            let migration = request.migrationIn, !migration.isImporting
        else { return }
        let states = request.offer.positionLimit + migration.stateCount
        for position in [request.position, states] {
            guard let bytes = migration.parts[position] else { continue }
            requests.update(id) { request in
                _ = request.migrationIn?.parts.remove(position)
                request.migrationIn?.isImporting = true
            }
            counters.cacheBytesTaken += UInt64(bytes.count)
            return emit(.stage(.importCache(id, from: position, bytes: bytes)))
        }
        guard let end = migration.end, end.position == request.position,
            migration.stateCount == request.statePartCount
        else { return }
        requests.update(id) { request in
            request.migrationIn = nil
            request.nextStepIndex = end.nextStepIndex
            // If the source's last steps are unknown, any position may still be overwritten.
            request.lastStart = end.results.map(\.position).min() ?? 0
        }
        var (sender, budget) = (
            HopSender(
                id, seat: request.seat, hop: request.offer.next,
                precision: request.offer.precision,
                hasImageValues: request.offer.hasImageValues), budget
        )
        let first = end.results.first
        sender.begin(
            position: first?.position ?? end.position, index: first?.index ?? end.nextStepIndex)
        for step in end.results { sender.keep(step, &budget) }
        self.budget = budget
        senders[id] = sender
        guard let status = requests[id]?.status else { return }
        outgoing.send(status.encode(), to: id.entry)
    }

    /// Handles the driver's finished import of a part of a migrating KV cache. `position` is the
    /// new end of the cache, or nil on failure.
    mutating func cacheImported(
        _ id: RequestID, position: Int?, into outgoing: inout MessageQueue
    ) {
        guard let request = requests[id], request.migrationIn?.isImporting == true else {
            return
        }
        let limit = request.offer.positionLimit
        guard let position, position > request.position,
            position <= limit + request.statePartCount
        else {
            abort(id, reason: .memory, into: &outgoing)
            return
        }
        requests.update(id) { request in
            request.migrationIn?.isImporting = false
            if position <= limit {
                request.position = position
            } else {
                request.migrationIn?.stateCount = position - limit
            }
        }
        if let source = request.migrationIn?.source {
            let message = SeatMessage(id, seat: request.seat, number: position)
            outgoing.send(message.encode(.cacheTaken), to: source)
        }
        importNext(id, into: &outgoing)
    }
}

/// The progress of a KV cache migration, on the stage that is leaving.
struct MigrationOut: Hashable, Sendable {
    /// The node that receives a leaving stage's KV cache and takes over its layers.
    struct Successor: Hashable, Sendable {
        var node: NodeID
        var seat: Int
        var resumeIndex: Int
        /// Whether the node accepts results with rows that later steps have overwritten.
        var takesWholeSteps: Bool
    }

    /// A part of the KV cache that the driver is reading. Steps go on meanwhile.
    struct Export: Hashable, Sendable {
        var end: Int
        /// Whether a step has begun below `end`, so that the part may hold rejected drafts.
        var isOverwritten = false
    }

    /// The time after which a stage that is migrating to another node starts no more steps.
    var computeUntil: Instant
    /// When a leaving stage drops a request whose KV cache has not finished migrating.
    var until: Instant
    var successor: Successor?
    /// How many token positions of its KV cache a leaving stage has sent to the node that takes
    /// over.
    var sentPosition = 0
    /// How many parts of its recurrent state a migrating stage has sent. They follow the whole KV
    /// cache.
    var sentStateCount = 0
    /// The end position of each sent part of a migrating KV cache that is not confirmed yet, oldest
    /// first.
    var partsUnderWay: [Int] = []
    var export: Export?
    /// Whether a migrating stage has stopped starting steps, leaving them to the node that takes
    /// over.
    var isFrozen = false
    var hasEnded = false
}

/// The progress of a KV cache migration, on the node that takes over the stage.
struct MigrationIn: Sendable {
    var source: NodeID
    /// Received parts of a migrating KV cache that wait to be imported, by token position. They can
    /// arrive out of order.
    var parts = OrderedTable<Int, [UInt8]>()
    /// How many parts of a migrating stage's recurrent state this node has imported.
    var stateCount = 0
    var isImporting = false
    /// The leaving stage's final message of a KV cache migration, once it has arrived.
    var end: EndMigration?
}
