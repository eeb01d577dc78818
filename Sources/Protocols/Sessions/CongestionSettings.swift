internal import Primitives

/// Congestion control parameters. They are local to the sender: no peer depends on them.
enum CongestionSettings {
    static let initialPacketCount = 10
    /// The target standing queue at the bottleneck, for activations and for model downloads.
    static let interactiveDelay = Interval.milliseconds(5)
    static let backgroundDelay = Interval.milliseconds(2)
    /// A standing queue this long shows that the bottleneck is busy.
    static let saturationDelay = Interval.milliseconds(2)
    /// The queue that one round of growth may add if the link turns out to be full.
    static let growthDelay = Interval.milliseconds(6)
    /// The longest burst that the pacer allows.
    static let burstTime = Interval.milliseconds(2)

    /// The base delay is the minimum over two such periods. The queue is drained at least once in
    /// each.
    static let baseDelayPeriod = Interval.seconds(6)
    static let drainPeriod = Interval.seconds(4)

    /// A delivery rate needs at least this much data and time.
    static let rateSampleByteCount = 5 * Limits.datagramByteCount
    static let rateSampleTime = Interval.microseconds(500)

    /// One loss in this many packets counts as random. Congestion is assumed once losses exceed
    /// that share by the limit. With 2% random loss, that happens about once in 100,000 packets.
    static let packetsPerToleratedLoss = 20
    static let lossExcessLimit = 6 * packetsPerToleratedLoss
    /// Packets after which half of the loss history is forgotten.
    static let lossMemoryCount = 8_192

    /// Sessions that ended a round within this period count as sharing the uplink.
    static let sharingPeriod = Interval.milliseconds(500)
    /// How long a session, and the uplink, count as carrying activations after the last such
    /// packet.
    static let interactiveTime = Interval.seconds(1)
    static let activationHoldTime = Interval.milliseconds(20)
    /// Relayed traffic yields once activations have been sent continuously for this long.
    static let relayYieldTime = Interval.milliseconds(200)

    /// The number of fragments that one parity packet protects, and the most parity packets per
    /// message.
    static let parityFragmentCount = 16
    static let parityPacketCount = 4
}
