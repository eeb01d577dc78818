internal import Identity
internal import Primitives
internal import Wire

/// A heap box for a value that most sessions lack, so that it does not enlarge all of them.
final class Box<Value: Sendable>: Sendable {
    let value: Value

    init(_ value: Value) { self.value = value }
}

/// The encrypted transport's state for one peer: a handshake, an established session, or both.
struct Session {
    /// How far the handshake that establishes a session with a peer has progressed.
    enum Phase {
        /// An unused slot in the session table, with neither a session nor a handshake.
        case vacant
        /// This node has sent a peer a handshake initiation and awaits the response.
        case connecting
        /// This node has answered a peer's handshake initiation and awaits the first packet under
        /// the new keys.
        case answering
        case established
    }

    /// Orders a peer's handshake initiations by node record version and counter. Each must be
    /// greater than the last, which rules out replays.
    struct InitiationMark: Comparable {
        var sequence: UInt64
        var counter: UInt64

        static func < (left: InitiationMark, right: InitiationMark) -> Bool {
            (left.sequence, left.counter) < (right.sequence, right.counter)
        }
    }

    var phase = Phase.vacant
    let id: NodeID
    /// The node record (keys and addresses) of a session's peer, from the peer itself or from the
    /// caller that dialed it.
    var record: NodeRecord?
    var address: PeerAddress
    /// Whether a peer has proven that it receives packets at its session's address. Until then,
    /// only path challenges are sent there.
    var isAddressProven = true
    /// A peer's possible addresses, to which handshake initiations are sent.
    var candidates: [PeerAddress] = []
    var handshake: OutgoingHandshake? {
        get { boxedHandshake?.value }
        set { boxedHandshake = newValue.map { Box($0) } }
    }
    private var boxedHandshake: Box<OutgoingHandshake>?
    var current: SessionKeys?
    var previous: SessionKeys?
    var next: UnconfirmedKeys? {
        get { boxedNext?.value }
        set { boxedNext = newValue.map { Box($0) } }
    }
    private var boxedNext: Box<UnconfirmedKeys>?
    var lastInitiation: InitiationMark?
    /// Whether this node dialed a peer or queued messages for it, and so must be notified if the
    /// handshake fails.
    var isWanted = false
    var lastActivity: Instant
    /// In a fleet, the certificate with which the peer was admitted.
    var pass: FleetAdmission.Pass?
    var renewalBlockedUntil = Instant.origin
    var path: PathCheck?
    var search: PathSearch? {
        get { boxedSearch?.value }
        set { boxedSearch = newValue.map { Box($0) } }
    }
    private var boxedSearch: Box<PathSearch>?
    var pathBlockedUntil = Instant.origin
    /// When the last authenticated packet arrived from a peer's current address.
    var heardAt: Instant
    /// When this node last sent a peer an encrypted packet of any kind.
    var sealedAt = Instant.origin
    /// The longest time without traffic in either direction after which a packet from a peer still
    /// arrived. NAT mappings on the path last at least this long.
    var longestSilence = Interval.zero
    /// When the transport last told its node that a peer has gone silent and may have a new
    /// address.
    var stallReportedAt = Instant.origin
    /// The token and source address of a peer's path challenge that this node has yet to answer.
    var pathReply: (token: UInt64, address: PeerAddress)?
    var transport = Transport()

    init(id: NodeID, address: PeerAddress, at now: Instant) {
        self.id = id
        self.address = address
        lastActivity = now
        heardAt = now
    }

    var isIdle: Bool {
        phase == .established && transport.isQuiet && handshake == nil
            && transport.partialCount == 0
    }

    func wantsRenewal(at now: Instant, settings: SessionSettings) -> Bool {
        guard phase == .established, handshake == nil, now >= renewalBlockedUntil, let current
        else { return false }
        return current.wantsRenewal(
            at: now, counter: transport.sent.next, settings: settings)
    }

    /// When a session erases the keys from before its last rekey, which it keeps for late packets.
    var oldKeysEnd: Instant {
        guard previous != nil, let createdAt = current?.createdAt else { return .never }
        return createdAt + SessionSettings.oldKeyLifetime
    }

    func nextDeadline(_ settings: SessionSettings) -> Instant {
        var deadline = min(handshake?.retryAt ?? .never, next?.expires ?? .never)
        guard phase == .established else { return deadline }
        deadline = min(deadline, min(path?.dueAt ?? .never, search?.dueAt ?? .never))
        deadline = min(deadline, oldKeysEnd)
        deadline = min(deadline, min(transport.ackAt, transport.paceAt))
        deadline = min(deadline, min(transport.lossAt, transport.probeAt))
        deadline = min(deadline, transport.lostPeerAt(settings.lossTimeout))
        if transport.isQuiet { deadline = min(deadline, lastActivity + settings.idleTimeout) }
        return deadline
    }

    /// What a session needs after it has sent all the packets that it could: room in the outbox, a
    /// rekey, and its next timer.
    struct Service {
        /// Whether a session stopped sending because the queue of outgoing datagrams was full.
        var isBlocked: Bool
        var wantsRenewal: Bool
        var deadline: Instant
    }

    /// Sends the packets that a session can send now. Returns whether it is blocked, whether it
    /// needs a rekey, and its next deadline.
    mutating func service(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) -> Service {
        let isBlocked = pump(at: now, context: &context, into: &outbox)
        return Service(
            isBlocked: isBlocked,
            wantsRenewal: wantsRenewal(at: now, settings: context.settings),
            deadline: isBlocked ? now : nextDeadline(context.settings))
    }

    /// Installs a session's new keys after a rekey, and keeps the current ones for packets in
    /// flight. Returns the receiver index of the older keys that this discards, if any.
    mutating func rotate(to keys: SessionKeys) -> UInt32? {
        let retired = previous?.localIndex
        previous = current
        current = keys
        return retired
    }

    /// Adds a message to a session's send queue for its priority. Returns false if the queue is
    /// full.
    mutating func queue(
        _ bytes: [UInt8], uncompressedByteCount: Int, priority: Priority, isUrgent: Bool
    )
        -> Bool
    {
        let index = Int(priority.rawValue)
        guard transport.queuedByteCount + bytes.count <= Limits.queuedByteCount,
            transport.queues[index].count < Limits.queuedMessageCount
        else { return false }
        transport.queues[index].append(
            bytes, uncompressedByteCount: uncompressedByteCount, isUrgent: isUrgent)
        return true
    }

    // MARK: sending

    /// Sends a peer the data, acks and pings that are due and that congestion control allows.
    /// Returns true if it stopped because the queue of outgoing datagrams was full.
    mutating func pump(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) -> Bool {
        guard phase == .established, let keys = current,
            !keys.isExpired(at: now, settings: context.settings)
        else {
            // Nothing is sent until there are new keys, so these timers must not fire.
            (transport.ackAt, transport.paceAt) = (.never, .never)
            return false
        }
        if let reply = pathReply {
            guard !outbox.isFull else { return true }
            sendPathFrame(
                FrameKind.pathResponse, reply.token, to: reply.address, at: now, context: &context,
                into: &outbox)
            pathReply = nil
        }
        guard isAddressProven else {
            // Anything due is sent with the first packet after the address is validated.
            (transport.ackAt, transport.paceAt) = (.never, .never)
            return false
        }
        while true {
            if !transport.parity.isEmpty {
                guard !outbox.isFull else { return true }
                sendParity(at: now, context: &context, into: &outbox)
                continue
            }
            let carriesData = maySendData(uplink: context.uplink, at: now)
            let isAckDue = transport.isAckDue || transport.ackAt <= now
            guard
                carriesData || isAckDue || transport.wantsPing || transport.wantsAddress
            else { return false }
            guard !outbox.isFull else { return true }
            sendPacket(carriesData: carriesData, at: now, context: &context, into: &outbox)
        }
    }

    /// Whether a peer supports acks with timestamps and parity frames (forward error correction).
    private var isLinkAware: Bool { record?.isLinkAware ?? false }

    private mutating func maySendData(uplink: Uplink, at now: Instant) -> Bool {
        transport.paceAt = .never
        guard let priority = transport.nextPriority else {
            transport.congestion.ranOutOfData()
            return false
        }
        if transport.probeAllowance > 0 { return true }
        var sendTime = transport.congestion.sendTime(
            isControl: priority == .control, smoothedRoundTrip: transport.roundTrips.smoothed,
            at: now)
        // While activations use the uplink, a download gets one packet per round trip.
        if priority == .bulk, transport.congestion.model.isWide, transport.congestion.inFlight > 0 {
            sendTime = max(sendTime, uplink.activationsUntil)
        }
        if sendTime > now { transport.paceAt = sendTime }
        return sendTime <= now
    }

    /// Sends a parity packet (forward error correction) right after the message that it protects.
    /// It ignores the congestion window, because late parity is useless.
    private mutating func sendParity(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard let frame = transport.parity.popLast(), let remoteIndex = current?.remoteIndex
        else { return }
        var packet = SentPacket()
        (packet.sentAt, packet.isWaiting, packet.needsRetransmission) = (now, true, false)
        beginPacket(remoteIndex, context: &context)
        frame.write(into: &context.writer)
        context.counters.parityPacketsSent += 1
        seal(packet, to: address, context: &context, into: &outbox)
    }

    private mutating func sendPacket(
        carriesData: Bool, at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard let remoteIndex = current?.remoteIndex else { return }
        var packet = SentPacket()
        packet.sentAt = now
        beginPacket(remoteIndex, context: &context)
        let width = context.writer.room - ProtocolConstants.fragmentHeaderByteCount
        transport.writeAck(&context.writer, mayBeTimed: isLinkAware, at: now)
        if transport.wantsPing {
            transport.wantsPing = false
            context.writer.put(FrameKind.ping)
            packet.isWaiting = true
        }
        if transport.wantsAddress {
            transport.wantsAddress = false
            writeAddress(context.outerAddress(address), into: &context.writer)
            packet.isWaiting = true
            packet.carriesAddress = true
        }
        let record = context.ownRecord.encoded
        if transport.wantsRecord, context.writer.room >= record.count + 3 {
            transport.wantsRecord = false
            context.writer.put(FrameKind.record)
            context.writer.put(varint: UInt64(record.count))
            context.writer.put(record)
            packet.isWaiting = true
            packet.carriesRecord = true
        }
        if carriesData { writeFragments(width: width, packet: &packet, context: &context) }
        seal(packet, to: address, context: &context, into: &outbox)
    }

    mutating func beginPacket(_ remoteIndex: UInt32, context: inout SessionContext) {
        transport.sent.skipNumber(&context.entropy)
        context.writer.begin(
            remoteIndex, counter: transport.sent.next, isRelayed: address.isRelayed)
    }

    private func writeAddress(_ seen: PeerAddress, into writer: inout PacketWriter) {
        var field = ByteWriter(reserving: 19)
        field.write(seen)
        writer.put(FrameKind.addressSeen)
        writer.put(field.bytes)
    }

    /// Fills an outgoing packet with fragments of queued messages, in priority order.
    ///
    /// - Parameter width: The longest fragment that fits in a packet on this path.
    private mutating func writeFragments(
        width: Int, packet: inout SentPacket, context: inout SessionContext
    ) {
        while packet.fragmentCount < SentPacket.fragmentLimit {
            let room = context.writer.room - ProtocolConstants.fragmentHeaderByteCount
            guard room > 0, packet.fragmentCount == 0 || room >= 64,
                let plan = nextPlan(room: room)
            else { break }
            let fragment = plan.fragment
            let queue = Int(fragment.priority.rawValue)
            plan.writeHeader(into: &context.writer)
            let endsUrgentMessage = transport.queues[queue].take(fragment, into: &context.writer)
            let model = transport.congestion.model
            if fragment.priority == .activation {
                transport.activationSentAt = packet.sentAt
                if model.isWide { context.uplink.sentActivations(at: packet.sentAt) }
            }
            if endsUrgentMessage, isLinkAware, model.isWide,
                model.loss.isLossy || context.uplink.loss.isLossy
            {
                transport.parity += transport.queues[queue].parity(of: fragment.id, width: width)
            }
            packet.fragments[packet.fragmentCount] = fragment
            packet.fragmentCount += 1
            packet.isWaiting = true
        }
    }

    private mutating func nextPlan(room: Int) -> FragmentPlan? {
        while let priority = transport.nextPriority {
            // A queue that held only retransmissions of finished messages is now empty.
            if let plan = transport.queues[Int(priority.rawValue)].plan(room: room) { return plan }
        }
        return nil
    }

    /// Encrypts the packet that was just built, sends it, and records it for loss recovery.
    mutating func seal(
        _ packet: SentPacket, to target: PeerAddress, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        guard let key = current?.sendKey,
            context.writer.count > ProtocolConstants.dataHeaderByteCount
        else { return }
        let total = context.writer.count + Sealing.tagByteCount
        Sealing.seal(
            &context.writer.bytes, headerByteCount: ProtocolConstants.dataHeaderByteCount,
            bodyByteCount: context.writer.count - ProtocolConstants.dataHeaderByteCount, key: key,
            counter: transport.sent.next)
        context.hand(context.writer.bytes.span.extracting(0..<total), to: target, into: &outbox)
        sealedAt = packet.sentAt
        context.counters.packetsSent += 1
        context.counters.bytesSent += UInt64(total)
        current?.byteCount += UInt64(total)
        if packet.isWaiting {
            if transport.sent.waitingCount == 0, transport.probeCount == 0 {
                transport.progressAt = packet.sentAt
            }
            if packet.fragmentCount > 0 { lastActivity = packet.sentAt }
            transport.congestion.sent(total, at: packet.sentAt)
            if transport.probeAllowance > 0 { transport.probeAllowance -= 1 }
        }
        var packet = packet
        packet.byteCount = total
        transport.sent.append(packet)
    }

    /// Tells a peer that its session is closing, in one packet that is never retransmitted.
    mutating func sendClose(
        _ reason: CloseReason, at now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        guard phase == .established, let remoteIndex = current?.remoteIndex, !outbox.isFull
        else { return }
        beginPacket(remoteIndex, context: &context)
        context.writer.put(FrameKind.close)
        context.writer.put(reason.rawValue)
        var packet = SentPacket()
        packet.sentAt = now
        seal(packet, to: address, context: &context, into: &outbox)
    }

    // MARK: receiving

    /// Checks a received data packet against replays and decrypts it into the shared packet buffer.
    mutating func open(
        _ bytes: Span<UInt8>, index: UInt32, counter: UInt64, at now: Instant,
        context: inout SessionContext
    ) -> Opening {
        let isConfirmation = next?.keys.localIndex == index
        // A new session counts from 0, so the old replay window does not apply.
        let beginsAnew = isConfirmation && next?.continues == false
        let window = beginsAnew ? ReplayWindow() : transport.replay
        guard window.isFresh(counter) else {
            context.counters.droppedReplayed += 1
            return .refused
        }
        let keys: SessionKeys?
        if isConfirmation {
            keys = next?.keys
        } else if current?.localIndex == index {
            keys = current
        } else if previous?.localIndex == index {
            keys = previous
        } else {
            keys = nil
        }
        // The index may also be that of a handshake, which has no keys yet.
        guard let keys else {
            context.counters.droppedUnknownIndex += 1
            return .refused
        }
        guard !keys.isExpired(at: now, settings: context.settings) else {
            context.counters.droppedExpiredKey += 1
            return .refused
        }
        guard
            let count = Sealing.open(
                bytes, headerByteCount: ProtocolConstants.dataHeaderByteCount, key: keys.receiveKey,
                counter: counter, into: &context.reader.bytes)
        else {
            context.counters.droppedUnauthentic += 1
            return .refused
        }
        context.reader.begin(count: count)
        return isConfirmation ? .confirmation : .opened
    }

    /// Marks a decrypted packet as seen and processes its frames. `isNewest` is true if it has the
    /// highest packet number so far.
    mutating func take(
        index: UInt32, counter: UInt64, byteCount: Int, from source: PeerAddress,
        at now: Instant, context: inout SessionContext
    ) -> (FrameOutcome, isNewest: Bool) {
        if current?.localIndex == index { current?.byteCount += UInt64(byteCount) }
        let isNewest = transport.replay.isHighest(counter)
        transport.replay.mark(counter)
        let outcome = receiveFrames(counter: counter, from: source, at: now, context: &context)
        return (outcome, isNewest)
    }

    /// The properties of a received packet's frames that decide whether and when it is
    /// acknowledged.
    private struct Arrival {
        var asksForAck = false
        var endsActivation = false
        /// Whether there was no memory to reassemble a message fragment in a received packet. The
        /// packet is then not acknowledged, so that the peer resends it.
        var wasRefused = false
    }

    /// Processes the frames of the packet that was just decrypted, and schedules its ack.
    mutating func receiveFrames(
        counter: UInt64, from source: PeerAddress, at now: Instant, context: inout SessionContext
    ) -> FrameOutcome {
        var arrival = Arrival()
        do throws(WireError) {
            while !context.reader.isAtEnd {
                let kind = try context.reader.readUInt8()
                if kind == FrameKind.padding { continue }
                if kind == FrameKind.close {
                    let reason = CloseReason(rawValue: try context.reader.readUInt8())
                    return .closed(reason ?? .left)
                }
                try receiveFrame(kind, from: source, at: now, arrival: &arrival, context: &context)
            }
        } catch {
            context.counters.droppedMalformed += 1
            return .violation
        }
        if arrival.wasRefused {
            context.counters.droppedOverLimit += 1
            return .fine
        }
        transport.noteArrival(
            counter, asksForAck: arrival.asksForAck,
            endsActivation: arrival.endsActivation, at: now)
        return .fine
    }

    private mutating func receiveFrame(
        _ kind: UInt8, from source: PeerAddress, at now: Instant, arrival: inout Arrival,
        context: inout SessionContext
    ) throws(WireError) {
        switch kind {
        case FrameKind.ack, FrameKind.timedAck:
            let lossCount = transport.lossCount
            try transport.readAck(
                &context.reader, isTimed: kind == FrameKind.timedAck, uplink: &context.uplink,
                at: now)
            context.counters.packetsLost += transport.lossCount - lossCount
            return
        case FrameKind.pathChallenge:
            pathReply = (try context.reader.readUInt64(), source)
            return
        case FrameKind.pathResponse:
            let token = try context.reader.readUInt64()
            receivePathResponse(token, from: source, at: now, context: &context)
            return
        case FrameKind.ping: break
        case FrameKind.fragment:
            try receiveFragment(at: now, arrival: &arrival, context: &context)
        case FrameKind.parity: try receiveParity(arrival: &arrival, context: &context)
        case FrameKind.record: try receiveRecord(context: &context)
        case FrameKind.addressSeen:
            var field = ByteReader(try context.reader.readBytes(19))
            context.events.append(.observed(try field.readAddress(), by: id))
        default: throw .invalid
        }
        arrival.asksForAck = true
    }

    private mutating func receiveFragment(
        at now: Instant, arrival: inout Arrival, context: inout SessionContext
    ) throws(WireError) {
        let flags = try context.reader.readUInt8()
        guard let priority = Priority(rawValue: flags & 3), flags <= 7 else {
            throw .invalid
        }
        let id = try context.reader.readVarint()
        let total = try context.reader.readCount(limit: Limits.messageByteCount)
        let isCompressed = flags & 4 != 0
        let uncompressed =
            isCompressed ? try context.reader.readCount(limit: Limits.messageByteCount) : 0
        let offset = try context.reader.readCount(limit: total)
        let byteCount = try context.reader.readCount(limit: total - offset)
        guard byteCount > 0, !isCompressed || uncompressed > total else { throw .invalid }
        let fragment = IncomingFragment(
            id: id, priority: priority, totalByteCount: total, uncompressedByteCount: uncompressed,
            offset: offset, byteCount: byteCount, start: try context.reader.skip(byteCount))
        lastActivity = now
        if priority != .control { transport.wantsTimestamp = true }
        if priority == .bulk { transport.bulkReceivedAt = now }
        switch accept(fragment, context: &context) {
        case .kept: break
        case .known: context.counters.spuriousFragments += 1
        case .refused: arrival.wasRefused = true
        case .forbidden: throw .invalid
        case .whole(let bytes):
            let message =
                isCompressed ? try Compression.decompress(bytes, byteCount: uncompressed) : bytes
            if priority == .activation { arrival.endsActivation = true }
            deliver(message, context: &context)
        }
    }

    private mutating func receiveParity(arrival: inout Arrival, context: inout SessionContext)
        throws(WireError)
    {
        let frame = try ParityFrame(from: &context.reader)
        let index = Int(Priority.activation.rawValue)
        let before = transport.inboxes[index].byteCount
        let verdict = transport.inboxes[index].accept(frame)
        context.reassemblyByteCount += transport.inboxes[index].byteCount - before
        (arrival.endsActivation, transport.wantsTimestamp) = (true, true)
        switch verdict {
        case .known, .refused: return
        case .forbidden: throw .invalid
        case .kept: break
        case .whole(let bytes): deliver(bytes, context: &context)
        }
        context.counters.packetsRecovered += 1
    }

    private func deliver(_ message: [UInt8], context: inout SessionContext) {
        context.counters.messagesReceived += 1
        context.events.append(.message(from: id, bytes: message))
    }

    private mutating func accept(
        _ fragment: IncomingFragment, context: inout SessionContext
    ) -> FragmentVerdict {
        let index = Int(fragment.priority.rawValue)
        let before = transport.inboxes[index].byteCount
        let ownRoom =
            transport.partialCount >= Limits.reassemblyCount
            ? 0 : Limits.reassemblyByteCount - transport.partialByteCount
        let room = context.settings.bufferByteLimit - context.reassemblyByteCount
        let verdict = transport.inboxes[index].accept(
            fragment, from: context.reader.bytes, room: min(ownRoom, room))
        let total = fragment.totalByteCount
        if case .refused = verdict, total > room, total <= ownRoom {
            context.refusedByteCount = total
        }
        context.reassemblyByteCount += transport.inboxes[index].byteCount - before
        return verdict
    }

    private mutating func receiveRecord(context: inout SessionContext) throws(WireError) {
        let byteCount = try context.reader.readCount(limit: Limits.recordByteCount)
        let pushed = try NodeRecord(decoding: try context.reader.readBytes(byteCount))
        guard pushed.id == id else { throw .invalid }
        guard pushed.sequence > record?.sequence ?? 0 else { return }
        guard
            pushed.isAuthentic(
                suite: context.suite, puzzleBitCount: context.settings.puzzleBitCount)
        else { throw .invalid }
        record = pushed
        context.events.append(.recordChanged(pushed))
    }
}

/// Whether a received packet's frames let its session continue, close it, or violate the protocol.
enum FrameOutcome {
    case fine
    /// A received packet had a close frame: the peer ended the session for the given reason.
    case closed(CloseReason)
    /// A received packet had a malformed or forbidden frame, which ends the session with its
    /// sender.
    case violation
}

/// The result of decrypting a data packet.
enum Opening {
    case refused
    case opened
    /// A decrypted packet is the initiator's first under new keys, which completes the handshake.
    case confirmation
}
