internal import Primitives

/// Decides how many bytes a path may have in flight, and how fast they are sent.
///
/// Loss recovery reports acknowledgements and losses; `Congestion` enforces the result.
protocol CongestionController {
    init()

    /// The congestion window: the bytes that may be in flight. Below one packet, only the pacer
    /// limits the rate.
    var window: Int { get }
    /// The rate at which the congestion controller lets packets be sent, in bytes per second.
    func pacingRate(smoothedRoundTrip: Interval) -> Int
    /// The number of bytes that the packet pacer lets a sender send back to back after a pause.
    func burstByteCount(pacingRate: Int) -> Int

    /// Updates the congestion window at the end of each round trip, from that round's measurements.
    mutating func roundEnded(_ round: Round, share: UplinkShare, at now: Instant)
    mutating func acknowledged(packetCount: Int)
    mutating func lost(sentAt: Instant, at now: Instant)
}

/// The measurements that one received ack frame provides for congestion control.
struct AckSample {
    /// The bytes and packets that an ack frame acknowledged for the first time.
    var byteCount = 0
    var packetCount = 0
    /// The timing of the highest packet that an ack frame acknowledged; nil if that packet was not
    /// ack-eliciting.
    var timing: Timing?

    /// The send time, round-trip time and arrival time of one packet.
    struct Timing {
        var sentAt: Instant
        /// The round-trip time of an acknowledged packet, excluding the peer's ack delay.
        var roundTrip: Interval
        /// When an acknowledged packet arrived, on the peer's clock; nil if the peer sends no
        /// timestamps.
        var receivedAt: Instant?
    }
}

/// The congestion control state of one network path: bytes in flight, path measurements, the
/// congestion controller and the pacer.
struct Congestion<Controller: CongestionController> {
    private static var packetByteCount: Int { Limits.datagramByteCount }
    /// Control messages may exceed the congestion window and the pacer by this many bytes, so that
    /// a saturated or starved path still answers probes.
    private static var controlByteCount: Int { 8 * packetByteCount }

    private(set) var inFlight = 0
    private(set) var model = PathModel()
    private var controller = Controller()
    /// The pacer's token bucket, in bytes. A packet may leave unless it is negative.
    private var budget = 0
    private var budgetAt: Instant?

    /// When congestion control lets the next packet leave: `now`, later because of pacing, or
    /// `never` while the congestion window is full.
    mutating func sendTime(isControl: Bool, smoothedRoundTrip: Interval, at now: Instant) -> Instant
    {
        let allowance = isControl ? Self.controlByteCount : 0
        guard inFlight == 0 || inFlight + Self.packetByteCount <= controller.window + allowance
        else { return .never }
        let rate = controller.pacingRate(smoothedRoundTrip: smoothedRoundTrip)
        let burst = controller.burstByteCount(pacingRate: rate) - Self.packetByteCount
        let earned = budgetAt.map { now.since($0).byteCount(at: rate) } ?? burst
        if earned > 0 || budgetAt == nil {
            budget = min(burst, budget + min(earned, 1 << 30))
            budgetAt = now
        }
        let debt = -(budget + allowance)
        return debt <= 0 ? now : now + .sending(debt, at: rate) + .microseconds(1)
    }

    mutating func sent(_ byteCount: Int, at now: Instant) {
        inFlight += byteCount
        // Probes leave regardless of the pacer, and must not run up a debt during an outage.
        budget = max(budget - byteCount, -Self.controlByteCount - Self.packetByteCount)
        model.sent(at: now)
    }

    mutating func ranOutOfData() { model.ranOutOfData() }

    /// Updates congestion control with a received ack frame. If the ack ends a round trip, returns
    /// that round's measurements.
    mutating func acknowledged(_ sample: AckSample, share: UplinkShare, at now: Instant) -> Round? {
        inFlight -= sample.byteCount
        let round = model.add(sample, at: now)
        if let round { controller.roundEnded(round, share: share, at: now) }
        controller.acknowledged(packetCount: sample.packetCount)
        return round
    }

    mutating func lost(_ byteCount: Int, sentAt: Instant, at now: Instant) {
        inFlight -= byteCount
        model.lost(sentAt: sentAt)
        controller.lost(sentAt: sentAt, at: now)
    }

    /// Resets congestion control after a session has moved to another network path. Packets in
    /// flight still count.
    mutating func restart() {
        let kept = inFlight
        self = Congestion()
        inFlight = kept
    }
}
