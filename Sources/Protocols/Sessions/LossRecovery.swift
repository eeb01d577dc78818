internal import Primitives

/// A session's reliability state: packet numbers, acknowledgements and message queues. It survives
/// rekeys but not the session.
struct Transport {
    var replay = ReplayWindow()
    var arrived = AckRanges()
    /// Ack-eliciting packets received since the last ack was sent.
    var unacknowledgedCount = 0
    var ackAt = Instant.never
    var isAckDue = false
    var largestArrivedAt = Instant.origin
    /// When a session's first packet arrived. Timestamps in acks count from then, so that they do
    /// not reveal this computer's clock.
    var firstArrivedAt = Instant.never
    /// Whether the next ack covers activations or bulk data, whose sender wants a timestamp.
    var wantsTimestamp = false
    var bulkReceivedAt = Instant.origin

    var sent = SentPackets()
    var roundTrips = RoundTrips()
    var congestion = Congestion<Copa>()
    var queues = Priority.allCases.map { OutgoingQueue($0) }
    var inboxes = [Inbox(), Inbox(), Inbox()]

    /// The parity frames (forward error correction) that are waiting to be sent to a peer.
    var parity: [ParityFrame] = []
    var activationSentAt: Instant?
    /// The last time period in which a session was counted among the senders that share this node's
    /// uplink, so that it is counted once per period.
    var countedPeriod: UInt64 = 0

    var wantsPing = false
    var wantsRecord = false
    var wantsAddress = false
    /// The number of probe packets that may be sent despite a full congestion window, and the count
    /// of consecutive probe timeouts (PTO, RFC 9002).
    var probeAllowance = 0
    var probeCount = 0
    /// When the probe timeout (PTO, RFC 9002) last fired. That restarts its timer even if nothing
    /// can be sent, as with expired keys.
    private var probedAt = Instant.origin
    var lossAt = Instant.never
    var paceAt = Instant.never
    /// When a session last made progress: a packet was acknowledged, or sending resumed with
    /// nothing in flight.
    var progressAt = Instant.origin
    /// The session with a silent peer does not time out before this time, because an inference
    /// request depends on it.
    var keptUntil = Instant.origin
    /// When this node last woke from sleep. Earlier packets say nothing about the round-trip time.
    var wokeAt = Instant.origin

    var queuedByteCount: Int { queues[0].byteCount + queues[1].byteCount + queues[2].byteCount }
    var partialByteCount: Int {
        inboxes[0].byteCount + inboxes[1].byteCount + inboxes[2].byteCount
    }
    var partialCount: Int { inboxes[0].count + inboxes[1].count + inboxes[2].count }
    /// The priority of the send queue to serve next. Control messages go first: they are small, and
    /// a peer that does not get them during a long upload would consider this node dead.
    var nextPriority: Priority? {
        if queues[Int(Priority.control.rawValue)].hasFragment { return .control }
        if queues[Int(Priority.activation.rawValue)].hasFragment { return .activation }
        return queues[Int(Priority.bulk.rawValue)].hasFragment ? .bulk : nil
    }
    var isQuiet: Bool { sent.waitingCount == 0 && queuedByteCount == 0 }

    /// When a session's probe timeout fires (PTO, RFC 9002 section 6.2). The timeout doubles with
    /// each probe, but only up to half a second, so that several probes are sent before the peer
    /// counts as lost.
    var probeAt: Instant {
        guard sent.waitingCount > 0 else { return .never }
        let base = roundTrips.probeTimeout
        let doubled = base * (1 << min(probeCount, 10))
        return max(sent.lastSentAt, probedAt) + min(doubled, max(base, .milliseconds(500)))
    }

    func lostPeerAt(_ lossTimeout: Interval) -> Instant {
        guard sent.waitingCount > 0 else { return .never }
        return max(keptUntil, progressAt + max(lossTimeout, roundTrips.probeTimeout * 4))
    }

    // MARK: acknowledgements from the peer

    /// Parses and applies a peer's ack frame, starting after its type byte. Throws if it
    /// acknowledges a packet that was never sent.
    mutating func readAck(
        _ reader: inout FrameReader, isTimed: Bool, uplink: inout Uplink, at now: Instant
    ) throws(WireError) {
        let timestamp = isTimed ? try reader.readCount(limit: 1 << 50) : nil
        let largest = try reader.readVarint()
        let delay = Interval(nanoseconds: min(try reader.readVarint(), 1_000_000) * 1_000)
        let rangeCount = try reader.readCount(limit: ProtocolConstants.ackRangeCount)
        guard largest < sent.next, rangeCount > 0 else { throw .invalid }
        var upper = largest
        var sample = AckSample()
        // Even if the frame turns out malformed, the packets that it settled are no longer in
        // flight.
        defer { updateCongestion(sample, uplink: &uplink, at: now) }
        for index in 0..<rangeCount {
            if index > 0 {
                // The gap is the number of packets between two ranges, minus one (RFC 9000 section
                // 19.3).
                let gap = try reader.readVarint()
                guard gap <= upper, upper - gap >= 2 else { throw .invalid }
                upper -= gap + 2
            }
            let length = try reader.readVarint()
            guard length <= upper else { throw .invalid }
            let lower = upper - length
            if let skipped = sent.skipped, lower <= skipped, skipped <= upper { throw .invalid }
            if let sentAt = acknowledge(lower...upper, largest: largest, sample: &sample),
                sentAt >= wokeAt
            {
                roundTrips.add(now.since(sentAt), ackDelay: delay)
                sample.timing = AckSample.Timing(
                    sentAt: sentAt, roundTrip: now.since(sentAt) - delay,
                    receivedAt: timestamp.map { .origin + .microseconds($0) })
            }
            upper = lower
        }
        sent.noteAcknowledged(largest)
        if sample.packetCount > 0 {
            progressAt = now
            probeCount = 0
            probeAllowance = 0
        }
        detectLosses(uplink: &uplink, at: now)
        sent.trim()
    }

    /// Marks a range of sent packets as acknowledged. Returns the send time of the ack frame's
    /// highest packet (`largest`), if this range newly acknowledges it.
    private mutating func acknowledge(
        _ range: ClosedRange<UInt64>, largest: UInt64, sample: inout AckSample
    ) -> Instant? {
        guard range.upperBound >= sent.base else { return nil }
        var largestSentAt: Instant?
        for number in max(sent.base, range.lowerBound)...range.upperBound {
            guard let packet = sent.settle(number) else { continue }
            sample.packetCount += 1
            sample.byteCount += packet.byteCount
            for index in 0..<packet.fragmentCount {
                let fragment = packet.fragments[index]
                queues[Int(fragment.priority.rawValue)].acknowledge(fragment)
            }
            if number == largest { largestSentAt = packet.sentAt }
        }
        return largestSentAt
    }

    private mutating func updateCongestion(
        _ sample: AckSample, uplink: inout Uplink, at now: Instant
    ) {
        guard sample.packetCount > 0 else { return }
        let isInteractive = activationSentAt.map { now < $0 + CongestionSettings.interactiveTime }
        let share = uplink.share(
            isInteractive: isInteractive ?? false, isWide: congestion.model.isWide)
        let round = congestion.acknowledged(sample, share: share, at: now)
        guard congestion.model.isWide else { return }
        uplink.add(deliveredCount: sample.packetCount, lostCount: 0)
        if let round { uplink.add(round, countedPeriod: &countedPeriod, at: now) }
    }

    /// Declares packets lost once later ones have been acknowledged (RFC 9002 section 6.1).
    mutating func detectLosses(uplink: inout Uplink, at now: Instant) {
        lossAt = .never
        guard let largest = sent.largestAcknowledged, largest > sent.base else { return }
        let delay = roundTrips.lossDelay
        for number in sent.base..<min(largest, sent.next) {
            guard let sentAt = sent.waitingSince(number) else { continue }
            guard number + ProtocolConstants.packetThreshold <= largest || sentAt + delay <= now
            else {
                lossAt = min(lossAt, sentAt + delay)
                continue
            }
            guard let packet = sent.settle(number) else { continue }
            lossCount += 1
            sendAgain(packet)
            // A packet from before an outage says nothing about the path that works now.
            let isStale = now.since(sentAt) > roundTrips.probeTimeout * 3
            congestion.lost(packet.byteCount, sentAt: isStale ? .origin : sentAt, at: now)
            if congestion.model.isWide, !isStale { uplink.add(deliveredCount: 0, lostCount: 1) }
        }
    }

    /// The number of packets sent to a peer that were declared lost since the session began.
    private(set) var lossCount: UInt64 = 0

    /// Requeues the contents of a lost packet.
    private mutating func sendAgain(_ packet: SentPacket) {
        guard packet.needsRetransmission else { return }
        for index in 0..<packet.fragmentCount {
            let fragment = packet.fragments[index]
            queues[Int(fragment.priority.rawValue)].lose(fragment)
        }
        if packet.carriesRecord { wantsRecord = true }
        if packet.carriesAddress { wantsAddress = true }
        if packet.fragmentCount == 0 { wantsPing = true }
    }

    /// Handles a probe timeout by retransmitting the two oldest unacknowledged packets, regardless
    /// of the congestion window (RFC 9002 section 6.2.4).
    mutating func probe(at now: Instant) {
        probedAt = now
        probeCount += 1
        probeAllowance = 2
        for _ in 0..<2 {
            guard let packet = sent.takeOldest() else { break }
            sendAgain(packet)
        }
        if nextPriority == nil { wantsPing = true }
    }

    /// After a session moves to a new network path, immediately resends what was lost on the old
    /// one.
    mutating func beginAnew(at now: Instant) {
        probe(at: now)
        (probeCount, progressAt) = (0, now)
    }

    // MARK: acknowledgements to the peer

    /// Records a received packet whose frames were all accepted, and schedules its acknowledgement.
    mutating func noteArrival(
        _ number: UInt64, asksForAck: Bool, endsActivation: Bool, at now: Instant
    ) {
        firstArrivedAt = min(firstArrivedAt, now)
        let isInOrder = arrived.add(number)
        if let first = arrived.ranges.first, first.upperBound == number { largestArrivedAt = now }
        guard asksForAck else { return }
        unacknowledgedCount += 1
        // Ack every second packet while the peer's window is ramping up, then every eighth.
        if !isInOrder || unacknowledgedCount >= (number < 64 ? 2 : 8) { isAckDue = true }
        let delay =
            endsActivation ? ProtocolConstants.activationAckDelay : ProtocolConstants.ackDelay
        ackAt = min(ackAt, now + delay)
    }

    /// Writes an ack frame into an outgoing packet if any received packet still needs one.
    ///
    /// - Parameter mayBeTimed: Whether the peer supports acks with a timestamp.
    mutating func writeAck(_ writer: inout PacketWriter, mayBeTimed: Bool, at now: Instant) {
        guard unacknowledgedCount > 0, let first = arrived.ranges.first else { return }
        if exchange(&wantsTimestamp, with: false), mayBeTimed {
            writer.put(FrameKind.timedAck)
            writer.put(varint: largestArrivedAt.since(firstArrivedAt).microseconds)
        } else {
            writer.put(FrameKind.ack)
        }
        writer.put(varint: first.upperBound)
        writer.put(varint: now.since(largestArrivedAt).microseconds)
        writer.put(varint: UInt64(arrived.ranges.count))
        writer.put(varint: first.upperBound - first.lowerBound)
        var lower = first.lowerBound
        // Iterate by index: an array slice would allocate for every packet.
        for index in 1..<arrived.ranges.count {
            let range = arrived.ranges[index]
            writer.put(varint: lower - range.upperBound - 2)
            writer.put(varint: range.upperBound - range.lowerBound)
            lower = range.lowerBound
        }
        arrived.reported()
        unacknowledgedCount = 0
        ackAt = .never
        isAckDue = false
    }
}

/// The round-trip time statistics of one path (RFC 9002 section 5).
struct RoundTrips {
    private var estimator = RoundTripEstimator(initial: ProtocolConstants.initialRoundTrip)
    private(set) var latest = Interval.zero
    private(set) var minimum = Interval.zero

    var isMeasured: Bool { estimator.isMeasured }
    var smoothed: Interval { estimator.smoothed }
    var variation: Interval { estimator.variation }

    /// Adds a round-trip time sample. `ackDelay` is the delay that the peer reported in its ack.
    mutating func add(_ sample: Interval, ackDelay: Interval) {
        latest = max(sample, .microseconds(1))
        minimum = isMeasured ? min(minimum, latest) : latest
        let delay = min(ackDelay, ProtocolConstants.ackDelay)
        estimator.add(latest >= minimum + delay ? latest - delay : latest)
    }

    /// The time after which a packet counts as lost if a later one was acknowledged (RFC 9002
    /// section 6.1.2).
    var lossDelay: Interval { max(max(smoothed, latest) * 9 / 8, ProtocolConstants.granularity) }

    /// How long to wait for an ack before sending a probe: the PTO of RFC 9002 section 6.2.1.
    var probeTimeout: Interval {
        smoothed + max(variation * 4, ProtocolConstants.granularity) + ProtocolConstants.ackDelay
    }
}
