internal import Circle
internal import Identity
public import MeshNode
public import Primitives
internal import Wire

/// The layers that one node of a simulated home network holds, and the memory that they use.
public struct HomeShare: Hashable, Sendable {
    public var layers: LayerRange
    public var usedByteCount: UInt64
    public var lentByteCount: UInt64
}

/// The results of simulating a home network that loads a large model, up to its first response.
public struct HomeReport: Hashable, Sendable {
    /// A description of an invariant violation in a simulated home network, or nil if there was
    /// none.
    public var fault: String?
    /// The memory shortage that the nodes report if the model doesn't fit.
    public var shortage: ModelShortage?
    /// The time from the start of a simulated home network until every layer had a holder, and
    /// until the first response.
    public var coveredAfter: Interval?
    public var answeredAfter: Interval?
    public var shares: [HomeShare]
    /// How many times the nodes of a simulated home network chose layers to hold, and the total
    /// bytes of model pieces that they downloaded.
    public var moveCount: Int
    public var fetchedByteCount: UInt64
    /// A hash of the events. Two runs with the same seed have the same digest.
    public var digest: UInt64

    /// The exit code of `bored simulate --like`: 0 after a response, 2 after a timeout or a memory
    /// shortage, 3 after a wrong result.
    public var exitCode: Int32 { fault != nil ? 3 : answeredAfter == nil ? 2 : 0 }
}

extension World {
    /// Simulates a home network until the first response, or until its nodes report that the model
    /// is too large. The time limit is long enough for every node to download the whole model.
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
            moveCount: moveCount, fetchedByteCount: fetchedByteCount, digest: digest)
    }

    func joinHousehold(_ computer: SimulatedNode, _ settings: inout NodeSettings) {
        (settings.circle.key, settings.circle.isHome) = (.fleet, true)
        (settings.circle.takesLayers, settings.runsOwnLayers) = (
            !computer.isClient, computer.isClient
        )
        settings.weightsPerSecond =
            (model.size?.layerByteCounts.last ?? 0) / UInt64(computer.layerMicroseconds) * 1_000_000
        if computer.isClient { settings.memoryByteCount = nodes[0].memoryByteCount }
    }

    /// How much memory a simulated home network lacks for its model according to the client or
    /// node 0, or nil if it sees no shortage.
    private var shortageSeen: ModelShortage? {
        nodes[settings.isHousehold ? settings.nodeCount : 0].machine?.shortage(
            of: model.digest, at: now)
    }

    private var shares: [HomeShare] {
        nodes.prefix(settings.nodeCount).map { simulated in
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
