internal import Identity
internal import Primitives

/// The path challenges of one check or search. Each attempt has its own token, so a response
/// measures the round trip even after retransmissions.
struct PathChallenges {
    private let firstToken: UInt64
    /// Indexed by attempt. The check or search limits their number.
    private var sendTimes: [Instant] = []

    init(entropy: inout EntropyStream) { firstToken = entropy.nextUInt64() }

    var count: Int { sendTimes.count }

    mutating func nextToken(at now: Instant) -> UInt64 {
        sendTimes.append(now)
        return firstToken &+ UInt64(sendTimes.count - 1)
    }

    /// The time since the challenge with this token was sent; nil if there was none.
    func roundTrip(of token: UInt64, at now: Instant) -> Interval? {
        let index = token &- firstToken
        return index < sendTimes.count ? now.since(sendTimes[Int(index)]) : nil
    }
}

/// Path validation: checks that a peer can receive at the address that its packets came from (RFC
/// 9000 section 8.2).
struct PathCheck {
    /// The limit for validating the source of a handshake response. A response has at least 81
    /// bytes, so five 41-byte challenges stay within the 3x amplification limit.
    static let tryLimitAfterResponse = 5

    var address: PeerAddress
    var challenges: PathChallenges
    var tryCount = 0
    /// Three challenges and a response would exceed three times the shortest packet with a
    /// challenge, so the third waits for another packet from that address (RFC 9000 section 8.1).
    var tryLimit = 2
    /// When the next attempt is sent, or the check fails.
    var dueAt: Instant
}

/// Hole punching: a search for a direct path to a relayed peer, or for any path to one that moved.
///
/// Both sides probe all known addresses of the other at the same time, and each side's probes open
/// its NAT for the other.
struct PathSearch {
    static let tryLimit = 4
    /// A new search inherits the relays of a running one that has made fewer attempts than this.
    static let mergeLimit = 4
    static let tryInterval = Interval.milliseconds(200)
    /// The pause between search rounds of a relayed session. It doubles after each round.
    static let rest = Interval.seconds(20)
    static let restMaximum = Interval.minutes(10)

    /// A session that has sent fewer packets since the last round is not worth searching again.
    static let busyPacketCount: UInt64 = 200

    let addresses: [PeerAddress]
    /// The session's packet number at the last attempt.
    var packetNumber: UInt64 = 0
    var challenges: PathChallenges
    var tryCount = 0
    var roundCount = 0
    var dueAt: Instant
}

extension Session {
    /// Starts probing for the peer at all of these addresses at once.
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

    /// Sends the next challenges of a search, or ends its round.
    mutating func trySearch(
        at now: Instant, context: inout SessionContext, into outbox: inout Outbox
    ) {
        guard var next = search, next.dueAt <= now else { return }
        guard next.tryCount < PathSearch.tryLimit else {
            // Only a relayed session keeps searching, and only while it is in use.
            guard address.isRelayed, next.roundCount < 16 else { return search = nil }
            let rest = PathSearch.rest * (1 << min(next.roundCount, 8))
            next.dueAt = now + min(rest, PathSearch.restMaximum)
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

    /// Updates `longestSilence` when a packet arrives. Packets relayed for other nodes count as
    /// activity, because they use the same path.
    mutating func noteSilence(endedBy source: PeerAddress, at now: Instant) {
        guard source == address, !source.isRelayed else { return }
        longestSilence = max(longestSilence, now.since(max(heardAt, sealedAt, lastActivity)))
    }

    /// Whether the peer has stopped acknowledging packets at its current address.
    private var isStalled: Bool { transport.probeCount >= 2 }

    /// Whether the session would benefit from another path to the peer.
    func needsPath(at now: Instant) -> Bool {
        isStalled || address.isRelayed
            || now.since(heardAt) > SessionSettings.mappingLifetime
            || (stallToldAt > heardAt && !transport.isQuiet)
    }

    /// Whether an address that has just answered is better than the current one. A private address
    /// is preferred, and a relay is the last resort.
    private func isBetter(_ source: PeerAddress, _ paths: RelayedPaths) -> Bool {
        guard !isStalled, stallToldAt <= heardAt else { return true }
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

    /// Validates the source of a handshake response. If `isElsewhere`, the peer has a different
    /// proven address, which is used until this one is validated.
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

    /// Sends the next challenge, or gives up on the address.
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

    /// Migrates the session to an address at which the peer has answered.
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

    /// Sends a packet with a single path frame, bypassing loss recovery and congestion control.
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
