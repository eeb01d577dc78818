public import Identity
public import Primitives
internal import Wire

/// The encrypted transport: handshakes, keys and reliable messages with all peers over one UDP port
/// (see Protocol.md).
///
/// It uses `Noise_IK_25519_ChaChaPoly_SHA256` with WireGuard's defenses (mac1, cookies, replay
/// window, timers), and carries independent messages with QUIC's loss recovery (RFC 9002).
///
/// Connecting.swift, Handshake.swift and Cookies.swift handle dialing and handshake packets. Each
/// peer's `Session` handles its data packets.
public struct SessionCore: ~Copyable, Core {
    private let place = InMemory()
    let keys: NodeKeys
    /// The key for mac1, WireGuard's cheap first check, on handshake initiations sent to this node.
    let macKey: [UInt8]
    var context: SessionContext
    var sessions: SessionTable
    var cookieGate: CookieGate
    var relayedChannels = RelayedChannels()
    /// Counts the handshake initiations that this node sends. Each carries the count, so that peers
    /// can detect replays.
    var initiationCounter: UInt64 = 0
    var inquiries: [Inquiry] = []
    /// Requests for a node's record that have timed out, oldest first. A busy node may yet reply.
    var expiredInquiries: [Inquiry] = []
    var lateReplies = LateReplies()
    var introductions = SecondCounter()
    /// Whether the node has shut down, after which its transport neither dials nor answers peers.
    var hasLeft = false
    /// Where the next scan for sessions with due timers starts. It rotates, so that a full queue of
    /// outgoing datagrams starves no session.
    private var nextDueSlot = 0

    /// Creates a node's encrypted transport, with no sessions yet. `entropy` is 32 secret random
    /// bytes, from the operating system on a real node or from a seed in the simulator.
    public init(
        keys: NodeKeys, record: NodeRecord, settings: SessionSettings, entropy: Bytes32,
        at now: Instant
    ) {
        precondition(record.id == keys.id)
        self.keys = keys
        context = SessionContext(keys: keys, record: record, settings: settings, entropy: entropy)
        cookieGate = CookieGate(
            limit: settings.handshakesBeforeCookies, entropy: &context.entropy)
        macKey = ProtocolConstants.macKey(
            swarm: settings.swarm.digest, responder: keys.agreementKey)
        sessions = SessionTable(ownID: keys.id)
    }

    public var counters: SessionCounters { context.counters }

    /// Removes and returns the transport's oldest pending event, such as a received message or a
    /// closed session. Drain the events after every call into the transport.
    public mutating func nextEvent() -> SessionEvent? { context.events.popFirst() }

    // MARK: peer queries

    public func isEstablished(_ peer: NodeID) -> Bool {
        sessions.slot(of: peer).map { sessions.entries[$0].phase == .established } ?? false
    }

    /// Whether a peer has a session or a pending handshake.
    public func isKnown(_ peer: NodeID) -> Bool { sessions.slot(of: peer) != nil }

    /// The smoothed round-trip time to a peer (RFC 9002); nil before the first sample.
    public func roundTrip(to peer: NodeID) -> Interval? {
        measuredRoundTrips(to: peer)?.smoothed
    }

    public func minimumRoundTrip(to peer: NodeID) -> Interval? {
        measuredRoundTrips(to: peer)?.minimum
    }

    private func measuredRoundTrips(to peer: NodeID) -> RoundTrips? {
        guard let slot = sessions.slot(of: peer),
            sessions.entries[slot].transport.roundTrips.isMeasured
        else { return nil }
        return sessions.entries[slot].transport.roundTrips
    }

    /// The measured round-trip time, rate and packet loss of the network path to a peer; nil
    /// without an established session.
    public func path(to peer: NodeID) -> PathStatus? {
        guard let slot = sessions.slot(of: peer), sessions.entries[slot].phase == .established
        else { return nil }
        let roundTrips = sessions.entries[slot].transport.roundTrips
        let model = sessions.entries[slot].transport.congestion.model
        var status = PathStatus(
            heardAt: sessions.entries[slot].heardAt, probeTimeout: roundTrips.probeTimeout,
            roundTrip: roundTrips.smoothed)
        status.bulkReceivedAt = sessions.entries[slot].transport.bulkReceivedAt
        status.bytesPerSecond = model.capacity.bytesPerSecond
        status.lossPerMillion = model.loss.perMillion
        return status
    }

    /// The rate of this node's uplink in bytes per second; nil until a wide-area session has sent
    /// enough to measure it.
    public var uplinkRate: Int? { context.uplink.capacity.bytesPerSecond }

    /// The packet loss of this node's uplink in parts per million, over all wide-area sessions; nil
    /// until enough packets were sent.
    public var uplinkLossPerMillion: Int? {
        context.uplink.loss.isSignificant ? context.uplink.loss.perMillion : nil
    }

    /// Discards the measured rate and packet loss of this node's uplink after its network changed.
    public mutating func forgetUplink() { context.uplink.forgetMeasurements() }

    /// When this node last received an authenticated packet from any peer.
    public private(set) var lastHeardAt = Instant.origin

    /// A peer's address. For a relayed peer, this is the address that its relay sees.
    public func address(of peer: NodeID) -> PeerAddress? {
        sessions.slot(of: peer).map { context.outerAddress(sessions.entries[$0].address) }
    }

    /// The peer and network against whose quotas a peer's resource use is counted. A relay can lie
    /// about a peer's address, so relayed peers count toward the relay's network.
    public func party(of peer: NodeID) -> Party {
        context.party(peer, at: sessions.slot(of: peer).map { sessions.entries[$0].address })
    }

    /// Whether traffic to a peer goes through a relay.
    public func isRelayed(_ peer: NodeID) -> Bool {
        sessions.slot(of: peer).map { sessions.entries[$0].address.isRelayed } ?? false
    }

    /// When the last authenticated packet arrived from a peer; nil if there is no session with it.
    public func heardAt(from peer: NodeID) -> Instant? {
        sessions.slot(of: peer).map { sessions.entries[$0].heardAt }
    }

    /// The longest time without traffic in either direction after which a direct packet from a peer
    /// still arrived. NAT mappings on the path last at least this long.
    public func longestSilence(before peer: NodeID) -> Interval {
        sessions.slot(of: peer).map { sessions.entries[$0].longestSilence } ?? .zero
    }

    public func record(of peer: NodeID) -> NodeRecord? {
        sessions.slot(of: peer).flatMap { sessions.entries[$0].record }
    }

    /// Whether this node has ever reached a peer on a public address.
    public var hasMetStrangers: Bool { context.calls.hasMetStrangers }

    /// The peers with a session or a pending handshake.
    public var knownPeers: [NodeID] { sessions.peers }

    /// The peers with an established session, ordered by ID.
    public var establishedPeers: [NodeID] { sessions.peers.filter { isEstablished($0) } }

    // MARK: messages

    /// Replaces this node's record (its keys, addresses and flags) in the transport. Each connected
    /// peer receives it with the next packet sent to it.
    public mutating func update(record: NodeRecord) {
        precondition(record.id == keys.id)
        context.ownRecord = record
        for slot in sessions.slots where sessions.entries[slot].phase == .established {
            sessions.entries[slot].transport.wantsRecord = true
        }
    }

    /// Queues a message for reliable delivery to a peer, and sends as much as possible right away.
    /// During a handshake the message waits.
    ///
    /// - Parameter isUrgent: Whether to protect an activation message with parity packets on a
    ///   lossy path.
    public mutating func send(
        _ bytes: [UInt8], to peer: NodeID, priority: Priority, isUrgent: Bool = false,
        at now: Instant, into outbox: inout Outbox
    ) -> SendVerdict {
        guard !bytes.isEmpty, bytes.count <= Limits.messageByteCount else { return .tooLong }
        guard let slot = sessions.slot(of: peer) else { return .noSession }
        var uncompressedByteCount = 0
        var wireBytes = bytes
        if priority != .activation, let smaller = compress(bytes) {
            wireBytes = smaller
            uncompressedByteCount = bytes.count
        }
        guard makeRoom(toSend: wireBytes.count, in: slot, at: now, into: &outbox),
            sessions.entries[slot].queue(
                wireBytes, uncompressedByteCount: uncompressedByteCount, priority: priority,
                isUrgent: isUrgent && priority == .activation)
        else { return .full }
        sessions.entries[slot].isWanted = true
        context.counters.messagesSent += 1
        if uncompressedByteCount > 0 { context.counters.messagesCompressed += 1 }
        // A peer keeps its NAT mappings to its home relays alive itself, as rarely as possible.
        if now.since(sessions.entries[slot].heardAt) > SessionSettings.mappingLifetime,
            sessions.entries[slot].record?.reach?.anchors.contains(where: { $0.isOf(keys.id) })
                != true
        {
            reportStall(slot)
        }
        service(slot, at: now, into: &outbox)
        return .accepted
    }

    /// Sends a NAT timeout probe: one packet that is neither retransmitted nor counted as lost.
    public mutating func knock(at peer: NodeID, now: Instant, into outbox: inout Outbox) {
        guard let slot = sessions.slot(of: peer), let address = directAddress(of: peer),
            sessions.entries[slot].isAddressProven
        else { return }
        sessions.entries[slot].sendPathFrame(
            FrameKind.pathChallenge, 0, to: address, at: now, context: &context, into: &outbox)
    }

    /// Whether a message fits in the send buffer shared by all sessions. If necessary, evicts the
    /// session of a peer that has more data queued.
    private mutating func makeRoom(
        toSend byteCount: Int, in slot: Int, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        let limit = context.settings.bufferByteLimit
        guard
            sessions.entries[slot].transport.queuedByteCount + byteCount > limit
                / Limits.sessionCount,
            sessions.slots.reduce(
                byteCount, { $0 + sessions.entries[$1].transport.queuedByteCount }) > limit
        else { return true }
        let party = party(of: sessions.entries[slot].id)
        guard
            let victim = greedier(than: party, wanting: byteCount, { $0.transport.queuedByteCount })
        else { return false }
        end(victim, .evicted, notifiesPeer: true, at: now, into: &outbox)
        return true
    }

    /// Compresses an outgoing message, or returns nil if that does not help. Tests the first 4 KiB
    /// of a long message first: model weights never compress, and trying is costly.
    private func compress(_ bytes: [UInt8]) -> [UInt8]? {
        if bytes.count > 8_192, Compression.compress(Array(bytes[0..<4_096])) == nil {
            return nil
        }
        return Compression.compress(bytes)
    }

    // MARK: closing

    /// Closes the session or handshake with a peer at this node's request, so no event is emitted.
    public mutating func close(
        _ peer: NodeID, reason: CloseReason, at now: Instant, into outbox: inout Outbox
    ) {
        guard let slot = sessions.slot(of: peer) else { return }
        sessions.entries[slot].sendClose(reason, at: now, context: &context, into: &outbox)
        vacate(slot)
    }

    /// Closes all peer sessions at shutdown, notifying as many peers as the queue of outgoing
    /// datagrams allows. No new sessions are accepted afterward.
    public mutating func closeAll(at now: Instant, into outbox: inout Outbox) {
        hasLeft = true
        for peer in sessions.peers { close(peer, reason: .left, at: now, into: &outbox) }
        (inquiries, expiredInquiries) = ([], [])
    }

    /// Ends the session with a peer, and emits a `closed` event if its handshake had completed.
    mutating func end(
        _ slot: Int, _ reason: CloseReason, notifiesPeer: Bool, at now: Instant,
        into outbox: inout Outbox
    ) {
        if notifiesPeer {
            sessions.entries[slot].sendClose(reason, at: now, context: &context, into: &outbox)
        }
        if sessions.entries[slot].phase == .established {
            context.counters.sessionsClosed += 1
            context.events.append(.closed(sessions.entries[slot].id, reason))
            if reason.isRoutine, sessions.entries[slot].transport.queuedByteCount > 0 {
                context.events.append(.undelivered(sessions.entries[slot].id))
            }
        }
        vacate(slot)
    }

    // MARK: slots

    /// Allocates a slot in the session table for a new peer. Returns nil if the table is full and
    /// no session can be evicted.
    mutating func allocate(
        _ peer: NodeID, address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) -> Int? {
        if sessions.peers.count >= context.settings.sessionCount {
            let party = context.party(peer, at: address)
            // A network with many sessions loses one first, even if the new peer is in that
            // network.
            let claims = claims { _ in 1 }
            let isCrowded = claims.count { $0.party.network == party.network } > 1
            let greedy = party.greedier(among: claims, wanting: 1)
            let network = (greedy ?? (isCrowded ? party : nil))?.network
            let idle = sessions.leastRecentlyUsed { [context] session in
                network == nil || context.party(session.id, at: session.address).network == network
            }
            guard let victim = idle ?? greedy.flatMap({ sessions.slot(of: $0.peer) }) else {
                context.counters.droppedTableFull += 1
                return nil
            }
            end(victim, .evicted, notifiesPeer: true, at: now, into: &outbox)
        }
        return sessions.insert(Session(id: peer, address: address, at: now))
    }

    private func claims(_ amount: (Session) -> Int) -> [(party: Party, amount: Int)] {
        sessions.entries.compactMap { session in
            session.phase == .established && amount(session) > 0
                ? (context.party(session.id, at: session.address), amount(session)) : nil
        }
    }

    /// Picks a session to evict because its peer or network uses more of a shared resource, such as
    /// buffer memory, than the requesting `party` would. Returns its slot in the session table.
    private func greedier(than party: Party, wanting: Int, _ amount: (Session) -> Int) -> Int? {
        party.greedier(among: claims(amount), wanting: wanting).flatMap {
            sessions.slot(of: $0.peer)
        }
    }

    mutating func vacate(_ slot: Int) {
        context.reassemblyByteCount -= sessions.entries[slot].transport.partialByteCount
        if sessions.entries[slot].phase == .established {
            context.noteCall(
                sessions.entries[slot].address, at: sessions.entries[slot].lastActivity)
        }
        sessions.remove(slot)
    }

    /// Tells the node that a connected peer has stopped responding (a `stalled` event), at most
    /// once per period of silence.
    private mutating func reportStall(_ slot: Int) {
        guard sessions.entries[slot].phase == .established,
            sessions.entries[slot].stallReportedAt <= sessions.entries[slot].heardAt
        else { return }
        sessions.entries[slot].stallReportedAt =
            sessions.entries[slot].heardAt + Interval(nanoseconds: 1)
        context.events.append(.stalled(sessions.entries[slot].id))
    }

    // MARK: datagrams

    public mutating func receive(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        context.counters.packetsReceived += 1
        context.counters.bytesReceived += UInt64(bytes.count)
        guard bytes.count >= 4, bytes.count <= Limits.datagramByteCount,
            let kind = PacketKind(rawValue: bytes[0]), bytes[1] == ProtocolConstants.version
        else {
            context.counters.droppedUnknownKind += 1
            return
        }
        guard !hasLeft else { return }
        take(kind, bytes, from: address, at: now, into: &outbox)
    }

    mutating func take(
        _ kind: PacketKind, _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant,
        into outbox: inout Outbox
    ) {
        switch kind {
        case .relayed: receiveRelayed(bytes, from: address, at: now, into: &outbox)
        case .data: receiveData(bytes, from: address, at: now, into: &outbox)
        case .initiation: receiveInitiation(bytes, from: address, at: now, into: &outbox)
        case .response: receiveResponse(bytes, from: address, at: now, into: &outbox)
        case .cookie: receiveCookie(bytes, from: address, at: now, into: &outbox)
        case .inquiry: receiveInquiry(bytes, from: address, at: now, into: &outbox)
        case .introduction: receiveIntroduction(bytes, from: address, at: now)
        }
    }

    private mutating func receiveData(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        guard bytes.count > ProtocolConstants.dataHeaderByteCount + ProtocolConstants.macByteCount
        else {
            context.counters.droppedWrongSize += 1
            return
        }
        let index = readUInt32(bytes, at: 4)
        guard let slot = sessions.slot(of: index) else {
            context.counters.droppedUnknownIndex += 1
            return
        }
        let counter = readUInt64(bytes, at: 8)
        switch sessions.entries[slot].open(
            bytes, index: index, counter: counter, at: now, context: &context)
        {
        case .refused: return
        case .confirmation: confirm(slot, at: now)
        case .opened: break
        }
        lastHeardAt = now
        sessions.entries[slot].noteSilence(endedBy: address, at: now)
        var (outcome, isNewest) = sessions.entries[slot].take(
            index: index, counter: counter, byteCount: bytes.count, from: address, at: now,
            context: &context)
        while makeRoom(for: slot, at: now, into: &outbox) {
            // Frames that were accepted on the first pass are now ignored as duplicates.
            context.reader.rewind()
            outcome = sessions.entries[slot].receiveFrames(
                counter: counter, from: address, at: now, context: &context)
        }
        switch outcome {
        case .closed(let reason):
            return end(slot, reason, notifiesPeer: false, at: now, into: &outbox)
        case .violation:
            return end(slot, .protocolViolation, notifiesPeer: true, at: now, into: &outbox)
        case .fine: break
        }
        // The two ends of a session need not use the same relay.
        let own = sessions.entries[slot].address
        if address == own || (address.isRelayed && own.isRelayed) {
            sessions.entries[slot].heardAt = now
        }
        sessions.entries[slot].notePath(
            from: address, isNewest: isNewest, at: now, context: &context, into: &outbox)
        service(slot, at: now, into: &outbox)
    }

    /// If an incoming message did not fit in the reassembly memory that all sessions share, evicts
    /// the session with the most incomplete data, provided that the receiving session would still
    /// have less. Otherwise a few peers that never finish their messages could block everyone else.
    private mutating func makeRoom(
        for slot: Int, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        guard context.refusedByteCount > 0 else { return false }
        let wanted = exchange(&context.refusedByteCount, with: 0)
        let party = party(of: sessions.entries[slot].id)
        guard let victim = greedier(than: party, wanting: wanted, { $0.transport.partialByteCount })
        else { return false }
        end(victim, .evicted, notifiesPeer: true, at: now, into: &outbox)
        return true
    }

    // MARK: timers

    /// Lets a peer session send the packets that it can, starts a rekey if one is due, and updates
    /// its next timer.
    mutating func service(_ slot: Int, at now: Instant, into outbox: inout Outbox) {
        let service = sessions.entries[slot].service(at: now, context: &context, into: &outbox)
        guard service.wantsRenewal else { return sessions.setDeadline(slot, service.deadline) }
        beginHandshake(slot, with: [sessions.entries[slot].address], at: now, into: &outbox)
        if service.isBlocked { sessions.setDeadline(slot, now) }
    }

    public var nextDeadline: Instant {
        inquiries.reduce(sessions.earliestDeadline) { min($0, $1.retryAt) }
    }

    public mutating func fire(at now: Instant, into outbox: inout Outbox) {
        fire(at: now, into: &outbox) { _ in false }
    }

    /// Runs the transport's due timers: handshake retries, acks, retransmissions and timeouts.
    ///
    /// - Parameter isNeeded: Whether a request depends on the session with a silent peer. Such a
    ///   session and its queues survive an outage.
    public mutating func fire(
        at now: Instant, into outbox: inout Outbox, isNeeded: (NodeID) -> Bool
    ) {
        fireInquiries(at: now, into: &outbox)
        guard sessions.earliestDeadline <= now else { return }
        let slotCount = sessions.slots.count
        for step in 0..<slotCount {
            let slot = (nextDueSlot + step) % slotCount
            guard sessions.deadline(slot) <= now else { continue }
            guard !outbox.isFull else {
                nextDueSlot = slot
                break
            }
            keepThroughOutage(slot, at: now, into: &outbox, if: isNeeded)
            fire(slot, at: now, into: &outbox)
        }
        sessions.updateEarliestDeadline()
    }

    private mutating func keepThroughOutage(
        _ slot: Int, at now: Instant, into outbox: inout Outbox, if isNeeded: (NodeID) -> Bool
    ) {
        let progressAt = sessions.entries[slot].transport.progressAt
        guard sessions.entries[slot].transport.lostPeerAt(context.settings.lossTimeout) <= now,
            now.since(progressAt) < SessionSettings.outageTimeout,
            isNeeded(sessions.entries[slot].id)
        else { return }
        // Check again every second: the request may end, or continue without this peer.
        sessions.entries[slot].transport.keptUntil = now + .seconds(1)
        // A peer that has dropped the session ignores its packets, but answers a rekey.
        if sessions.entries[slot].handshake == nil {
            beginHandshake(slot, with: [sessions.entries[slot].address], at: now, into: &outbox)
        }
    }

    /// Notes that this node has slept, so that it does not take that time for a round trip.
    public mutating func woke(at now: Instant) {
        for slot in sessions.slots { sessions.entries[slot].transport.wokeAt = now }
    }

    private mutating func fire(_ slot: Int, at now: Instant, into outbox: inout Outbox) {
        if let next = sessions.entries[slot].next, next.expires <= now {
            sessions.release(next.keys.localIndex)
            sessions.entries[slot].next = nil
            if sessions.entries[slot].phase == .answering {
                if sessions.entries[slot].isWanted {
                    context.events.append(.unreachable(sessions.entries[slot].id))
                }
                return vacate(slot)
            }
        }
        if let handshake = sessions.entries[slot].handshake, handshake.retryAt <= now {
            guard retryHandshake(slot, at: now, into: &outbox) else { return }
        }
        guard sessions.entries[slot].phase == .established else {
            return sessions.setDeadline(slot, sessions.entries[slot].nextDeadline(context.settings))
        }
        if sessions.entries[slot].transport.lostPeerAt(context.settings.lossTimeout) <= now {
            return end(slot, .timeout, notifiesPeer: false, at: now, into: &outbox)
        }
        if sessions.entries[slot].transport.isQuiet,
            sessions.entries[slot].lastActivity + context.settings.idleTimeout <= now
        {
            return end(slot, .idle, notifiesPeer: true, at: now, into: &outbox)
        }
        if sessions.entries[slot].oldKeysEnd <= now,
            let old = sessions.entries[slot].previous.take()
        {
            sessions.release(old.localIndex)
        }
        if sessions.entries[slot].transport.lossAt <= now {
            let lossCount = sessions.entries[slot].transport.lossCount
            sessions.entries[slot].transport.detectLosses(uplink: &context.uplink, at: now)
            context.counters.packetsLost += sessions.entries[slot].transport.lossCount - lossCount
        } else if sessions.entries[slot].transport.probeAt <= now {
            sessions.entries[slot].transport.probe(at: now)
            context.counters.probes += 1
            let progressAt = sessions.entries[slot].transport.progressAt
            if sessions.entries[slot].transport.probeCount >= 2,
                now.since(progressAt) >= SessionSettings.stallTime
            {
                reportStall(slot)
            }
        }
        sessions.entries[slot].trySearch(at: now, context: &context, into: &outbox)
        sessions.entries[slot].tryPath(at: now, context: &context, into: &outbox)
        guard sessions.entries[slot].isAddressProven || sessions.entries[slot].path != nil else {
            return end(slot, .timeout, notifiesPeer: false, at: now, into: &outbox)
        }
        service(slot, at: now, into: &outbox)
    }
}

/// The state shared by all peer sessions of a node: reusable buffers, counters, events and entropy.
struct SessionContext {
    let settings: SessionSettings
    let suite: CryptoSuite
    let ownID: NodeID
    var ownRecord: NodeRecord
    var writer = PacketWriter()
    var reader = FrameReader()
    var counters = SessionCounters()
    var events: GrowingRing<SessionEvent>
    var entropy: EntropyStream
    var paths = RelayedPaths()
    var calls = DialGuard()
    var uplink = Uplink()
    var admission: FleetAdmission?
    var calledHosts = DialedHosts()
    /// The bytes held for incoming messages that are still being reassembled, across all sessions.
    var reassemblyByteCount = 0
    /// The size of a message in the packet being processed that fit its sender's reassembly memory
    /// limit, but not the limit shared by all sessions; otherwise 0.
    var refusedByteCount = 0

    init(keys: NodeKeys, record: NodeRecord, settings: SessionSettings, entropy: Bytes32) {
        self.settings = settings
        suite = keys.suite
        ownID = keys.id
        admission = settings.door
        ownRecord = record
        events = GrowingRing(vacant: .unreachable(keys.id))
        self.entropy = EntropyStream(seed: entropy)
    }

    mutating func send(_ bytes: [UInt8], to address: PeerAddress, into outbox: inout Outbox) -> Bool
    {
        guard !outbox.isFull else {
            counters.droppedOutboxFull += 1
            return false
        }
        guard hand(bytes.span, to: address, into: &outbox) else { return false }
        counters.packetsSent += 1
        counters.bytesSent += UInt64(bytes.count)
        return true
    }

    /// Queues a datagram for sending, with a relay header if the address stands for a relay
    /// circuit. Returns false if that circuit no longer exists.
    @discardableResult
    func hand(_ bytes: Span<UInt8>, to address: PeerAddress, into outbox: inout Outbox) -> Bool {
        guard address.isRelayed else {
            outbox.append(bytes, to: address)
            return true
        }
        guard let (path, relayAddress) = paths.path(at: address) else { return false }
        outbox.append(relayedPacket(bytes, on: path.channel), to: relayAddress)
        return true
    }

    /// Records that this node sent to a host, so that its NAT will now let in that host's packets.
    mutating func noteCall(_ address: PeerAddress, at now: Instant) {
        guard !address.isRelayed, !address.isLoopback else { return }
        calledHosts.insert(address, at: now)
    }

    func party(_ peer: NodeID, at address: PeerAddress?) -> Party {
        Party(peer, at: address.map { paths.path(at: $0)?.relayAddress ?? $0 })
    }

    func mayCall(_ address: PeerAddress, at now: Instant) -> Bool {
        calls.allows(address, from: ownRecord.addresses, at: now)
    }

    func outerAddress(_ address: PeerAddress) -> PeerAddress {
        paths.path(at: address)?.path.outerAddress ?? address
    }
}
