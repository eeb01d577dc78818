internal import Identity
internal import Primitives

/// The path challenges of one check or search. Each try has its own token, so a response measures
/// the round trip even after retransmissions.
struct PathChallenges {
    private let firstToken: UInt64
    /// By try; the check or search limits their number.
    private var sendTimes: [Instant] = []

    init(entropy: inout EntropyStream) { firstToken = entropy.nextUInt64() }

    var count: Int { sendTimes.count }

    mutating func nextToken(at now: Instant) -> UInt64 {
        sendTimes.append(now)
        return firstToken &+ UInt64(sendTimes.count - 1)
    }

    /// Nil if no challenge had this token.
    func roundTrip(of token: UInt64, at now: Instant) -> Interval? {
        let index = token &- firstToken
        return index < sendTimes.count ? now.since(sendTimes[Int(index)]) : nil
    }
}

/// The check whether a peer receives at an address that its packets came from (RFC 9000 section
/// 8.2).
struct PathCheck {
    /// For the source of a handshake's response, which is 81 bytes long at least: five challenges
    /// of 41 bytes are less than three times as much.
    static let tryLimitAfterResponse = 5

    var address: PeerAddress
    var challenges: PathChallenges
    var tryCount = 0
    /// Three challenges and a response are more than three times the shortest packet with a
    /// challenge: the third waits for another packet from there (RFC 9000 section 8.1).
    var tryLimit = 2
    /// When the next try or the verdict is due.
    var dueAt: Instant
}

/// A search for an address at which a peer can be reached without a relay, or at all after it
/// moved.
/// Both ends try all addresses that they know of each other at the same time: what one sends opens
/// its router for the other.
struct PathSearch {
    static let tryLimit = 4
    /// A new search keeps the relays of a running one that has made fewer tries than this.
    static let mergeLimit = 4
    static let tryInterval = Interval.milliseconds(200)
    /// How long a relayed session waits for its next search, doubled each time.
    static let rest = Interval.seconds(20)
    static let restMaximum = Interval.minutes(10)

    /// A session that has sent fewer packets since the last round is not worth another.
    static let busyPacketCount: UInt64 = 200

    let addresses: [PeerAddress]
    /// The session's packet counter at the last try.
    var packetNumber: UInt64 = 0
    var challenges: PathChallenges
    var tryCount = 0
    var roundCount = 0
    var dueAt: Instant
}

extension Session {
    /// Looks for the peer at all these addresses at once.
    mutating func beginSearch(
        _ addresses: [PeerAddress], at now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        var (addresses, challenges) = (addresses, PathChallenges(entropy: &context.entropy))
        // Several relays open their channels at about the same time, and any of them may be the
        // one that works.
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
            // Only a session that needs a relay goes on searching, as long as it is in use.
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

    /// A packet has come. Relayed ones of third nodes count as activity, and use the same way.
    mutating func noteSilence(endedBy source: PeerAddress, at now: Instant) {
        guard source == address, !source.isRelayed else { return }
        longestSilence = max(longestSilence, now.since(max(heardAt, sealedAt, lastActivity)))
    }

    /// Whether the peer has answered nothing for a while at the address that it had.
    private var isStalled: Bool { transport.probeCount >= 2 }

    /// Whether another way to the peer would be welcome.
    func needsPath(at now: Instant) -> Bool {
        isStalled || address.isRelayed
            || now.since(heardAt) > SessionSettings.mappingLifetime
            || (stallToldAt > heardAt && !transport.isQuiet)
    }

    /// Whether an address that has just answered serves the session better than its own. A relay is
    /// the last resort, and the way within one home the first.
    private func isBetter(_ source: PeerAddress, _ paths: RelayedPaths) -> Bool {
        guard !isStalled, stallToldAt <= heardAt else { return true }
        if source.isRelayed { return paths.isBrief(address) && !paths.isBrief(source) }
        return address.isRelayed || (source.isPrivate && !address.isPrivate)
    }

    /// Starts a check where an authentic packet came from another address: nothing else goes there
    /// before the peer has answered.
    mutating func notePath(
        from source: PeerAddress, isNewest: Bool, at now: Instant, context: inout SessionContext,
        into outbox: inout Outbox
    ) {
        if let check = path, check.address == source { path?.tryLimit = max(check.tryLimit, 3) }
        guard source != address, isNewest, path == nil, now >= pathBlockedUntil else { return }
        // A way that works is not left for a relay, on which a peer's search may have come.
        guard !source.isRelayed || isBetter(source, context.paths) else {
            // The peer may be searching because it does not hear this end. Acknowledgements alone
            // would never reveal that, so test the path in use.
            if pathReply?.address == source, transport.isQuiet { transport.wantsPing = true }
            return
        }
        path = PathCheck(
            address: source, challenges: PathChallenges(entropy: &context.entropy), dueAt: now)
        tryPath(at: now, context: &context, into: &outbox)
    }

    /// Checks the source of a handshake's response. `isElsewhere`: the peer's address is known, and
    /// is used until the peer answers at this one.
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

    /// Sends the next challenge, or gives the address up.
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

    /// The peer has answered at another address: all that follows goes there.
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

    /// A packet with one path frame, outside of loss recovery and of the window.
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
