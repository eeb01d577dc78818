internal import Identity
public import Primitives
internal import Wire

/// The entry's search for the longest prefix that all stages of a chain can restore.
struct PrefixSearch: Sendable {
    /// Recurrent layers can resume only at some positions, so stages may have to be asked again.
    var roundsLeft = 6
    /// The stages' answers in chain order, each of which is at most the limit.
    var counts: [Int?] = []
    var limit: Int
}

/// Lets a request start after its cached prefix, instead of sending it through the chain. See
/// "Cache tags" in Protocol.md.
extension ChainClient {
    /// Whether a request's chain is running, has had no step, and takes cache tags on every stage.
    public func canRestorePrefix(of id: RequestID) -> Bool {
        guard let request = requests[id.number] else { return false }
        return request.phase == .running && request.nextPosition == 0 && request.search == nil
            && request.stages.allSatisfy { $0.record.capabilities.contains(.restoresPrefixes) }
    }

    /// Asks the stages to restore all positions but the last, whose result is needed. A `restored`
    /// event follows, or `rewound` if the chain breaks meanwhile.
    public mutating func restorePrefix(
        of id: RequestID, tags: [UInt64], at now: Instant, into outgoing: inout MessageQueue
    ) {
        precondition(canRestorePrefix(of: id))
        senders.update(id.number) { $0.beginHashing(nil) }
        requests.update(id.number) {
            ($0.search, $0.promptTagCount) = (PrefixSearch(limit: tags.count - 1), tags.count)
        }
        askToRestore(id.number, tags: tags, at: now, into: &outgoing)
    }

    /// Gives stages the tags that they lack: those of a response, or all to a replacement.
    ///
    /// - Parameter tags: Those of the prompt, and of generated tokens whose results have come back.
    public mutating func tag(
        _ id: RequestID, with tags: [UInt64], on isAllowed: (NodeID) -> Bool,
        into outgoing: inout MessageQueue
    ) {
        // After a rewind, the search that follows sends them.
        guard requests[id.number]?.nextPosition != 0 else { return }
        requests.update(id.number) { request in
            for (place, stage) in request.stages.enumerated()
            where stage.isServing && stage.taggedCount < tags.count && isAllowed(stage.node)
                && stage.record.capabilities.contains(.restoresPrefixes)
            {
                // A stage that is rebuilding may still hold drafts that have since been rejected.
                guard stage.isRebuilt || tags.count <= request.promptTagCount else { continue }
                request.stages[place].send(tags, of: id, limit: 0, into: &outgoing)
            }
        }
    }

    private mutating func askToRestore(
        _ number: UInt64, tags: [UInt64], at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard var request = requests[number], let limit = request.search?.limit else { return }
        for place in request.stages.indices {
            request.stages[place].send(tags, of: request.id, limit: limit, into: &outgoing)
        }
        request.search?.counts = request.stages.map { _ in nil }
        request.askAt = now + PipelineSettings.askInterval
        request.idleDeadline = now + PipelineSettings.requestIdleTimeout
        requests[number] = request
        if limit == 0 { finishSearch(number, count: 0) }
    }

    mutating func receiveRestored(
        _ message: SeatMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number = message.request.number
        guard message.request.entry == keys.id, let request = requests[number],
            request.phase == .running, var search = request.search,
            let place = request.index(ofSeat: message.seat), request.stages[place].node == peer
        else {
            counters.unknownRequests += 1
            return
        }
        search.counts[place] = min(message.number, search.limit)
        requests.update(number) { $0.search = search }
        let counts = search.counts.compactMap { $0 }
        guard counts.count == search.counts.count, let least = counts.min() else { return }
        guard least > 0, counts.max() != least else { return finishSearch(number, count: least) }
        guard search.roundsLeft > 0 else { return finishSearch(number, count: 0) }
        (search.roundsLeft, search.limit) = (search.roundsLeft - 1, least)
        requests.update(number) { $0.search = search }
        askToRestore(number, tags: [], at: now, into: &outgoing)
    }

    private mutating func finishSearch(_ number: UInt64, count: Int) {
        requests.update(number) { $0.search = nil }
        emit(.restored(RequestID(entry: keys.id, number: number), count: count))
    }
}

extension ClientRequest {
    /// Whether all stages are new replacements, which may find blocks of the request on a disk. A
    /// replay would have them compute every token again.
    var mayRestoreLostCaches: Bool {
        promptTagCount > 0 && nextPosition > Limits.blockPositionCount
            && stages.allSatisfy { !$0.isRebuilt && $0.taggedCount == 0 }
    }
}

extension AssignedStage {
    fileprivate mutating func send(
        _ tags: [UInt64], of id: RequestID, limit: Int, into outgoing: inout MessageQueue
    ) {
        let message = RowTags(
            id, seat: seat, position: taggedCount, limit: limit,
            tags: Array(tags.dropFirst(taggedCount)))
        taggedCount += message.tags.count
        outgoing.send(message.encode(), to: node)
    }
}

/// The stage's side.
extension StageServer {
    mutating func receiveTags(_ message: RowTags, from peer: NodeID) {
        let id = message.request
        guard let request = request(of: SeatMessage(id, seat: message.seat), from: peer),
            request.phase != .opening, message.position == request.taggedCount,
            message.position + message.tags.count <= request.offer.positionLimit,
            message.limit == 0 ? !message.tags.isEmpty : request.isUnused && !request.isRestoring
        else {
            counters.unknownRequests += 1
            return
        }
        requests.update(id) {
            $0.taggedCount += message.tags.count
            $0.isRestoring = $0.isRestoring || message.limit > 0
        }
        emit(.stage(.tagRows(message)))
    }

    mutating func prefixRestored(_ id: RequestID, count: Int, into outgoing: inout MessageQueue) {
        guard let request = requests[id], request.isRestoring, request.isUnused else { return }
        requests.update(id) { ($0.isRestoring, $0.position) = (false, count) }
        let reply = SeatMessage(id, seat: request.seat, number: count)
        outgoing.send(reply.encode(.prefixRestored), to: id.entry)
    }
}

extension StageRequest {
    /// Whether nothing has been put into the KV cache, and nothing is on its way there.
    fileprivate var isUnused: Bool {
        phase == .ready && receipt.stepCount == 0 && offer.resumePosition == 0
            && offer.source == nil
    }
}
