public import Primitives
public import Trust

/// The parameters of a simulated swarm. They include the seed, and fully determine the run.
public struct WorldSettings: Sendable {
    public var nodeCount: Int
    public var seed: UInt64
    /// How long a simulation injects faults, after which the swarm must recover.
    public var roughFor: Interval
    /// The time limit for a simulated swarm to recover after its injected faults end.
    public var healWithin: Interval
    public var lossPerMillion: Int
    public var layerCount: Int
    /// The maximum number of layers that one node holds.
    public var layersPerNode: Int
    /// The layer sizes of a real model. Setting them simulates a fault-free home network: node 0
    /// has the model on disk, and the others download their layers. `layerCount` and
    /// `layersPerNode` are then ignored.
    public var size: ModelSize?
    /// With `size`, whether the nodes are a household's, whose requests come from a client that
    /// shares node 0's computer and store. Otherwise every node is configured to serve the model.
    public var isHousehold = false
    /// The memory that each simulated node offers for weights. Nodes take the values of the list in
    /// rotation.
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
    /// Whether a simulation injects no faults, except the loss of serving nodes that
    /// `stageLossInterval` asks for.
    public var isCalm: Bool
    /// The maximum numbers of gossip links and neighbors per node, or nil for the defaults.
    public var activeViewCount: Int?
    public var neighbourhoodCount: Int?
    /// Whether simulated nodes use libsodium's real signatures and key exchange instead of a fast
    /// keyed hash. This is slow beyond a hundred nodes.
    public var usesRealCurves: Bool
    /// Whether nodes are spread over cities around the globe, mostly behind NAT, and join one at a
    /// time.
    public var isInternet = false
    /// Whether the computers' connections to the simulated internet have rate limits, queues,
    /// packet loss and outages. Applies only with `isInternet`.
    public var hasAccessLinks = true
    /// With `isInternet`, the share of computers that anyone can reach. If nil, it is a fifth.
    public var publicPerMillion: Int?
    /// The time per layer and token on the fastest and the slowest computers.
    public var layerMicroseconds = 50..<450
    /// Whether a computer runs one step at a time, so that it has a capacity.
    public var queuesSteps = false
    /// The settings with which simulated nodes verify the results of their own requests.
    public var trust = TrustSettings()
    /// Whether simulated requests may be served from the stages' prefix caches.
    public var allowsPrefixCache = true
    var usesDrafts = true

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
    /// A simulation violated a safety invariant, for example by returning a wrong result.
    case wrong(String)
    /// The simulated swarm did not recover in time after its injected faults ended.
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
    /// A hash of a simulation's events. Two runs with the same seed have the same digest.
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
    /// The number of simulated steps that were sent as hashes instead of activations, and served
    /// from a stage's prefix cache.
    public var keptStepCount: Int
    public var crashCount: Int
    public var partitionCount: Int
    /// The virtual time that a simulated swarm took to recover after its injected faults ended.
    public var healSeconds: Double
    public var virtualSeconds: Double
    /// The mean bytes sent per node per second.
    public var bytesPerNodeSecond: Int
}
