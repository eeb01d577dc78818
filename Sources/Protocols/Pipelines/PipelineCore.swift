public import Identity
public import Primitives
internal import Wire

/// The state machine for pipeline-parallel inference. Its `client` manages the chains of this
/// node's requests, and its `server` runs layers for any node's requests. The two share little
/// state; this core routes each message to one of them.
public struct PipelineCore: ~Copyable, MessageCore {
    private let place = InMemory()
    public var client: ChainClient
    public var server: StageServer
    private let keptByteLimit: Int
    private var events = Ring<PipelineEvent>(capacity: Limits.pipelineEventCount)

    /// Creates a node's state machine for pipeline-parallel inference.
    ///
    /// - Parameters:
    ///   - firstNumber: Greater than any request number that this node has used. The driver passes
    ///     wall-clock milliseconds.
    ///   - allowsPrefixCache: Whether this entry may prompt again. If not, stages cache nothing for
    ///     it.
    ///   - keptByteLimit: The size limit of the activations that one request keeps for failover
    ///     replay.
    ///   - bufferByteLimit: The limit for such activations over all requests, and separately for
    ///     all queued steps.
    public init(
        keys: NodeKeys, record: NodeRecord, puzzleBitCount: Int, firstNumber: UInt64,
        allowsPrefixCache: Bool = true, keptByteLimit: Int = Limits.keptByteCount,
        bufferByteLimit: Int = Limits.bufferByteCount(beside: Limits.cacheByteCountDefault)
    ) {
        client = ChainClient(
            keys: keys, record: record, firstNumber: firstNumber,
            allowsPrefixCache: allowsPrefixCache)
        server = StageServer(
            keys: keys, puzzleBitCount: puzzleBitCount, bufferByteLimit: bufferByteLimit)
        self.keptByteLimit = keptByteLimit
    }

    /// The memory budget for activations kept for failover replay, which this node's own requests
    /// share with the stages that it runs.
    private var budget: RowBudget {
        let keptByteCount = client.keptByteCount + server.keptByteCount
        return RowBudget(
            perRequest: keptByteLimit, left: max(0, server.bufferByteLimit - keptByteCount))
    }

    /// Sends one step's activations from the entry to a request's first stage, or buffers them
    /// while there is none. Returns false if the request is not open or has the maximum number of
    /// steps in flight.
    ///
    /// - Parameters:
    ///   - resultCount: The number of trailing tokens whose results are needed.
    ///   - embeddings: If the activations are token embeddings, the same in the model's storage
    ///     format.
    ///   - mayBeCached: Whether the prefix up to the end of this step may be in the prefix cache.
    public mutating func step(
        _ id: RequestID, position: Int, rowCount: Int, resultCount: Int, rows: [UInt8],
        embeddings: [PackedRow] = [], settledPosition: Int? = nil, mayBeCached: Bool = false,
        at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        var step = Step(
            request: id, index: 0, position: position, rowCount: rowCount,
            resultCount: resultCount, rows: rows)
        (step.embeddings, step.settledPosition) = (embeddings, settledPosition)
        return client.send(step, mayBeCached: mayBeCached, budget: budget, at: now, into: &outgoing)
    }

    /// Hands a stage the driver's result of work that it asked for, such as computing a step or
    /// allocating a KV cache.
    ///
    /// - Returns: Whether the request still exists. If not, its KV cache is no longer needed.
    @discardableResult
    public mutating func finish(
        _ result: StageResult, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        server.budget = budget
        return server.finish(result, at: now, into: &outgoing)
    }

    /// This node's pipeline counters, summed over its two roles as an entry and as a stage.
    public var counters: PipelineCounters { client.counters + server.counters }

    public var nextDeadline: Instant { min(client.nextDeadline, server.nextDeadline) }

    public mutating func nextEvent() -> PipelineEvent? {
        collectEvents()
        return events.popFirst()
    }

    /// Moves the pipeline events of this node's entry and stage roles into one queue. Calling this
    /// after each input keeps them in order.
    private mutating func collectEvents() {
        for event in client.events { append(event) }
        client.events.removeAll(keepingCapacity: true)
        for event in server.events { append(event) }
        server.events.removeAll(keepingCapacity: true)
    }

    private mutating func append(_ event: PipelineEvent) {
        let added = events.append(event)
        precondition(added, "the node must drain events after each input")
    }

    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        receive(bytes, from: Party(peer), at: now, into: &outgoing)
    }

    /// Dispatches a pipeline message to this node's entry or stage role. The sender comes with its
    /// network, against whose quota its requests are counted.
    ///
    /// - Parameter offerRefusal: Why the sender may not open a stage here, whatever it offers.
    public mutating func receive(
        _ bytes: [UInt8], from party: Party, offerRefusal: RefusalReason? = nil,
        paths: PathLookup = { _ in nil }, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let peer = party.peer
        var reader = ByteReader(bytes)
        do throws(WireError) {
            guard let kind = MessageKind(rawValue: try reader.readUInt8()) else { throw .invalid }
            switch kind {
            case .stageOpened, .stageRefused, .stageRelinked, .stageStatus, .stageLeaving,
                .stageReceipt, .stepDone, .stepFailed, .hopReport, .rowsCached, .prefixRestored,
                .generated:
                try client.receive(kind, &reader, bytes, from: peer, at: now, into: &outgoing)
            case .replayTaken, .rowsWanted:
                // These go to the sender of the activations, which is the client if the seat is 0.
                let message = try SeatMessage(from: &reader, kind)
                if message.seat == 0, message.request.entry == client.keys.id {
                    client.receive(message, kind, from: peer, at: now, into: &outgoing)
                } else {
                    try server.receive(message, kind, from: peer, at: now, into: &outgoing)
                }
            case .packedStep:
                let packed = try PackedStep(from: &reader)
                if packed.kind == .stepDone {
                    try client.receivePacked(packed, from: peer, at: now)
                } else {
                    server.budget = budget
                    try server.receivePacked(packed, from: peer, at: now, into: &outgoing)
                }
            case .closeStage:
                let message = try SeatMessage(from: &reader, kind)
                server.receiveClose(message, from: peer, paths: paths, into: &outgoing)
            case .testimony: client.emit(.testimony(try Attestation(decoding: bytes), from: peer))
            case .openStage:
                try server.receiveOffer(
                    &reader, bytes, from: party, refusal: offerRefusal, at: now, into: &outgoing)
            case .layersWanted:
                let wanted = try LayersWanted(from: &reader)
                server.emit(.layersWanted(model: wanted.model, layers: wanted.layers))
            default:
                server.budget = budget
                try server.receive(kind, &reader, bytes, from: peer, at: now, into: &outgoing)
            }
        } catch {
            server.counters.malformed += 1
        }
        collectEvents()
    }

    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        fire(at: now, paths: { _ in nil }, into: &outgoing)
    }

    /// Runs the pipeline's due timers: status queries, failure detection and the expiry of
    /// requests.
    ///
    /// - Parameter paths: Looks up network path measurements, to distinguish slow stages from dead
    ///   ones.
    public mutating func fire(at now: Instant, paths: PathLookup, into outgoing: inout MessageQueue)
    {
        client.fire(at: now, paths: paths, into: &outgoing)
        server.fire(at: now, into: &outgoing)
        collectEvents()
    }

    /// Whether ending the session with this peer would break a request: the peer is either a stage
    /// of one of this node's requests or the entry of a request served here. A background request
    /// also waits for the hops between its stages, where another would rather fail over.
    public func dependsOn(_ peer: NodeID) -> Bool {
        server.requests.keys.contains { $0.entry == peer }
            || server.requests.values.contains { request in
                request.place.isBackground
                    && (request.previous == peer
                        || server.senders[request.offer.request]?.hop.record?.id == peer)
            }
            || client.requests.values.contains { request in
                request.hasOpened
                    && request.stages.contains { stage in
                        stage.node == peer && (!stage.isLost || stage.standing == .lost(.silent))
                    }
            }
    }

    /// Tells the pipeline that the session with a peer ended or could not be established, which
    /// breaks the requests that depend on it.
    public mutating func peerLost(
        _ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        client.peerLost(peer, at: now, into: &outgoing)
        server.peerLost(peer, into: &outgoing)
        collectEvents()
    }
}

/// Counters for pipeline-parallel inference: stages, steps, failovers and dropped or refused
/// messages.
public struct PipelineCounters: NamedCounters, Hashable {
    public var malformed: UInt64 = 0
    public var unsigned: UInt64 = 0
    public var unknownRequests: UInt64 = 0
    public var wrongSender: UInt64 = 0
    public var stagesOpened: UInt64 = 0
    public var stagesRefused: UInt64 = 0
    public var stepsRun: UInt64 = 0
    public var stepsRefused: UInt64 = 0
    public var stagesExpired: UInt64 = 0
    /// Counts the orders to generate that this node's stages have accepted, and their tokens.
    public var ordersAccepted: UInt64 = 0
    public var tokensGenerated: UInt64 = 0
    /// Counts pipeline messages with activations (steps and failover replays) that were duplicates.
    public var oldRows: UInt64 = 0
    /// Counts tokens sent as prefix cache hashes instead of activations, and prefix cache misses
    /// reported by the next stage.
    public var rowsHashed: UInt64 = 0
    public var hashesUnknown: UInt64 = 0
    public var stagesLost: UInt64 = 0
    public var stagesRevived: UInt64 = 0
    public var requestsRepaired: UInt64 = 0
    public var requestsRewound: UInt64 = 0
    /// Counts stage migrations in this node's own requests, and the KV cache bytes that it sent and
    /// received in migrations.
    public var migrations: UInt64 = 0
    public var cacheBytesGiven: UInt64 = 0
    public var cacheBytesTaken: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "malformed": malformed,
            "unsigned": unsigned,
            "unknownRequests": unknownRequests,
            "wrongSender": wrongSender,
            "stagesOpened": stagesOpened,
            "stagesRefused": stagesRefused,
            "stepsRun": stepsRun,
            "stepsRefused": stepsRefused,
            "stagesExpired": stagesExpired,
            "ordersAccepted": ordersAccepted,
            "tokensGenerated": tokensGenerated,
            "oldRows": oldRows,
            "rowsNamed": rowsHashed,
            "namesUnknown": hashesUnknown,
            "stagesLost": stagesLost,
            "stagesRevived": stagesRevived,
            "requestsMended": requestsRepaired,
            "requestsRewound": requestsRewound,
            "handoffs": migrations,
            "cacheBytesGiven": cacheBytesGiven,
            "cacheBytesTaken": cacheBytesTaken,
        ]
    }
}

extension PipelineCounters {
    static func + (one: PipelineCounters, other: PipelineCounters) -> PipelineCounters {
        var sum = one
        sum.malformed += other.malformed
        sum.unsigned += other.unsigned
        sum.unknownRequests += other.unknownRequests
        sum.wrongSender += other.wrongSender
        sum.stagesOpened += other.stagesOpened
        sum.stagesRefused += other.stagesRefused
        sum.stepsRun += other.stepsRun
        sum.stepsRefused += other.stepsRefused
        sum.stagesExpired += other.stagesExpired
        sum.ordersAccepted += other.ordersAccepted
        sum.tokensGenerated += other.tokensGenerated
        sum.oldRows += other.oldRows
        sum.rowsHashed += other.rowsHashed
        sum.hashesUnknown += other.hashesUnknown
        sum.stagesLost += other.stagesLost
        sum.stagesRevived += other.stagesRevived
        sum.requestsRepaired += other.requestsRepaired
        sum.requestsRewound += other.requestsRewound
        sum.migrations += other.migrations
        sum.cacheBytesGiven += other.cacheBytesGiven
        sum.cacheBytesTaken += other.cacheBytesTaken
        return sum
    }
}
