internal import Identity
package import Pipelines
package import Primitives

/// What this node remembers of a request of its own to choose stages for it. The chain itself is
/// the client's.
package struct RoutedRequest: Sendable {
    let id: RequestID
    var model: Digest
    let layerCount: Int
    /// Those that its chain runs.
    var layers: LayerRange
    /// Opened by a check or an inquest, and not by the shell.
    var isAuxiliary = false
    /// While no second chain runs beside it.
    var outcome = CheckOutcome.unchecked
    var positionLimit: Int
    let hiddenSize: Int
    var load = RequestLoad()
    /// Nodes that must have no part in it.
    var avoided: [NodeID] = []
    /// It has no chain yet, or has lost stages, and nobody was chosen for them.
    var needsStages = true
    /// Nodes that were lost or refused, left out until then. One that has restarted since has a
    /// record of a higher sequence, and is not left out.
    var resting: [(node: NodeID, sequence: UInt64, until: Instant)] = []
    /// Losses since the last step that came back, and the last one of them. A stage that has no
    /// room is no loss, however often it says so.
    var lossCount = 0
    var lastLoss: StageLoss?
    var outage = Outage()
    /// Whether anything was lost since then.
    var isDisturbed = false
    /// Since when stages say that they have no room, and how often this was taken for an answer.
    var lineSince: Instant?
    var turnCount = 0
    let beganAt: Instant
    private(set) var patience: Interval
    /// When searching ends.
    var patienceEnd: Instant
    /// Layers that it waits for, and when the DHT is asked next for holders.
    var missing: [LayerRange] = []
    var nextSearch: Instant
    /// Nodes that were asked to hold what is missing, and when the next one is.
    var wantedFrom: [NodeID] = []
    var nextWanted = Instant.origin
    /// When this node itself runs layers that others lack, if it can.
    var ownLayersAt = Instant.never
    var loadsHere = false
    /// When nodes that could take a stage's place are asked next whether they live.
    var nextSpares = Instant.origin
    /// The shell knows that layers are missing.
    var hasToldMissing = false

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
    }

    /// Another request for the same work.
    init(_ id: RequestID, beside other: RoutedRequest, at now: Instant) {
        self.init(
            id, model: other.model, layerCount: other.layerCount, hiddenSize: other.hiddenSize,
            positionLimit: other.positionLimit, patience: other.patience, at: now)
        (layers, avoided, isAuxiliary) = (other.layers, other.avoided, true)
        load = other.load
    }

    /// Of one position between two stages.
    var rowByteCount: Int { load.activations.byteCount(of: hiddenSize) }
    /// Whether the last stage returns every row, because the entry runs further layers itself.
    var returnsPrompt: Bool { layers.upper < layerCount }

    /// The same with another patience, from now on.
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

    /// When there is something to do without anything arriving.
    var nextDeadline: Instant {
        guard needsStages else { return .never }
        let next = min(patienceEnd, min(nextSearch, ownLayersAt))
        return wantedFrom.isEmpty ? next : min(next, nextWanted)
    }

    /// - Parameter sequences: of the lost nodes' records, one for each loss.
    mutating func lost(
        _ losses: [StageLoss], sequences: [UInt64], hasOpened: Bool, at now: Instant
    ) {
        // Patience begins with the first loss after a step that came back.
        if !isDisturbed, hasOpened { patienceEnd = now + patience }
        isDisturbed = true
        needsStages = true
        nextSearch = now
        for (loss, sequence) in zip(losses, sequences) where loss.cause.rest != nil {
            rest(loss.node, sequence: sequence, after: loss.cause, at: now)
            lastLoss = loss
            if loss.cause.isFull { lineSince = lineSince ?? now } else { lossCount += 1 }
        }
    }

    /// Asks again after a while: later each time, and not when all others do.
    ///
    /// - Parameter chance: 0 to 255.
    mutating func waitForTurn(chance: Int, at now: Instant) {
        let longest = NodeSettings.turnTimes.upperBound.milliseconds
        let time = min(longest, NodeSettings.turnTimes.lowerBound.milliseconds << UInt64(turnCount))
        turnCount = min(turnCount + 1, 8)
        wantedFrom = []
        nextSearch = now + .milliseconds(Int(time) * (256 + chance) / 256)
    }

    /// Does without a node for a while, as long as it does not restart.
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
        hasToldMissing = false
        wantedFrom = []
    }
}

extension LossCause {
    /// Whether the stage is well, and has no place or memory just now.
    var isFull: Bool {
        switch self {
        case .refused(.busy), .refused(.memory), .failed(.memory): true
        default: false
        }
    }

    /// How long a request does without such a node; nil where nothing speaks against it.
    var rest: Interval? {
        switch self {
        case .givenUp: nil
        case .refused, .failed(.unknownRequest), .failed(.memory), .failed(.nextUnreachable):
            NodeSettings.refusedNodeRest
        case .failed, .unreachable, .silent, .stuck: NodeSettings.lostNodeRest
        }
    }
}
