internal import Identity
internal import Primitives

/// The Noise handshake between two nodes, from the first initiation to confirmed session keys:
/// first the initiator's side, then the responder's (see Protocol.md).
extension SessionCore {
    // MARK: initiator

    /// Starts a handshake with a peer, for a new session or a rekey, by sending the first
    /// initiation. `candidates` are the peer's possible addresses, most likely first.
    mutating func beginHandshake(
        _ slot: Int, with candidates: [PeerAddress], at now: Instant, into outbox: inout Outbox
    ) {
        let continued = sessions.entries[slot].current?.remoteIndex ?? 0
        sessions.entries[slot].candidates = candidates
        makeInitiation(slot, tryCount: 1, continuing: continued, at: now)
        sendInitiation(slot, at: now, into: &outbox)
        sessions.setDeadline(slot, sessions.entries[slot].nextDeadline(context.settings))
    }

    /// Builds a handshake initiation packet with fresh ephemeral keys. Retries never reuse an
    /// earlier initiation, except in reply to a cookie.
    private mutating func makeInitiation(
        _ slot: Int, tryCount: Int, continuing continuedIndex: UInt32, at now: Instant
    ) {
        guard let record = sessions.entries[slot].record else {
            preconditionFailure("a handshake needs the peer's record")
        }
        let old = sessions.entries[slot].handshake
        if let old { sessions.release(old.index) }
        let index = sessions.makeIndex(for: slot, entropy: &context.entropy)
        var noise = NoiseIK(
            initiating: record.agreementKey, staticSecret: keys.agreementSecret,
            staticKey: keys.agreementKey, ephemeralSecret: context.entropy.next32(),
            prologue: ProtocolConstants.prologue(
                swarm: context.settings.swarm.digest, responder: record.id),
            suite: keys.suite)
        initiationCounter += 1
        var payload = ByteWriter(reserving: ProtocolConstants.initiationPayloadByteCount)
        payload.write(initiationCounter)
        payload.write(continuedIndex)
        payload.write(context.ownRecord)
        payload.write(
            [UInt8](
                repeating: 0, count: ProtocolConstants.initiationPayloadByteCount - payload.count))
        let pass = ownPass(for: record)
        var writer = ByteWriter(packet: .initiation)
        writer.write(index)
        // If the record's key has small order, send zeros and let the attempts run out.
        writer.write(
            noise.writeInitiation(pass + payload.bytes)
                ?? [UInt8](repeating: 0, count: 96 + pass.count + payload.count))
        let macKey = ProtocolConstants.macKey(
            swarm: context.settings.swarm.digest, responder: record.agreementKey)
        writer.write(keyedHash16(key: macKey, writer.bytes))
        writer.write([UInt8](repeating: 0, count: ProtocolConstants.macByteCount))
        precondition(writer.count == ProtocolConstants.initiationByteCount + pass.count)
        // A retry invalidates the response to this attempt, and relayed round trips are long.
        let isRelayed = sessions.entries[slot].candidates.first?.isRelayed == true
        let wait = max(
            context.settings.handshakeWaits[tryCount - 1],
            isRelayed ? SessionSettings.relayedHandshakeWait : .zero,
            lateReplies.timeout(for: record.id, at: now))
        sessions.entries[slot].handshake = OutgoingHandshake(
            noise: noise, index: index, packet: writer.bytes, continuedIndex: continuedIndex,
            tryCount: tryCount, sentAt: now,
            retryAt: now + wait,
            cookie: old?.cookie, cookieExpires: old?.cookieExpires ?? .origin, wasResent: false)
        sealWithCookie(slot, at: now)
    }

    /// Sends a handshake initiation: the first attempt to the peer's most likely address, and later
    /// attempts to all its candidate addresses.
    mutating func sendInitiation(_ slot: Int, at now: Instant, into outbox: inout Outbox) {
        guard let handshake = sessions.entries[slot].handshake else { return }
        let session = sessions.entries[slot]
        let proven = session.phase == .established ? session.address : nil
        let candidates = session.candidates.filter { $0 == proven || context.mayCall($0, at: now) }
        let isFirstTry = handshake.tryCount == 1
        var called: [PeerAddress] = []
        for address in candidates.prefix(isFirstTry ? 1 : .max) {
            guard
                address == proven
                    || context.calls.takeCall(to: address, isFirstTry: isFirstTry, at: now)
            else {
                context.counters.droppedRateLimited += 1
                continue
            }
            guard context.send(handshake.packet, to: address, into: &outbox) else { continue }
            context.counters.handshakesStarted += 1
            context.noteCall(address, at: now)
            called.append(address)
        }
        sessions.entries[slot].handshake?.calledAddresses = called
    }

    /// Retries an unanswered handshake with a peer, or gives up after the last attempt. Returns
    /// false if the session was removed.
    mutating func retryHandshake(
        _ slot: Int, at now: Instant, into outbox: inout Outbox
    ) -> Bool {
        guard let handshake = sessions.entries[slot].handshake else { return true }
        lateReplies.abandon(handshake, with: sessions.entries[slot].id, at: now)
        if handshake.tryCount < context.settings.handshakeWaits.count {
            makeInitiation(
                slot, tryCount: handshake.tryCount + 1, continuing: handshake.continuedIndex,
                at: now)
            sendInitiation(slot, at: now, into: &outbox)
            if sessions.entries[slot].phase == .connecting, handshake.tryCount <= 2 {
                context.events.append(.unanswered(sessions.entries[slot].id))
            }
            return true
        }
        dropHandshake(slot)
        switch sessions.entries[slot].phase {
        case .established:
            if sessions.entries[slot].current?.isExpired(at: now, settings: context.settings)
                ?? true
            {
                end(slot, .timeout, notifiesPeer: false, at: now, into: &outbox)
                return false
            }
            sessions.entries[slot].renewalBlockedUntil = now + .seconds(5)
            return true
        case .connecting where sessions.entries[slot].next != nil:
            // We also answered the peer's own initiation, and it may still confirm that one.
            sessions.entries[slot].phase = .answering
            return true
        default:
            context.events.append(.unreachable(sessions.entries[slot].id))
            vacate(slot)
            return false
        }
    }

    mutating func dropHandshake(_ slot: Int) {
        if let handshake = sessions.entries[slot].handshake { sessions.release(handshake.index) }
        sessions.entries[slot].handshake = nil
    }

    /// Handles a handshake response. It proves that the initiation was received, but its source
    /// address may be spoofed. If the initiation went to a single address, that address is proven.
    /// Otherwise only path challenges are sent until one is answered.
    mutating func receiveResponse(
        _ bytes: Span<UInt8>, from source: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        let sizes = ProtocolConstants.responseByteCounts
        guard
            passByteCounts.contains(where: { [count = bytes.count] in sizes.contains(count - $0) })
        else {
            context.counters.droppedWrongSize += 1
            return
        }
        let index = readUInt32(bytes, at: 8)
        guard let slot = sessions.slot(of: index), let handshake = sessions.entries[slot].handshake,
            handshake.index == index
        else { return receiveLateReply(index: index, at: now) }
        // Work on a copy, so that a forged response cannot corrupt the handshake.
        var noise = handshake.noise
        guard let payload = noise.readResponse(array(bytes, 12..<bytes.count)) else {
            context.counters.droppedUnauthentic += 1
            return
        }
        let admitted = context.admission?.admits(payload: payload, of: sessions.entries[slot].id)
        guard context.admission == nil || admitted != nil,
            let answer = openAnswer(admitted?.rest ?? payload, slot: slot)
        else {
            context.counters.droppedWrongRecord += 1
            return
        }
        guard answer.verdict != .revoked else {
            // The attempts go on, and end like any that get no response.
            if admitted != nil { context.events.append(.revoked(by: answer.record.id)) }
            return
        }
        sessions.entries[slot].pass = admitted?.0
        let (initiatorKey, responderKey) = noise.split()
        let newKeys = SessionKeys(
            localIndex: index, remoteIndex: readUInt32(bytes, at: 4), sendKey: initiatorKey,
            receiveKey: responderKey, createdAt: now, isInitiator: true)
        let roundTrip = now.since(handshake.sentAt)
        let called = handshake.calledAddresses
        let proven = called.count == 1 ? called[0] : nil
        if let proven { context.calls.answered(at: proven, now: now) }
        // The index now identifies the keys instead of the handshake.
        sessions.entries[slot].handshake = nil
        let isNew = adopt(
            newKeys, continues: answer.verdict == .continued && handshake.continuedIndex != 0,
            record: answer.record, address: proven ?? source, roundTrip: roundTrip, slot: slot,
            at: now)
        if isNew, proven != source {
            sessions.entries[slot].checkResponder(
                at: source, isElsewhere: proven != nil, now: now, context: &context, into: &outbox)
        }
        context.events.append(.observed(answer.observed, by: sessions.entries[slot].id))
        // The first packet under the new keys confirms them to the peer.
        sessions.entries[slot].transport.wantsPing = true
        service(slot, at: now, into: &outbox)
    }

    /// The first byte of a response's payload after the pass.
    private enum Verdict: UInt8 {
        case new = 0
        case continued = 1
        /// The initiator's household has revoked it, and there is no session.
        case revoked = 2
    }

    private func openAnswer(
        _ payload: [UInt8], slot: Int
    ) -> (verdict: Verdict, observed: PeerAddress, record: NodeRecord)? {
        var reader = ByteReader(payload)
        guard let verdict = try? Verdict(rawValue: reader.readUInt8()),
            let observed = try? reader.readAddress(), let record = try? reader.readRecord(),
            reader.isAtEnd, record.id == sessions.entries[slot].id,
            record.agreementKey == sessions.entries[slot].record?.agreementKey
        else { return nil }
        guard
            record.isAuthentic(
                suite: context.suite, puzzleBitCount: context.settings.puzzleBitCount)
        else { return nil }
        return (verdict, observed, record)
    }

    // MARK: responder

    /// The contents of an incoming handshake initiation, after it was decrypted and its sender's
    /// node record was verified.
    private struct Request {
        var noise: NoiseIK
        var remoteIndex: UInt32
        var mark: Session.InitiationMark
        var continuedIndex: UInt32
        var record: NodeRecord
        var pass: FleetAdmission.Pass?
        var isRevoked = false
    }

    mutating func receiveInitiation(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        guard passByteCounts.contains(bytes.count - ProtocolConstants.initiationByteCount) else {
            context.counters.droppedWrongSize += 1
            return
        }
        let packet = array(bytes, 0..<bytes.count)
        let mac1 = Array(packet.suffix(32).prefix(16))
        guard isSameSecret(mac1, keyedHash16(key: macKey, Array(packet.dropLast(32)))) else {
            context.counters.droppedWrongMAC += 1
            return
        }
        switch cookieGate.judge(packet, from: address, at: now, entropy: &context.entropy) {
        case .refuse:
            context.counters.droppedRateLimited += 1
            return
        case .askCookie:
            sendCookie(readUInt32(bytes, at: 4), mac1: mac1, to: address, at: now, into: &outbox)
            return
        case .welcome: break
        }
        guard let request = openInitiation(packet, remoteIndex: readUInt32(bytes, at: 4), at: now)
        else { return }
        guard !request.isRevoked else { return refuse(request, from: address, into: &outbox) }
        answer(request, from: address, at: now, into: &outbox)
    }

    /// Tells a computer that was revoked while it was off why nobody talks to it. It gets no
    /// session, so a thief learns nothing of the member list.
    private mutating func refuse(
        _ request: Request, from address: PeerAddress, into outbox: inout Outbox
    ) {
        context.counters.droppedWrongRecord += 1
        var noise = request.noise
        guard let message = noise.writeResponse(response(.revoked, to: request, from: address))
        else { return }
        var writer = ByteWriter(packet: .response)
        writer.write(UInt32(0))
        writer.write(request.remoteIndex)
        writer.write(message)
        _ = context.send(writer.bytes, to: address, into: &outbox)
    }

    private func response(_ verdict: Verdict, to request: Request, from address: PeerAddress)
        -> [UInt8]
    {
        var payload = ByteWriter(reserving: 24 + Limits.recordByteCount)
        payload.write(verdict.rawValue)
        payload.write(context.outerAddress(address))
        payload.write(context.ownRecord)
        return ownPass(for: request.record) + payload.bytes
    }

    private mutating func openInitiation(_ packet: [UInt8], remoteIndex: UInt32, at now: Instant)
        -> Request?
    {
        var noise = NoiseIK(
            respondingWith: keys.agreementSecret, staticKey: keys.agreementKey,
            ephemeralSecret: context.entropy.next32(),
            prologue: ProtocolConstants.prologue(
                swarm: context.settings.swarm.digest, responder: keys.id),
            suite: keys.suite)
        guard let payload = noise.readInitiation(Array(packet.dropLast(32).dropFirst(8))) else {
            context.counters.droppedUnauthentic += 1
            return nil
        }
        let passByteCount = packet.count - ProtocolConstants.initiationByteCount
        var reader = ByteReader(payload.dropFirst(passByteCount))
        guard let counter = try? reader.readUInt64(), let continued = try? reader.readUInt32(),
            let record = try? reader.readRecord(), reader.readRemaining().allSatisfy({ $0 == 0 }),
            record.agreementKey == noise.remoteStatic, record.id != keys.id
        else {
            context.counters.droppedWrongRecord += 1
            return nil
        }
        let mark = Session.InitiationMark(sequence: record.sequence, counter: counter)
        if isOfClone(record, at: now) { context.events.append(.cloned(record.id)) }
        if let last = sessions.lastInitiation(of: record.id), mark <= last {
            context.counters.droppedReplayed += 1
            return nil
        }
        let known = sessions.slot(of: record.id).flatMap { sessions.entries[$0].record }
        let isKnownRecord = known?.encoded == record.encoded
        let shown = Array(payload.prefix(passByteCount))
        let pass = context.admission?.admits(shown, of: record.id)
        let isRevoked =
            pass == nil && context.admission?.isOfRevokedMember(shown, of: record.id) == true
        guard context.admission == nil || pass != nil || isRevoked,
            isKnownRecord
                || record.isAuthentic(
                    suite: context.suite, puzzleBitCount: context.settings.puzzleBitCount)
        else {
            context.counters.droppedWrongRecord += 1
            return nil
        }
        return Request(
            noise: noise, remoteIndex: remoteIndex, mark: mark, continuedIndex: continued,
            record: record, pass: pass, isRevoked: isRevoked)
    }

    /// Whether a handshake's record shows that a connected peer's key is on a second computer. One
    /// computer never signs two records with the same number, and never returns to an earlier one.
    private func isOfClone(_ record: NodeRecord, at now: Instant) -> Bool {
        guard let slot = sessions.slot(of: record.id), sessions.entries[slot].phase == .established,
            let known = sessions.entries[slot].record, known.encoded != record.encoded,
            known.agreementKey == record.agreementKey
        else { return false }
        // A delayed initiation can have the record before the latest change.
        return known.sequence == record.sequence
            || known.sequence > record.sequence && known.sequence - record.sequence > 16
                && now.since(sessions.entries[slot].current?.createdAt ?? now) > .seconds(1)
    }

    private mutating func answer(
        _ request: Request, from address: PeerAddress, at now: Instant,
        into outbox: inout Outbox
    ) {
        let peer = request.record.id
        let isStranger =
            sessions.slot(of: peer) == nil && !address.isRelayed
            && !context.calledHosts.contains(address, at: now) && !hasSession(onHostOf: address)
        if let slot = sessions.slot(of: peer) {
            sessions.entries[slot].lastInitiation = request.mark
            if sessions.entries[slot].handshake != nil, keys.id < peer {
                return insist(slot, at: address, now: now, into: &outbox)
            }
        }
        guard
            let slot = sessions.slot(of: peer)
                ?? allocateAnswering(request, address: address, at: now, into: &outbox)
        else { return }
        sessions.entries[slot].lastInitiation = request.mark
        sessions.entries[slot].pass = request.pass
        let continues =
            request.continuedIndex != 0 && sessions.entries[slot].phase == .established
            && (sessions.entries[slot].current?.localIndex == request.continuedIndex
                || sessions.entries[slot].previous?.localIndex == request.continuedIndex)
        var noise = request.noise
        let payload = response(continues ? .continued : .new, to: request, from: address)
        guard let message = noise.writeResponse(payload) else {
            context.counters.droppedUnauthentic += 1
            if sessions.entries[slot].phase == .answering { vacate(slot) }
            return
        }
        if let old = sessions.entries[slot].next { sessions.release(old.keys.localIndex) }
        let index = sessions.makeIndex(for: slot, entropy: &context.entropy)
        var writer = ByteWriter(packet: .response)
        writer.write(index)
        writer.write(request.remoteIndex)
        writer.write(message)
        let (initiatorKey, responderKey) = noise.split()
        sessions.entries[slot].next = UnconfirmedKeys(
            keys: SessionKeys(
                localIndex: index, remoteIndex: request.remoteIndex, sendKey: responderKey,
                receiveKey: initiatorKey, createdAt: now, isInitiator: false),
            continues: continues, record: request.record, address: address,
            expires: now + .seconds(10))
        if context.send(writer.bytes, to: address, into: &outbox) {
            context.counters.handshakesAnswered += 1
        }
        if isStranger { context.events.append(.reachedByStranger(peer, from: address)) }
        sessions.setDeadline(slot, sessions.entries[slot].nextDeadline(context.settings))
    }

    /// Whether this node has a session with any port of a public host. If so, a handshake from that
    /// host does not prove that this node is reachable: an address-restricted NAT admits every port
    /// of such a host, however long ago the session was dialed.
    private func hasSession(onHostOf address: PeerAddress) -> Bool {
        !address.isPrivate
            && sessions.slots.contains {
                sessions.entries[$0].phase == .established
                    && sessions.entries[$0].address.hasSameHost(as: address)
            }
    }

    /// Resolves two nodes dialing each other at once, where the lower node ID wins. This node's
    /// handshake initiation is resent to the source address of the peer's, which is known to work.
    private mutating func insist(
        _ slot: Int, at address: PeerAddress, now: Instant, into outbox: inout Outbox
    ) {
        context.counters.droppedCrossing += 1
        guard sessions.entries[slot].phase == .connecting,
            let handshake = sessions.entries[slot].handshake,
            sessions.entries[slot].candidates.first != address
        else { return }
        sessions.entries[slot].candidates.removeAll { $0 == address }
        sessions.entries[slot].candidates.insert(address, at: 0)
        if sessions.entries[slot].candidates.count > Limits.recordAddressCount + 1 {
            sessions.entries[slot].candidates.removeLast()
        }
        if context.send(handshake.packet, to: address, into: &outbox),
            !handshake.calledAddresses.contains(address)
        {
            sessions.entries[slot].handshake?.calledAddresses.append(address)
        }
    }

    private mutating func allocateAnswering(
        _ request: Request, address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) -> Int? {
        guard makeRoomForAnswer(at: now) else {
            context.counters.droppedTableFull += 1
            return nil
        }
        guard let slot = allocate(request.record.id, address: address, at: now, into: &outbox)
        else { return nil }
        sessions.entries[slot].phase = .answering
        sessions.entries[slot].record = request.record
        return slot
    }

    /// Whether another handshake may be answered. At the limit, the oldest unconfirmed one is
    /// evicted if it is overdue. If none is, the new initiator has to retry, because an initiator
    /// that got a response considers its session open and would lose whatever it sends.
    private mutating func makeRoomForAnswer(at now: Instant) -> Bool {
        var (count, oldest) = (0, 0)
        for slot in sessions.slots where sessions.entries[slot].phase == .answering {
            if count == 0
                || sessions.entries[slot].lastActivity < sessions.entries[oldest].lastActivity
            {
                oldest = slot
            }
            count += 1
        }
        guard count >= Limits.unconfirmedHandshakeCount else { return true }
        guard
            now.since(sessions.entries[oldest].lastActivity)
                >= ProtocolConstants.confirmationTimeout
        else {
            return false
        }
        context.counters.droppedTableFull += 1
        if sessions.entries[oldest].isWanted {
            context.events.append(.unreachable(sessions.entries[oldest].id))
        }
        vacate(oldest)
        return true
    }

    // MARK: installing keys

    /// Completes a handshake at the responder when the initiator's first packet under the new keys
    /// arrives. That proves that both sides have the keys and that the initiator received the
    /// response at its address.
    mutating func confirm(_ slot: Int, at now: Instant) {
        guard let next = sessions.entries[slot].next else { return }
        sessions.entries[slot].next = nil
        context.calls.answered(at: next.address, now: now)
        _ = adopt(
            next.keys, continues: next.continues, record: next.record, address: next.address,
            roundTrip: now.since(next.keys.createdAt), slot: slot, at: now)
    }

    /// Installs the keys from a completed handshake, either as a rekey of the existing session with
    /// the peer or in a new one. Returns true for a new session.
    private mutating func adopt(
        _ newKeys: SessionKeys, continues: Bool, record: NodeRecord, address: PeerAddress,
        roundTrip: Interval, slot: Int, at now: Instant
    ) -> Bool {
        dropHandshake(slot)
        let isNewer = record.sequence > sessions.entries[slot].record?.sequence ?? 0
        if continues, sessions.entries[slot].phase == .established {
            if let retired = sessions.entries[slot].rotate(to: newKeys) {
                sessions.release(retired)
            }
            context.counters.rekeys += 1
            if isNewer {
                sessions.entries[slot].record = record
                context.events.append(.recordChanged(record))
            }
            return false
        }
        if let unconfirmed = sessions.entries[slot].next {
            sessions.release(unconfirmed.keys.localIndex)
            sessions.entries[slot].next = nil
        }
        if sessions.entries[slot].phase == .established { discard(slot) }
        sessions.entries[slot].phase = .established
        sessions.entries[slot].current = newKeys
        sessions.entries[slot].record = record
        sessions.entries[slot].address = address
        sessions.entries[slot].lastActivity = now
        sessions.entries[slot].heardAt = now
        // Try the addresses reported by the relay as soon as both sides have keys.
        if let (path, _) = context.paths.path(at: address) {
            let lasting = path.isBrief ? context.paths.lastingAddress(of: record.id) : nil
            sessions.entries[slot].search = PathSearch(
                addresses: path.directAddresses + [lasting].compactMap { $0 },
                challenges: PathChallenges(entropy: &context.entropy), dueAt: now)
        }
        if !address.isRelayed { context.paths.relayMoved(record.id, to: address) }
        sessions.entries[slot].transport.roundTrips.add(roundTrip, ackDelay: .zero)
        sessions.entries[slot].transport.wantsAddress = newKeys.isInitiator
        context.counters.sessionsEstablished += 1
        context.events.append(.established(record, address: context.outerAddress(address)))
        return true
    }

    /// Drops the state of the old session with a peer that has started a new one.
    private mutating func discard(_ slot: Int) {
        empty(slot)
        context.events.append(.closed(sessions.entries[slot].id, .replaced))
    }

    /// Clears the keys, path and transport state of an established session.
    mutating func empty(_ slot: Int) {
        for index in [
            sessions.entries[slot].current?.localIndex, sessions.entries[slot].previous?.localIndex,
        ] {
            if let index { sessions.release(index) }
        }
        context.reassemblyByteCount -= sessions.entries[slot].transport.partialByteCount
        sessions.entries[slot].current = nil
        sessions.entries[slot].previous = nil
        sessions.entries[slot].path = nil
        sessions.entries[slot].search = nil
        sessions.entries[slot].pathReply = nil
        sessions.entries[slot].isAddressProven = true
        sessions.entries[slot].transport = Transport()
        context.counters.sessionsClosed += 1
    }
}

/// Session keys from a handshake that this node answered, held until the initiator confirms them
/// with its first packet.
struct UnconfirmedKeys {
    var keys: SessionKeys
    /// Whether a handshake's new keys rekey the existing session, rather than start a new one.
    var continues: Bool
    var record: NodeRecord
    var address: PeerAddress
    var expires: Instant
}

/// The state of a handshake that this node initiated.
struct OutgoingHandshake {
    var noise: NoiseIK
    var index: UInt32
    /// The whole handshake initiation packet. Its last 16 bytes are the cookie MAC (WireGuard's
    /// mac2).
    var packet: [UInt8]
    /// The peer addresses to which a handshake initiation was sent.
    var calledAddresses: [PeerAddress] = []
    /// In a handshake that rekeys a session, the peer's receiver index for that session; otherwise
    /// 0.
    var continuedIndex: UInt32
    /// The number of times that this node has tried a handshake, including the current attempt.
    var tryCount: Int
    var sentAt: Instant
    var retryAt: Instant
    var cookie: [UInt8]?
    var cookieExpires: Instant
    /// Whether a handshake initiation was resent with the peer's cookie, which happens at most
    /// once.
    var wasResent: Bool
}
