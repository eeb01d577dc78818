internal import Primitives

/// The parameters of congestion control. They are a sender's own choice: no peer depends on them.
enum CongestionSettings {
    static let initialPacketCount = 10
    /// The standing queue that activations, and model downloads, aim for at the bottleneck.
    static let interactiveDelay = Interval.milliseconds(5)
    static let backgroundDelay = Interval.milliseconds(2)
    /// A standing queue this long shows that the bottleneck is busy.
    static let saturationDelay = Interval.milliseconds(2)
    /// The queue that one round of growth may add if the link turns out to be full.
    static let growthDelay = Interval.milliseconds(6)
    /// What the pacer lets out back to back.
    static let burstTime = Interval.milliseconds(2)

    /// A base delay is the minimum of two such periods. Each contains a drained queue.
    static let baseDelayPeriod = Interval.seconds(6)
    static let drainPeriod = Interval.seconds(4)

    /// A delivery rate needs at least this much data and time.
    static let rateSampleByteCount = 5 * Limits.datagramByteCount
    static let rateSampleTime = Interval.microseconds(500)

    /// One loss in this many packets counts as random. Congestion is assumed once the losses
    /// exceed that share by the limit, which 2 % of random loss does once in some 100,000 packets.
    static let packetsPerToleratedLoss = 20
    static let lossExcessLimit = 6 * packetsPerToleratedLoss
    /// Packets after which half of the loss history is forgotten.
    static let lossMemoryCount = 8_192

    /// Sessions that ended a round within the last such period share the uplink.
    static let sharingPeriod = Interval.milliseconds(500)
    /// How long after an activation packet a session, and the uplink, count as carrying them.
    static let interactiveTime = Interval.seconds(1)
    static let activationHoldTime = Interval.milliseconds(20)
    /// Activations that were sent without such a pause for this long make relaying yield.
    static let relayYieldTime = Interval.milliseconds(200)

    /// One parity packet protects this many fragments, and a message gets at most so many.
    static let parityFragmentCount = 16
    static let parityPacketCount = 4
}
