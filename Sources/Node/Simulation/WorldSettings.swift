public import Primitives
public import Trust

/// The parameters of a simulated swarm. They include the seed, and fully determine the run.
public struct WorldSettings: Sendable {
    public var nodeCount: Int
    public var seed: UInt64
    /// The length of the fault phase, after which the world must converge.
    public var roughFor: Interval
    /// The time limit for converging after the fault phase.
    public var healWithin: Interval
    public var lossPerMillion: Int
    public var layerCount: Int
    /// The maximum number of layers that one node holds.
    public var layersPerNode: Int
    /// Realistic layer sizes, which select a fault-free home network: node 0 has the model on disk,
    /// and the others download their layers. If set, `layerCount` and `layersPerNode` are ignored.
    public var size: ModelSize?
    /// The memory that each node offers. Nodes cycle through the list.
    public var memoryByteCounts: [UInt64]
    public var lineBytesPerSecond: Int
    public var diskBytesPerSecond: Int
    /// The mean time between requests, across the whole swarm.
    public var promptInterval: Interval
    /// The maximum number of decode steps per request.
    public var promptStepCount: Int
    /// The mean time between disruptions of a node that is serving a request, or nil for none. The
    /// node is killed, frozen or reclaimed by its owner, with equal probability.
    public var stageLossInterval: Interval?
    /// Whether to disable all faults except those of `stageLossInterval`.
    public var isCalm: Bool
    /// The maximum numbers of gossip links and neighbors per node, or nil for the defaults.
    public var activeViewCount: Int?
    public var neighbourhoodCount: Int?
    /// Whether to use libsodium's curves instead of the simulated suite. This is slow beyond a
    /// hundred nodes.
    public var usesRealCurves: Bool
    /// Whether nodes are spread over cities around the globe, mostly behind NAT, and join one at a
    /// time.
    public var isInternet = false
    /// Whether access links have rate limits, queues, packet loss and outages. Applies only with
    /// `isInternet`.
    public var hasAccessLinks = true
    /// The settings with which entries verify their results.
    public var trust = TrustSettings()

    public init(nodeCount: Int, seed: UInt64) {
        self.nodeCount = nodeCount
        self.seed = seed
        roughFor = .minutes(1)
        healWithin = .seconds(90)
        lossPerMillion = 50_000
        layerCount = 8
        layersPerNode = 3
        size = nil
        memoryByteCounts = [1 << 30]
        lineBytesPerSecond = 125_000_000
        diskBytesPerSecond = 1_000_000_000
        promptInterval = .milliseconds(500)
        promptStepCount = 20
        stageLossInterval = nil
        isCalm = false
        activeViewCount = nil
        neighbourhoodCount = nil
        usesRealCurves = false
    }
}

/// The outcome of a simulation run: convergence, a safety violation or a liveness failure.
public enum WorldVerdict: Hashable, Sendable {
    case converged
    /// An invariant was violated.
    case wrong(String)
    /// The world did not converge in time after its faults ended.
    case stuck(String)

    /// The exit code of `bored simulate`: 0 if converged, 2 if stuck, 3 if wrong.
    public var exitCode: Int32 {
        switch self {
        case .converged: 0
        case .stuck: 2
        case .wrong: 3
        }
    }
}

/// The verdict and statistics of a simulation run, for display and for comparing runs.
public struct WorldReport: Hashable, Sendable {
    public var verdict: WorldVerdict
    /// A hash of the run's events. Two runs with the same seed have the same digest.
    public var digest: UInt64
    public var eventCount: UInt64
    public var datagramCount: UInt64
    public var datagramByteCount: UInt64
    public var promptsFinished: Int
    public var promptsFailed: Int
    /// The number of requests that failed because of missing layers, although every layer had been
    /// held for more than ten seconds.
    public var promptsFailedCovered: Int
    /// The longest time that a request waited between two step results.
    public var longestStallSeconds: Double
    public var stagesLostCount: Int
    /// The number of steps that were sent as hashes and served from a prefix cache.
    public var keptStepCount: Int
    public var crashCount: Int
    public var partitionCount: Int
    /// The virtual time from the end of the fault phase to convergence.
    public var healSeconds: Double
    public var virtualSeconds: Double
    /// The mean bytes sent per node per second.
    public var bytesPerNodeSecond: Int
}
