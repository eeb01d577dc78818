public import Primitives

/// The delays and cost parameters of layer placement (see Protocol.md).
public struct PlacementSettings: Sendable {
    // MARK: taking turns

    /// The bounds of a random delay before the first choice, so that nodes that start together take
    /// turns.
    public var waitLowest = Interval.milliseconds(200)
    public var waitHighest = Interval.milliseconds(1_200)
    /// An additional, one-time delay for a node that has no neighbors yet.
    public var lonelyWait = Interval.milliseconds(500)
    /// The bounds of the review interval while some layer has no holder.
    public var checkLowest = Interval.milliseconds(400)
    public var checkHighest = Interval.milliseconds(800)
    /// The review interval while every layer has a holder, with 10% jitter.
    public var calmCheckInterval = Interval.seconds(5)
    /// Among nodes that could move, the highest ID goes first, and each next one waits this much
    /// longer.
    public var rankDelay = Interval.milliseconds(250)
    public var rankLimit = 8
    /// A node also waits an eighth of its move's cost, up to this limit, so that the cheapest move
    /// comes first.
    public var priceDelayLimit = Interval.seconds(2)
    /// How long a plan to drop layers is announced in advance: more than twice the gossip delay.
    /// The urgent notice applies while some layer has no holder.
    public var urgentNotice = Interval.seconds(1)
    public var notice = Interval.seconds(3)
    /// The minimum age of a choice before it is changed for redundancy, for another model, or for
    /// speed alone. A layer without a holder overrides all three.
    public var restTime = Interval.seconds(4)
    public var tradeRestTime = Interval.seconds(30)
    public var speedRestTime = Interval.seconds(60)
    /// The time allowed for finding distant holders if the model does not fit in the neighborhood.
    public var farRestTime = Interval.seconds(15)
    /// Windows are repacked after a gap that no single move can close has lasted this long.
    public var stuckTime = Interval.milliseconds(2_500)
    /// Once a gap has lasted this long, repacking may drop the only copy of a layer.
    public var brokenTime = Interval.seconds(10)
    /// The initial and maximum backoff after a failed load.
    public var retryTime = Interval.seconds(2)
    public var retryLimit = Interval.seconds(60)

    // MARK: benefits and costs

    /// The target number of holders per layer when there is no demand.
    public var holderMinimum = 2
    /// The demand that calls for one holder, in tenths of a concurrent request.
    public var demandPerHolder = 20
    /// More holders than this add nothing, whatever the demand.
    public var holderLimit = 8
    /// The cost to requests of losing a layer's last holder, on top of the time to load it again.
    public var outagePrice = Interval.seconds(30)
    /// The cost to a request when its stage drops its layers, and the KV cache must be recomputed.
    public var requestPrice = Interval.seconds(10)
    /// The assumed throughput of loading from disk and of downloading from peers.
    public var loadBytesPerSecond = 500_000_000
    public var fetchBytesPerSecond = 12_500_000
    /// The layer time assumed for a node that has not been measured.
    public var unknownLayerMicroseconds = 1_000

    public init() {}
}
