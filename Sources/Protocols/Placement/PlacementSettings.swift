public import Primitives

/// The delays and cost parameters of layer placement (see Protocol.md).
public struct PlacementSettings: Sendable {
    /// The largest share of each model's layers that the node holds, rounded up to whole layers.
    public var layerPercent = 100

    // MARK: taking turns

    /// The bounds of a random delay before a node first chooses which layers to hold, so that nodes
    /// that start together take turns.
    public var waitLowest = Interval.milliseconds(200)
    public var waitHighest = Interval.milliseconds(1_200)
    /// An additional, one-time delay before a node that has no neighbors yet chooses which layers
    /// to hold.
    public var lonelyWait = Interval.milliseconds(500)
    /// The bounds of the interval at which a node reconsiders which layers to hold while some layer
    /// has no holder.
    public var checkLowest = Interval.milliseconds(400)
    public var checkHighest = Interval.milliseconds(800)
    /// The interval at which a node reconsiders which layers to hold while every layer has a
    /// holder, with 10% jitter.
    public var calmCheckInterval = Interval.seconds(5)
    /// Among nodes that could move to cover a layer without a holder, the highest ID goes first,
    /// and each next one waits this much longer.
    public var rankDelay = Interval.milliseconds(250)
    public var rankLimit = 8
    /// Before moving to uncovered layers, a node waits an eighth of the time that its running
    /// requests would lose, up to this limit, so that the cheapest move comes first.
    public var priceDelayLimit = Interval.seconds(2)
    /// How long a plan to drop layers is announced in advance: more than twice the gossip delay.
    /// The urgent notice applies while some layer has no holder.
    public var urgentNotice = Interval.seconds(1)
    public var notice = Interval.seconds(3)
    /// How long a node keeps its chosen layers before it may change them for redundancy, for
    /// another model, or for speed alone. A layer without a holder overrides all three.
    public var restTime = Interval.seconds(4)
    public var tradeRestTime = Interval.seconds(30)
    public var speedRestTime = Interval.seconds(60)
    /// How long a node keeps its chosen layers while it looks for distant holders of the rest, if
    /// the model is too large for it and its gossip neighbors together.
    public var farRestTime = Interval.seconds(15)
    /// How long a layer must lack a holder, with no single node's move able to fix that, before all
    /// nodes repack their layer ranges end to end.
    public var stuckTime = Interval.milliseconds(2_500)
    /// How long a layer must lack a holder before nodes that repack their layer ranges may drop the
    /// only copy of another layer.
    public var brokenTime = Interval.seconds(10)
    /// The initial and maximum backoff after a node has failed to load its chosen layers.
    public var retryTime = Interval.seconds(2)
    public var retryLimit = Interval.seconds(60)

    /// Whether second copies of layers wait for the first ones, with which they share a source.
    public var defersCopies = true

    // MARK: households

    /// Whether the node is in one household's fleet, and so keeps to the layers on its disk for
    /// models of at least the size that follows.
    public var isHome = false
    public var largeModelByteCount: UInt64 = Layout.leastByteCount
    /// How long others leave a node that has just arrived to choose its layers.
    public var arrivalTime = Interval.seconds(4)
    /// How long a computer may be away before others download its layers, unless a request waits.
    public var returnTime = Interval.minutes(10)

    // MARK: several models

    /// How long a model counts as requested after a client last reported that it lacks layers.
    public var requestTime = Interval.milliseconds(2_500)
    /// How long after its last request a model's layers are safe from being given up for another.
    public var useRestTime = Interval.seconds(2)
    /// Requests for different models that arrive within this time count as simultaneous.
    public var tieTime = Interval.seconds(1)
    /// How long two requested models compete for memory in order of arrival, before their digests
    /// decide.
    public var contestTime = Interval.seconds(8)
    /// How long a requested model that may fit beside the others waits for their second copies to
    /// be dropped, before it replaces one of them.
    public var trimPatience = Interval.seconds(6)
    /// How long a layer of a requested model must lack a holder before other models give way, so
    /// that a holder's late reply to a probe costs nothing.
    public var doubtTime = Interval.milliseconds(400)
    /// How long a node delays replacing a model if that covers no layer by itself. It waits three
    /// times as long for each less recently used model that its neighbors could replace instead.
    public var evictionTurn = Interval.seconds(1)

    // MARK: benefits and costs

    /// The target number of nodes that hold each layer of a model when it has no requests.
    public var holderMinimum = 2
    /// The request load on a layer that calls for one node to hold it, in tenths of a concurrent
    /// request.
    public var demandPerHolder = 20
    /// The maximum target number of nodes that hold one layer, whatever its request load.
    public var holderLimit = 8
    /// The assumed cost to requests when the last node that holds a layer is lost, on top of the
    /// time to load the layer again.
    public var outagePrice = Interval.seconds(30)
    /// The cost to a request when its stage drops its layers, and the KV cache must be recomputed.
    public var requestPrice = Interval.seconds(10)
    /// The assumed throughput of loading layers from disk and of downloading them from peers, in
    /// bytes per second.
    public var loadBytesPerSecond = 500_000_000
    public var fetchBytesPerSecond = 12_500_000
    /// The time per layer and token, in microseconds, assumed for a node whose speed has not been
    /// measured.
    public var unknownLayerMicroseconds = 1_000

    public init() {}
}
