internal import Primitives

/// Everything of a session that does not outlive it: numbers, acknowledgements, messages.
struct Transport {
    var replay = ReplayWindow()
    var arrived = AckRanges()
    /// Packets that ask for an acknowledgement since the last one was sent.
    var unacknowledgedCount = 0
    var ackAt = Instant.never
    var isAckDue = false
    var largestArrivedAt = Instant.origin
    /// Timestamps in acks count from here, so that they do not reveal this computer's clock.
    var firstArrivedAt = Instant.never
    /// Whether the next ack covers activations or bulk data, whose sender wants a timestamp.
    var wantsTimestamp = false
    var bulkReceivedAt = Instant.origin

    var sent = SentPackets()
    var roundTrips = RoundTrips()
    var congestion = Congestion<Copa>()
    var queues = Priority.allCases.map { OutgoingQueue($0) }
    var inboxes = [Inbox(), Inbox(), Inbox()]

    /// Parity frames that wait to be sent.
    var parity: [ParityFrame] = []
    var activationSentAt: Instant?
    /// The last sharing period in which `Uplink` counted this session.
    var countedPeriod: UInt64 = 0

    var wantsPing = false
    var wantsRecord = false
    var wantsAddress = false
    /// Packets that may leave although the window is full, and probe timeouts in a row.
    var probeAllowance = 0
    var probeCount = 0
    /// A probe restarts the timer even if nothing can be sent, as with expired keys.
    private var probedAt = Instant.origin
    var lossAt = Instant.never
    var paceAt = Instant.never
    /// When something was last acknowledged, or first sent after everything was.
    var progressAt = Instant.origin
    /// The session is not given up before this moment: a request needs it.
    var keptUntil = Instant.origin

    var queuedByteCount: Int { queues[0].byteCount + queues[1].byteCount + queues[2].byteCount }
    var partialByteCount: Int {
        inboxes[0].byteCount + inboxes[1].byteCount + inboxes[2].byteCount
    }
    var partialCount: Int { inboxes[0].count + inboxes[1].count + inboxes[2].count }
    /// Control messages go first: they are small, and a peer that does not get them during a long
    /// upload would take this node for dead.
    var nextPriority: Priority? {
        if queues[Int(Priority.control.rawValue)].hasFragment { return .control }
        if queues[Int(Priority.activation.rawValue)].hasFragment { return .activation }
        return queues[Int(Priority.bulk.rawValue)].hasFragment ? .bulk : nil
    }
    var isQuiet: Bool { sent.waitingCount == 0 && queuedByteCount == 0 }

    /// RFC 9002 section 6.2, doubled with each probe up to half a second, so that several probes
    /// fit into the loss timeout.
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

    /// Reads an ack frame after its kind byte. Throws where it acknowledges what was never sent.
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
        // What a malformed frame has settled before its fault is no longer in flight either.
        defer { updateCongestion(sample, uplink: &uplink, at: now) }
        for index in 0..<rangeCount {
            if index > 0 {
                // The gap is what lies between two ranges, less one, as in RFC 9000 section 19.3.
                let gap = try reader.readVarint()
                guard gap <= upper, upper - gap >= 2 else { throw .invalid }
                upper -= gap + 2
            }
            let length = try reader.readVarint()
            guard length <= upper else { throw .invalid }
            let lower = upper - length
            if let skipped = sent.skipped, lower <= skipped, skipped <= upper { throw .invalid }
            if let sentAt = acknowledge(lower...upper, largest: largest, sample: &sample) {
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

    /// - Returns: when the packet numbered `largest` was sent, if the range newly acknowledges it.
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

    /// RFC 9002 section 6.1: packets that later acknowledged ones overtook are lost.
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

    /// Packets lost since the session began.
    private(set) var lossCount: UInt64 = 0

    /// Queues what a lost packet carried once more.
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

    /// Section 6.2.4: the oldest two packets go again, whatever the window says.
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

    /// The peer is reached on another path: what was lost on the old one goes at once.
    mutating func beginAnew(at now: Instant) {
        probe(at: now)
        (probeCount, progressAt) = (0, now)
    }

    // MARK: acknowledgements to the peer

    /// Notes a packet that was taken in whole.
    mutating func noteArrival(
        _ number: UInt64, asksForAck: Bool, endsActivation: Bool, at now: Instant
    ) {
        firstArrivedAt = min(firstArrivedAt, now)
        let isInOrder = arrived.add(number)
        if let first = arrived.ranges.first, first.upperBound == number { largestArrivedAt = now }
        guard asksForAck else { return }
        unacknowledgedCount += 1
        // Every second packet while the peer's window opens, every eighth afterwards.
        if !isInOrder || unacknowledgedCount >= (number < 64 ? 2 : 8) { isAckDue = true }
        let delay =
            endsActivation ? ProtocolConstants.activationAckDelay : ProtocolConstants.ackDelay
        ackAt = min(ackAt, now + delay)
    }

    /// Writes an ack frame where something waits for one.
    ///
    /// - Parameter mayBeTimed: whether the peer reads acks with a timestamp.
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
        // By index: a slice of the array would be allocated for each packet.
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

/// Round trips of one path (RFC 9002 section 5).
struct RoundTrips {
    private var estimator = RoundTripEstimator(initial: ProtocolConstants.initialRoundTrip)
    private(set) var latest = Interval.zero
    private(set) var minimum = Interval.zero

    var isMeasured: Bool { estimator.isMeasured }
    var smoothed: Interval { estimator.smoothed }
    var variation: Interval { estimator.variation }

    /// `ackDelay`: how long the peer says that it waited with its acknowledgement.
    mutating func add(_ sample: Interval, ackDelay: Interval) {
        latest = max(sample, .microseconds(1))
        minimum = isMeasured ? min(minimum, latest) : latest
        let delay = min(ackDelay, ProtocolConstants.ackDelay)
        estimator.add(latest >= minimum + delay ? latest - delay : latest)
    }

    /// Section 6.1.2: how long after it was sent a packet overtaken by another is lost.
    var lossDelay: Interval { max(max(smoothed, latest) * 9 / 8, ProtocolConstants.granularity) }

    /// Section 6.2.1.
    var probeTimeout: Interval {
        smoothed + max(variation * 4, ProtocolConstants.granularity) + ProtocolConstants.ackDelay
    }
}
