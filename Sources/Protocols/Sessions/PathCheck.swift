internal import Identity
public import Primitives

/// The QUIC-style path challenges sent during one address validation or hole punching search. Each
/// attempt has its own token, so a response measures the round trip even after retransmissions.
struct PathChallenges {
    private let firstToken: UInt64
    /// When each path challenge was sent, indexed by attempt. The address validation or hole
    /// punching search that sends them limits their number.
    private var sendTimes: [Instant] = []

    init(entropy: inout EntropyStream) { firstToken = entropy.nextUInt64() }

    var count: Int { sendTimes.count }

    mutating func nextToken(at now: Instant) -> UInt64 {
        sendTimes.append(now)
        return firstToken &+ UInt64(sendTimes.count - 1)
    }

    /// The round-trip time of a path challenge: the time since the one with this token was sent, or
    /// nil if none was.
    func roundTrip(of token: UInt64, at now: Instant) -> Interval? {
        let index = token &- firstToken
        return index < sendTimes.count ? now.since(sendTimes[Int(index)]) : nil
    }
}

/// Path validation: checks that a peer can receive at the address that its packets came from (RFC
/// 9000 section 8.2).
struct PathCheck {
    /// The most path challenges sent to validate the source address of a handshake response. A
    /// response has at least 81 bytes, so five 41-byte challenges stay within the 3x amplification
    /// limit.
    static let tryLimitAfterResponse = 5

    var address: PeerAddress
    var challenges: PathChallenges
    var tryCount = 0
    /// The most path challenges that may be sent to a peer's unvalidated address. Three challenges
    /// and a response would exceed the 3x amplification limit for the shortest packet with a
    /// challenge, so the third waits for another packet from that address (RFC 9000 section 8.1).
    var tryLimit = 2
    /// When the next path challenge is sent to a peer's new address, or its validation fails.
    var dueAt: Instant
}

/// Hole punching: a search for a direct path to a relayed peer, or for any path to one that moved.
///
/// Both sides probe all known addresses of the other at the same time, and each side's probes open
/// its NAT for the other.
struct PathSearch {
    static let tryLimit = 4
    /// A new hole punching search inherits the relay addresses of a running one that has made fewer
    /// attempts than this.
    static let mergeLimit = 4
    static let tryInterval = Interval.milliseconds(200)
    /// The pause between rounds of hole punching for a relayed session. It doubles after each
    /// round.
    static let rest = Interval.seconds(20)
    static let restMaximum = Interval.minutes(10)

    /// Hole punching is retried for a relayed session only if it has sent at least this many
    /// packets since the last round.
    static let busyPacketCount: UInt64 = 200

    let addresses: [PeerAddress]
    /// A session's packet number at its last hole punching attempt, to tell if it has been busy
    /// since.
    var packetNumber: UInt64 = 0
    var challenges: PathChallenges
    var tryCount = 0
    var roundCount = 0
    var dueAt: Instant
}

extension Session {
    /// Starts hole punching: sends path challenges to all the given addresses of a peer at once.
    mutating func beginSearch(
        _ addresses: [PeerAddress], at now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        var (addresses, challenges) = (addresses, PathChallenges(entropy: &context.entropy))
        // Several relays open their circuits at about the same time, and any of them may be the one
        // that works.
        if let running = search, running.roundCount == 0,
            running.challenges.count < PathSearch.mergeLimit
        {
            addresses += running.addresses.filter { $0.isRelayed && !addresses.contains($0) }
            challenges = running.challenges
        }
        search = PathSearch(addresses: addresses, challenges: challenges, dueAt: now)
        trySearch(at: now, context: &context, into: &outbox)
    }

    /// Sends the next path challenges of a hole punching search, or ends its round of attempts.
    mutating func trySearch(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard var next = search, next.dueAt <= now else { return }
        guard next.tryCount < PathSearch.tryLimit else {
            // Only a relayed session keeps searching, and only while it is in use.
            guard address.isRelayed, next.roundCount < 16 else { return search = nil }
            next.dueAt =
                now + PathSearch.rest.doubled(next.roundCount, upTo: PathSearch.restMaximum)
            (next.tryCount, next.roundCount) = (0, next.roundCount + 1)
            return search = next
        }
        let isQuiet = transport.sent.next < next.packetNumber + PathSearch.busyPacketCount
        if next.roundCount > 0, next.tryCount == 0, isQuiet {
            next.dueAt = now + PathSearch.rest
            return search = next
        }
        next.packetNumber = transport.sent.next
        let token = next.challenges.nextToken(at: now)
        for target in next.addresses where target != address && context.mayCall(target, at: now) {
            context.noteCall(target, at: now)
            sendPathFrame(
                FrameKind.pathChallenge, token, to: target, at: now, context: &context,
                into: &outbox)
        }
        next.tryCount += 1
        next.dueAt = now + PathSearch.tryInterval
        search = next
    }

    /// When a packet arrives from a peer, updates the longest idle period that the direct path has
    /// survived. Packets relayed for other nodes count as activity, because they use the same path.
    mutating func noteSilence(endedBy source: PeerAddress, at now: Instant) {
        guard source == address, !source.isRelayed else { return }
        longestSilence = max(longestSilence, now.since(max(heardAt, sealedAt, lastActivity)))
    }

    /// Whether the peer has stopped acknowledging packets at its current address.
    private var isStalled: Bool { transport.probeCount >= 2 }

    /// Whether to look for another network path to a peer, because the current one is relayed, has
    /// stalled, or has been idle long enough for NAT mappings to expire.
    func needsPath(at now: Instant) -> Bool {
        isStalled || address.isRelayed
            || now.since(heardAt) > SessionSettings.mappingLifetime
            || (stallReportedAt > heardAt && !transport.isQuiet)
    }

    /// Whether a peer address that has just answered a path challenge is better than the session's
    /// current one. A private address is preferred, and a relay is the last resort.
    private func isBetter(_ source: PeerAddress, _ paths: RelayedPaths) -> Bool {
        guard !isStalled, stallReportedAt <= heardAt else { return true }
        if source.isRelayed { return paths.isBrief(address) && !paths.isBrief(source) }
        return address.isRelayed || (source.isPrivate && !address.isPrivate)
    }

    /// Starts path validation when an authentic packet arrives from a new address. No other traffic
    /// goes there until the peer has answered.
    mutating func notePath(
        from source: PeerAddress, isNewest: Bool, at now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        if let check = path, check.address == source { path?.tryLimit = max(check.tryLimit, 3) }
        guard source != address, isNewest, path == nil, now >= pathBlockedUntil else { return }
        // The peer's search may arrive through a relay. That is no reason to leave a working path.
        guard !source.isRelayed || isBetter(source, context.paths) else {
            // The peer may be searching because it cannot hear this node. Acknowledgements alone
            // would never reveal that, so test the current path.
            if pathReply?.address == source, transport.isQuiet { transport.wantsPing = true }
            return
        }
        path = PathCheck(
            address: source, challenges: PathChallenges(entropy: &context.entropy), dueAt: now)
        tryPath(at: now, context: &context, into: &outbox)
    }

    /// Starts path validation of the address that a handshake response came from. If `isElsewhere`,
    /// the peer has a different proven address, which is used until this one is validated.
    mutating func checkResponder(
        at source: PeerAddress, isElsewhere: Bool, now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        isAddressProven = isElsewhere
        path = PathCheck(
            address: source, challenges: PathChallenges(entropy: &context.entropy),
            tryLimit: PathCheck.tryLimitAfterResponse, dueAt: now)
        tryPath(at: now, context: &context, into: &outbox)
    }

    /// Sends the next path challenge to validate a peer's new address, or gives up on the address.
    mutating func tryPath(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard var check = path, check.dueAt <= now else { return }
        guard check.tryCount < check.tryLimit else {
            path = nil
            pathBlockedUntil = now + .seconds(5)
            return
        }
        sendPathFrame(
            FrameKind.pathChallenge, check.challenges.nextToken(at: now), to: check.address,
            at: now, context: &context, into: &outbox)
        check.tryCount += 1
        check.dueAt = now + max(transport.roundTrips.probeTimeout * 2, .milliseconds(250))
        path = check
    }

    mutating func receivePathResponse(
        _ token: UInt64, from source: PeerAddress, at now: Instant, context: inout SessionContext
    ) {
        if let search, search.addresses.contains(source),
            let roundTrip = search.challenges.roundTrip(of: token, at: now)
        {
            guard source != address, isBetter(source, context.paths) else { return }
            if !source.isRelayed { self.search = nil }
            move(to: source, roundTrip: roundTrip, at: now, context: &context)
            return
        }
        guard let check = path, check.address == source,
            let roundTrip = check.challenges.roundTrip(of: token, at: now)
        else {
            context.counters.droppedUnasked += 1
            return
        }
        path = nil
        isAddressProven = true
        context.calls.answered(at: source, now: now)
        guard source != address else { return }
        move(to: source, roundTrip: roundTrip, at: now, context: &context)
    }

    /// Migrates a session to a new address at which the peer has answered a path challenge.
    private mutating func move(
        to source: PeerAddress, roundTrip: Interval, at now: Instant,
        context: inout SessionContext
    ) {
        let wasStalled = isStalled
        path = nil
        isAddressProven = true
        address = source
        heardAt = now
        // A new path has an unknown capacity and round trip (RFC 9000 section 9.4); packets in
        // flight still count.
        transport.congestion.restart()
        transport.roundTrips = RoundTrips()
        transport.roundTrips.add(roundTrip, ackDelay: .zero)
        transport.wantsAddress = true
        if wasStalled { transport.beginAnew(at: now) }
        if !source.isRelayed { context.paths.relayMoved(id, to: source) }
        context.counters.pathsChanged += 1
    }

    /// Sends a packet with a single path challenge or path response, bypassing loss recovery and
    /// congestion control.
    mutating func sendPathFrame(
        _ kind: UInt8, _ token: UInt64, to target: PeerAddress, at now: Instant,
        context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard let remoteIndex = current?.remoteIndex, !outbox.isFull else { return }
        beginPacket(remoteIndex, context: &context)
        context.writer.put(kind)
        context.writer.put(integer: token, byteCount: 8)
        var packet = SentPacket()
        packet.sentAt = now
        seal(packet, to: target, context: &context, into: &outbox)
    }
}

extension SessionCore {
    /// Moves a session to another address of its peer, if the peer answers a path challenge there.
    public mutating func migrate(_ peer: NodeID, to address: PeerAddress, at now: Instant) {
        guard let slot = sessions.slot(of: peer), sessions.entries[slot].phase == .established,
            sessions.entries[slot].path == nil, context.mayCall(address, at: now)
        else { return }
        context.noteCall(address, at: now)
        sessions.entries[slot].path = PathCheck(
            address: address, challenges: PathChallenges(entropy: &context.entropy), dueAt: now)
        sessions.setDeadline(slot, now)
    }
}
