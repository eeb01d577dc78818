internal import Primitives

/// Congestion control parameters. They are local to the sender: no peer depends on them.
enum CongestionSettings {
    static let initialPacketCount = 10
    /// The queueing delay at the bottleneck that congestion control aims for, when sending
    /// activations and when sending model downloads.
    static let interactiveDelay = Interval.milliseconds(5)
    static let backgroundDelay = Interval.milliseconds(2)
    /// A standing queueing delay of this length shows that a path's bottleneck link is saturated.
    static let saturationDelay = Interval.milliseconds(2)
    /// The queueing delay that one round trip's growth of the congestion window may add if the link
    /// turns out to be full.
    static let growthDelay = Interval.milliseconds(6)
    /// From this round-trip time on, `growthDelay` is so small a part of it that slow start has to
    /// find the whole rate.
    static let longRoundTrip = Interval.milliseconds(120)
    /// A queueing delay of this much, for `longRoundTrip` on end, shows that the link is full.
    static let lastingQueueDelay = Interval.milliseconds(12)
    /// The longest burst of packets that the pacer allows, as a time at the pacing rate.
    static let burstTime = Interval.milliseconds(2)

    /// A path's base delay (its delay without queueing) is the minimum over two periods of this
    /// length. The sender drains the bottleneck's queue at least once in each.
    static let baseDelayPeriod = Interval.seconds(6)
    static let drainPeriod = Interval.seconds(4)

    /// The least data, and the least time, that a sample of a path's delivery rate must cover.
    static let rateSampleByteCount = 5 * Limits.datagramByteCount
    static let rateSampleTime = Interval.microseconds(500)

    /// Congestion control treats one loss in this many packets as random. It assumes congestion
    /// once losses exceed that share by `lossExcessLimit`. With 2% random loss, that happens about
    /// once in 100,000 packets.
    static let packetsPerToleratedLoss = 20
    static let lossExcessLimit = 6 * packetsPerToleratedLoss
    /// The number of packets after which the packet loss estimate forgets half of its history.
    static let lossMemoryCount = 8_192

    /// Peer sessions that completed a round trip of data within this period count as sharing this
    /// node's uplink.
    static let sharingPeriod = Interval.milliseconds(500)
    /// How long a peer session, and this node's uplink, count as carrying activations after the
    /// last packet of activations. Congestion control gives activations priority.
    static let interactiveTime = Interval.seconds(1)
    static let activationHoldTime = Interval.milliseconds(20)
    /// This node throttles the traffic that it relays for others once it has been sending its own
    /// activations continuously for this long.
    static let relayYieldTime = Interval.milliseconds(200)

    /// Forward error correction: the number of message fragments that one parity packet protects,
    /// and the most parity packets per message.
    static let parityFragmentCount = 16
    static let parityPacketCount = 4
}
