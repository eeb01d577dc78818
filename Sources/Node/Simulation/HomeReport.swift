internal import Identity
public import MeshNode
public import Primitives
internal import Wire

/// What one node of a home holds.
public struct HomeShare: Hashable, Sendable {
    public var layers: LayerRange
    public var usedByteCount: UInt64
    public var lentByteCount: UInt64
}

/// How a home came to the first answer of a large model.
public struct HomeReport: Hashable, Sendable {
    /// Something that must never happen and did.
    public var fault: String?
    /// What the nodes say is missing, where the model is too large for them.
    public var shortage: ModelShortage?
    /// Since the start, until every layer had a holder, and until the first answer.
    public var coveredAfter: Interval?
    public var answeredAfter: Interval?
    public var shares: [HomeShare]
    /// Choices of layers of all nodes, and bytes of pieces that they fetched.
    public var moveCount: Int
    public var fetchedByteCount: UInt64

    /// 0 an answer, 2 none in time or for want of room, 3 a wrong result.
    public var exitCode: Int32 { fault != nil ? 3 : answeredAfter == nil ? 2 : 0 }
}

extension World {
    /// Runs a home until its first answer, or until its nodes say that the model is too large; at
    /// most as long as every node may take to fetch the whole model.
    public func runHome() -> HomeReport {
        let start = now
        let bytes = Int(model.size?.byteCount ?? 0) * nodes.count
        let limit = start + .seconds(60 + bytes / settings.lineBytesPerSecond)
        var (covered, shortage) = (Interval?.none, ModelShortage?.none)
        while now < limit, verdict == nil, promptsFinished == 0, shortage == nil {
            run(for: .milliseconds(250))
            if covered == nil, isCovered(times: 1) { covered = now.since(start) }
            if now.since(start) > .seconds(10) { shortage = shortageSeen }
        }
        return HomeReport(
            fault: wrong, shortage: shortage, coveredAfter: covered,
            answeredAfter: promptsFinished > 0 ? now.since(start) : nil, shares: shares,
            moveCount: moveCount, fetchedByteCount: fetchedByteCount)
    }

    /// What the first node thinks is missing.
    private var shortageSeen: ModelShortage? {
        nodes[0].machine?.shortage(of: model.digest, at: now)
    }

    private var shares: [HomeShare] {
        nodes.map { simulated in
            let held = simulated.machine?.ownState.holding(of: model.digest)?.layers
            let layers = held ?? LayerRange(0, 0)
            return HomeShare(
                layers: layers,
                usedByteCount: layers.range.reduce(0) {
                    $0 + model.manifest.manifest.piece(ofLayer: $1).byteCount
                }, lentByteCount: simulated.memoryByteCount)
        }
    }
}
