public import Primitives

/// How long a node waits, and how it weighs a move (Protocol.md, "Placement").
public struct PlacementSettings: Sendable {
    // MARK: taking turns

    /// A random wait within these bounds before the first choice, so that nodes that start together
    /// take turns.
    public var waitLowest = Interval.milliseconds(200)
    public var waitHighest = Interval.milliseconds(1_200)
    /// A node that knows nobody yet waits this much longer, once.
    public var lonelyWait = Interval.milliseconds(500)
    /// While layers lack any holder, every node looks again after a time in these bounds.
    public var checkLowest = Interval.milliseconds(400)
    public var checkHighest = Interval.milliseconds(800)
    /// The same while every layer has a holder, with a tenth of jitter.
    public var calmCheckInterval = Interval.seconds(5)
    /// Of those who could move, the highest id moves first; each next one waits this much more.
    public var rankDelay = Interval.milliseconds(250)
    public var rankLimit = 8
    /// A node also waits an eighth of its move's price, so that the cheapest move is made first.
    public var priceDelayLimit = Interval.seconds(2)
    /// A plan to drop layers is announced this long before anything is dropped: more than twice
    /// the time that gossip takes. The first is for layers without holder.
    public var urgentNotice = Interval.seconds(1)
    public var notice = Interval.seconds(3)
    /// How long a choice stays before it is changed: for more safety, for another model's sake, and
    /// for speed alone. A layer without a holder overrides all three.
    public var restTime = Interval.seconds(4)
    public var tradeRestTime = Interval.seconds(30)
    public var speedRestTime = Interval.seconds(60)
    /// In a neighbourhood without room for all layers: time to hear of holders far away.
    public var farRestTime = Interval.seconds(15)
    /// Layers without holder that no single move helps are packed anew after this long.
    public var stuckTime = Interval.milliseconds(2_500)
    /// So much later, layers may be dropped for it that nobody else holds.
    public var brokenTime = Interval.seconds(10)
    /// After a failed load: doubled up to the limit.
    public var retryTime = Interval.seconds(2)
    public var retryLimit = Interval.seconds(60)

    // MARK: worth and price

    /// Holders of each layer that a model keeps without any demand.
    public var holderMinimum = 2
    /// One holder more for each so many tenths of requests served at once.
    public var demandPerHolder = 20
    /// More holders than this add nothing, whatever the demand.
    public var holderLimit = 8
    /// What the loss of a layer's last holder costs requests, beside the time to load it.
    public var outagePrice = Interval.seconds(30)
    /// What a request loses when its stage drops its layers: the cache is computed again.
    public var requestPrice = Interval.seconds(10)
    /// How fast pieces come from the disk and from peers, for prices.
    public var loadBytesPerSecond = 500_000_000
    public var fetchBytesPerSecond = 12_500_000
    /// Assumed where a layer's time is unknown.
    public var unknownLayerMicroseconds = 1_000

    public init() {}
}
