public import Identity
public import Primitives

/// Dialing peers: choosing the addresses to try, and reacting to new node records and addresses.
extension SessionCore {
    // MARK: dialing by record

    /// Dials the peer that a node record describes, unless a session exists that is consistent with
    /// the record. Tries `address` first, then all of the record's addresses.
    public mutating func connect(
        to record: NodeRecord, address: PeerAddress?, at now: Instant, into outbox: inout Outbox
    ) {
        guard record.id != keys.id, !hasLeft else { return }
        if let slot = sessions.slot(of: record.id) {
            sessions.entries[slot].isWanted = true
            if hasMoved(slot, by: record), address != sessions.entries[slot].address {
                let told = [address].compactMap { $0 } + record.places
                startOver(slot, with: record, to: told, at: now, into: &outbox)
            } else {
                learn(record, address: address, slot: slot, at: now, into: &outbox)
            }
            return
        }
        let candidates = merge([address].compactMap { $0 } + record.places, before: [])
        guard let first = candidates.first,
            let slot = allocate(record.id, address: first, at: now, into: &outbox)
        else {
            context.events.append(.unreachable(record.id))
            return
        }
        sessions.entries[slot].phase = .connecting
        sessions.entries[slot].record = record
        sessions.entries[slot].isWanted = true
        beginHandshake(slot, with: candidates, at: now, into: &outbox)
    }

    /// Handles a peer's node record received from a third party. If it is newer than the one that
    /// the session or handshake with that peer used, the peer may have restarted.
    public mutating func learn(
        _ record: NodeRecord, at now: Instant, into outbox: inout Outbox
    ) {
        guard !hasLeft, let slot = sessions.slot(of: record.id) else { return }
        learn(record, address: nil, slot: slot, at: now, into: &outbox)
    }

    private mutating func learn(
        _ record: NodeRecord, address: PeerAddress?, slot: Int, at now: Instant,
        into outbox: inout Outbox
    ) {
        let isNewer = record.sequence > sessions.entries[slot].record?.sequence ?? 0
        switch sessions.entries[slot].phase {
        case .connecting:
            let told = [address].compactMap { $0 } + (isNewer ? record.places : [])
            redirect(slot, record: isNewer ? record : nil, to: told, at: now, into: &outbox)
        case .established where isNewer && !isRoutineUpdate(record, slot: slot):
            askAgain(slot, record: record, at: now, into: &outbox)
        case .established, .answering, .vacant: return
        }
    }

    /// Handles a change of this machine's network. Pings every peer, so that it validates the new
    /// path and migrates the session, and resends unanswered requests for node records.
    public mutating func showPath(at now: Instant, into outbox: inout Outbox) {
        context.calls.forgetSilences()
        for index in inquiries.indices {
            (inquiries[index].tryCount, inquiries[index].retryAt) = (0, now)
        }
        fireInquiries(at: now, into: &outbox)
        for slot in sessions.slots where sessions.entries[slot].phase == .established {
            sessions.entries[slot].transport.wantsPing = true
            service(slot, at: now, into: &outbox)
        }
    }

    /// Restarts a pending handshake through a newly opened relay circuit. A second relay is only
    /// added to the candidates for later attempts.
    mutating func callThroughRelay(
        _ slot: Int, at address: PeerAddress, now: Instant, into outbox: inout Outbox
    ) {
        let known = sessions.entries[slot].candidates
        // Each unanswered attempt asks the relay again; restarting every time would never end.
        guard !known.contains(address) else { return }
        guard sessions.entries[slot].handshake != nil, known.first?.isRelayed != true else {
            sessions.entries[slot].candidates = known + [address]
            return
        }
        beginHandshake(slot, with: [address] + known, at: now, into: &outbox)
    }

    /// The number of attempts made so far to dial a peer; 0 if it is not being dialed.
    public func dialTryCount(to peer: NodeID) -> Int {
        guard let slot = sessions.slot(of: peer), sessions.entries[slot].phase == .connecting
        else { return 0 }
        return sessions.entries[slot].handshake?.tryCount ?? 0
    }

    /// Whether a volunteer relay, which carries full traffic and not just hole punching, has
    /// recently connected this node with a peer.
    public func hasRelayedPath(to peer: NodeID) -> Bool {
        context.paths.lastingAddress(of: peer) != nil
    }

    /// Whether a peer's newer node record is a routine update, rather than a sign that the peer
    /// moved or restarted. Behind NAT, records change often and need not name the session's
    /// address. Their sequence number rises by one each time, whereas a restart leaves a gap.
    private func isRoutineUpdate(_ record: NodeRecord, slot: Int) -> Bool {
        let known = sessions.entries[slot].record?.sequence ?? 0
        let isBehindNAT = record.isHidden || record.reach?.anchors.isEmpty == false
        return record.sequence &- known < 16
            && (isBehindNAT || sessions.entries[slot].address.isRelayed)
    }

    /// Whether a peer has moved: its newer node record no longer lists the address of its session.
    private func hasMoved(_ slot: Int, by record: NodeRecord) -> Bool {
        let session = sessions.entries[slot]
        return session.phase == .established && record.sequence > session.record?.sequence ?? 0
            && !record.isHidden && !record.places.isEmpty
            && !record.places.contains(session.address) && !isRoutineUpdate(record, slot: slot)
    }

    /// Restarts a pending handshake with a peer if there are new addresses or a new key to try.
    private mutating func redirect(
        _ slot: Int, record: NodeRecord?, to told: [PeerAddress], at now: Instant,
        into outbox: inout Outbox
    ) {
        let known = sessions.entries[slot].candidates
        let keyChanged = record.map {
            $0.agreementKey != sessions.entries[slot].record?.agreementKey
        }
        if let record { sessions.entries[slot].record = record }
        let fresh = merge(told.filter { !known.contains($0) }, before: [])
        guard !fresh.isEmpty || keyChanged == true else { return }
        beginHandshake(slot, with: merge(fresh, before: known), at: now, into: &outbox)
    }

    /// Rekeys the session with a peer that has published a newer node record. If the peer has
    /// restarted, a new session starts immediately; otherwise the existing one continues.
    private mutating func askAgain(
        _ slot: Int, record: NodeRecord, at now: Instant, into outbox: inout Outbox
    ) {
        guard sessions.entries[slot].handshake == nil,
            now >= sessions.entries[slot].renewalBlockedUntil,
            record.agreementKey == sessions.entries[slot].record?.agreementKey
        else { return }
        let address = sessions.entries[slot].address
        let isThere =
            record.isHidden || record.places.isEmpty || record.places.contains(address)
        let candidates =
            isThere
            ? merge([address], before: record.places)
            : merge(record.places, before: [address])
        beginHandshake(slot, with: candidates, at: now, into: &outbox)
    }

    /// Replaces the session with a peer that has restarted at another address. No `closed` event is
    /// emitted, and messages sent from now on wait for the new session.
    private mutating func startOver(
        _ slot: Int, with record: NodeRecord, to told: [PeerAddress], at now: Instant,
        into outbox: inout Outbox
    ) {
        let candidates = merge(told, before: [sessions.entries[slot].address])
        empty(slot)
        sessions.entries[slot].phase = .connecting
        sessions.entries[slot].record = record
        beginHandshake(slot, with: candidates, at: now, into: &outbox)
    }

    /// Merges two lists of a peer's addresses to dial, in order and without duplicates. Keeps at
    /// most one address more than a node record can hold.
    private func merge(_ first: [PeerAddress], before others: [PeerAddress]) -> [PeerAddress] {
        var merged: [PeerAddress] = []
        for address in first + others
        where !address.isUnspecified && !merged.contains(address) {
            merged.append(address)
        }
        return Array(merged.prefix(Limits.recordAddressCount + 1))
    }

    // MARK: inquiries

    /// Asks the node at an address for its node record, which has its keys. A handshake needs the
    /// peer's key, but a joining node knows only an address. The reply is self-signed, so this is
    /// trust on first use.
    ///
    /// - Parameter isHearsay: Whether the address came from another node's record rather than from
    ///   the list of bootstrap peers.
    public mutating func inquire(
        _ address: PeerAddress, isHearsay: Bool = false, at now: Instant, into outbox: inout Outbox
    ) {
        guard !inquiries.contains(where: { $0.address == address }) else { return }
        guard !isHearsay || (context.mayCall(address, at: now) && !address.isRelayed) else {
            return
        }
        guard inquiries.count < Limits.inquiryCount, !address.isUnspecified else {
            context.events.append(.silent(address))
            return
        }
        inquiries.append(
            Inquiry(
                address: address, isHearsay: isHearsay, nonce: context.entropy.nextUInt64(),
                tryCount: 0, retryAt: now))
        fireInquiries(at: now, into: &outbox)
    }

    mutating func fireInquiries(at now: Instant, into outbox: inout Outbox) {
        var kept: [Inquiry] = []
        for var inquiry in inquiries {
            guard inquiry.retryAt <= now, !outbox.isFull else {
                kept.append(inquiry)
                continue
            }
            guard inquiry.tryCount < context.settings.inquiryWaits.count else {
                context.events.append(.silent(inquiry.address))
                if expiredInquiries.count == Limits.abandonedAttemptCount {
                    expiredInquiries.removeFirst()
                }
                expiredInquiries.append(inquiry)
                continue
            }
            var writer = ByteWriter(packet: .inquiry)
            writer.write(inquiry.nonce)
            writer.write(context.settings.swarm.digest)
            writer.write(
                [UInt8](repeating: 0, count: ProtocolConstants.inquiryByteCount - writer.count))
            if !inquiry.isHearsay
                || context.calls.takeCall(
                    to: inquiry.address, isFirstTry: inquiry.tryCount == 0, at: now)
            {
                _ = context.send(writer.bytes, to: inquiry.address, into: &outbox)
            }
            context.noteCall(inquiry.address, at: now)
            inquiry.retryAt = now + context.settings.inquiryWaits[inquiry.tryCount]
            inquiry.tryCount += 1
            kept.append(inquiry)
        }
        inquiries = kept
    }

    /// Answers an unencrypted request for this node's record (its keys and addresses). The reply is
    /// stateless, uses no secrets, and is never longer than the request.
    mutating func receiveInquiry(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        guard bytes.count == ProtocolConstants.inquiryByteCount else {
            context.counters.droppedWrongSize += 1
            return
        }
        guard Digest(Bytes32(array(bytes, 12..<44))) == context.settings.swarm.digest else {
            context.counters.droppedOtherSwarm += 1
            return
        }
        let nonce = readUInt64(bytes, at: 4)
        if let own = inquiries.firstIndex(where: { $0.nonce == nonce }) {
            inquiries[own].hasReachedSelf = true
        }
        guard introductions.add(at: now) <= Limits.introductionsPerSecond else {
            context.counters.droppedRateLimited += 1
            return
        }
        var writer = ByteWriter(packet: .introduction)
        writer.write(nonce)
        writer.write(context.ownRecord)
        if context.send(writer.bytes, to: address, into: &outbox) {
            context.counters.introductionsSent += 1
        }
    }

    mutating func receiveIntroduction(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant
    ) {
        guard ProtocolConstants.introductionByteCounts.contains(bytes.count) else {
            context.counters.droppedWrongSize += 1
            return
        }
        let nonce = readUInt64(bytes, at: 4)
        expiredInquiries.removeAll { $0.retryAt + SessionSettings.lateReplyMemory <= now }
        guard
            let inquiry = (inquiries + expiredInquiries).first(where: {
                $0.nonce == nonce && $0.address == address
            })
        else {
            context.counters.droppedUnasked += 1
            return
        }
        guard let record = decodeRecord(array(bytes, 12..<bytes.count)),
            record.isAuthentic(
                suite: context.suite, puzzleBitCount: context.settings.puzzleBitCount)
        else {
            context.counters.droppedWrongRecord += 1
            return
        }
        inquiries.removeAll { $0.address == address }
        expiredInquiries.removeAll { $0.address == address }
        context.calls.answered(at: address, now: now)
        guard record.id == keys.id else {
            return context.events.append(.introduced(record, at: address))
        }
        context.events.append(
            inquiry.hasReachedSelf ? .reachedSelf(address) : .keyUsed(at: address))
    }

    /// Decodes a node record that takes up all of `bytes`; nil if it is malformed or bytes remain.
    private func decodeRecord(_ bytes: [UInt8]) -> NodeRecord? {
        var reader = ByteReader(bytes)
        guard let record = try? reader.readRecord(), reader.isAtEnd else { return nil }
        return record
    }
}

/// A pending request for the record (keys and addresses) of the node at an IP address and port.
struct Inquiry {
    var address: PeerAddress
    var isHearsay: Bool
    var nonce: UInt64
    var tryCount: Int
    var retryAt: Instant
    /// Whether a request for the node record at some address looped back to this node, which shows
    /// that the address is its own.
    var hasReachedSelf = false
}

extension NodeRecord {
    /// A node record's addresses, excluding the range that the transport uses internally for
    /// relayed paths.
    fileprivate var places: [PeerAddress] { addresses.filter { !$0.isRelayed } }
}
