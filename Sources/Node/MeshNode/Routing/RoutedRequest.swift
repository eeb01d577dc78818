internal import Identity
package import Pipelines
package import Primitives

/// The routing state of one of this node's own requests. The chain itself belongs to the pipeline
/// client.
package struct RoutedRequest: Sendable {
    let id: RequestID
    var model: Digest
    let layerCount: Int
    /// The range of the model's layers that a request's chain runs.
    var layers: LayerRange
    /// Whether a request exists only to verify another request's results, and was not opened by the
    /// driver.
    var isAuxiliary = false
    /// How far a request's results count as verified while no second chain is checking them.
    var outcome = CheckOutcome.unchecked
    var positionLimit: Int
    let hiddenSize: Int
    package var load = RequestLoad()
    /// The size of the prompt's KV cache for all layers, or 0 if there is no local node to fit it.
    package var cacheByteCount: UInt64 = 0
    /// Whether this node must run all layers of the request itself, so that no peer sees it.
    package var isLocal = false
    /// The only peers that may run layers of the request or of its replicas, or nil for any peer.
    package var allowedPeers: [NodeID]?
    /// Nodes that must not be stages of the request.
    package var avoided: [NodeID] = []
    /// Whether the request has no chain yet, or has lost stages that were not replaced yet.
    var needsStages = true
    /// Nodes that dropped out of a request's chain or refused to join it, and are excluded until
    /// the given time. A restarted node has a record with a higher sequence number, which ends its
    /// exclusion.
    var resting: [(node: NodeID, sequence: UInt64, until: Instant)] = []
    /// The number of stages that a request has lost since its last completed step. Refusals for
    /// lack of capacity don't count.
    var lossCount = 0
    var lastLoss: StageLoss?
    var outage = Outage()
    /// Whether any stage of a request was lost or refused to join since the last completed step.
    var isDisturbed = false
    var disturbedAt = Instant.origin
    /// When nodes first refused a request for lack of capacity. `turnCount` counts the retries
    /// since.
    var lineSince: Instant?
    var turnCount = 0
    var refusalCount = 0
    /// Whether admission control holds the request back, so that it searches only in its turn.
    var awaitsRoom = false
    /// Whether the request had a complete chain before it last lost stages.
    var hasOpened = false
    let beganAt: Instant
    private(set) var patience: Interval
    /// When a request's search for stages times out.
    var patienceEnd: Instant
    /// The layers of a request that have no stage. `nextSearch` is the time of the next search for
    /// their holders.
    var missing: [LayerRange] = []
    var nextSearch: Instant
    /// The nodes that were asked to load a request's missing layers. `nextWanted` is when they are
    /// next polled and one more is asked.
    var wantedFrom: [NodeID] = []
    var nextWanted = Instant.origin
    /// The earliest time at which nodes are next asked to free memory for a request's model. The
    /// first time follows one search for holders, because a client's node states may have expired.
    var nextMemoryAsk: Instant
    /// The earliest time at which the circle is next asked to serve a request's model, and when it
    /// was first asked since the request's last completed step.
    var nextCircleAsk = Instant.origin
    var circleAskedAt: Instant?
    /// When this node stops waiting for peers and tries to load a request's missing layers itself.
    package var ownLayersAt = Instant.never
    var loadsHere = false
    /// The earliest time for the next liveness probe of the nodes that could replace a request's
    /// stages.
    var nextSpares = Instant.origin
    /// Whether the opener of a request has been told that it is waiting for stages, since its last
    /// completed step.
    var hasReportedMissing = false

    package init(
        _ id: RequestID, model: Digest, layerCount: Int, hiddenSize: Int, positionLimit: Int,
        patience: Interval, at now: Instant
    ) {
        self.hiddenSize = hiddenSize
        self.id = id
        self.layerCount = layerCount
        layers = LayerRange(0, layerCount)
        self.model = model
        self.positionLimit = positionLimit
        self.patience = patience
        beganAt = now
        patienceEnd = now + patience
        nextSearch = now
        nextMemoryAsk = now + NodeSettings.holderSearchInterval
    }

    /// Creates a replica of another request, which runs the same layers on a different chain to
    /// verify the results.
    init(_ id: RequestID, beside other: RoutedRequest, at now: Instant) {
        self.init(
            id, model: other.model, layerCount: other.layerCount, hiddenSize: other.hiddenSize,
            positionLimit: other.positionLimit, patience: other.patience, at: now)
        (layers, avoided, isAuxiliary) = (other.layers, other.avoided, true)
        (load, allowedPeers) = (other.load, other.allowedPeers)
    }

    /// The size of one token's activations between two stages.
    var rowByteCount: Int { load.precision.activations.byteCount(of: hiddenSize) }
    /// Whether the last stage returns the activations of every prompt token, because the entry runs
    /// further layers itself.
    var returnsPrompt: Bool { layers.upper < layerCount }

    /// Whether the request has lost so many stages since its last completed step that it must fail.
    var hasLostTooMany: Bool { lossCount > Limits.repairCount }

    /// Whether the request keeps losing its replacement stages, and has outlasted its timeout.
    func isThrashing(at now: Instant) -> Bool {
        lossCount >= NodeSettings.thrashingLossCount && patienceEnd <= now
    }

    /// Returns a copy of a request with a new timeout for finding stages, which starts now.
    func waiting(_ patience: Interval, at now: Instant) -> RoutedRequest {
        var request = self
        (request.patience, request.patienceEnd) = (patience, now + patience)
        return request
    }

    func isResting(_ record: NodeRecord, at now: Instant) -> Bool {
        resting.contains {
            $0.node == record.id && $0.sequence >= record.sequence && $0.until > now
        }
    }

    /// When a request that lacks stages next retries its search or times out, if no message
    /// arrives.
    var nextDeadline: Instant {
        guard needsStages else { return .never }
        let next = min(patienceEnd, min(nextSearch, ownLayersAt))
        return wantedFrom.isEmpty ? next : min(next, nextWanted)
    }

    /// Records that a request has lost stages and needs replacements, and excludes the nodes at
    /// fault for a while.
    ///
    /// - Parameter sequences: The sequence number of each lost node's record.
    package mutating func lost(
        _ losses: [StageLoss], sequences: [UInt64], hasOpened: Bool, at now: Instant
    ) {
        // Patience begins with the first loss after a step that came back.
        if !isDisturbed, hasOpened { patienceEnd = now + patience }
        if !isDisturbed { disturbedAt = now }
        isDisturbed = true
        self.hasOpened = hasOpened
        refusalCount += losses.count(where: \.cause.isFull)
        needsStages = true
        nextSearch = now
        for (loss, sequence) in zip(losses, sequences) where loss.cause.rest != nil {
            rest(loss.node, sequence: sequence, after: loss.cause, at: now)
            lastLoss = loss
            if loss.cause.isFull { lineSince = lineSince ?? now } else { lossCount += 1 }
        }
    }

    /// Schedules the next attempt of a request that nodes refused for lack of capacity, with
    /// exponential backoff and jitter.
    ///
    /// - Parameter chance: A random number from 0 to 255.
    mutating func waitForTurn(chance: Int, at now: Instant) {
        let longest =
            (awaitsRoom && load.isBackground
            ? NodeSettings.backgroundTurnTime : NodeSettings.turnTimes.upperBound).milliseconds
        let time = min(longest, NodeSettings.turnTimes.lowerBound.milliseconds << UInt64(turnCount))
        turnCount = min(turnCount + 1, 8)
        nextSearch = now + .milliseconds(Int(time) * (256 + chance) / 256)
    }

    /// Excludes a node from a request's chain for a while, or until the node restarts.
    mutating func rest(
        _ node: NodeID, sequence: UInt64, after cause: LossCause, at now: Instant
    ) {
        guard let rest = cause.rest else { return }
        resting.removeAll { $0.until <= now }
        resting.append((node, sequence, now + rest))
    }

    mutating func progressed() {
        lossCount = 0
        outage = Outage()
        isDisturbed = false
        lineSince = nil
        turnCount = 0
        hasReportedMissing = false
        circleAskedAt = nil
        wantedFrom = []
    }
}

extension LossCause {
    /// Whether a stage's node is healthy, but currently has no room for another request or is out
    /// of memory.
    var isFull: Bool {
        switch self {
        case .refused(.busy), .refused(.memory), .failed(.memory): true
        default: false
        }
    }

    /// Whether a node's refusal to run a stage shows that its last known state is out of date.
    var revealsStaleState: Bool { self == .refused(.layersNotHeld) || self == .refused(.leaving) }

    /// Whether the way in which a stage was lost suggests that its whole node is down.
    var suggestsNodeIsDown: Bool { self == .silent || self == .unreachable }

    /// Whether a stage was lost by missing a deadline, which counts against its node's reputation.
    var isTimeout: Bool { self == .silent || self == .stuck }

    /// How long a request avoids a node after losing its stage there, or nil if the node was not at
    /// fault.
    var rest: Interval? {
        switch self {
        case .givenUp: nil
        case .refused, .failed(.unknownRequest), .failed(.memory), .failed(.nextUnreachable):
            NodeSettings.refusedNodeRest
        case .failed, .unreachable, .silent, .stuck: NodeSettings.lostNodeRest
        }
    }
}
