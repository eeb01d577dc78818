public import Identity
public import Primitives

/// A circuit that a relay has opened between this node and a peer.
public struct RelayedPath: Sendable {
    public var relay: NodeID
    /// The number by which a relay identifies this node's end of a relay circuit.
    public var channel: UInt32
    public var record: NodeRecord
    /// The public address of the peer at the other end of a relay circuit, as the relay sees it.
    public var outerAddress: PeerAddress
    /// Addresses at which a relayed peer may be directly reachable, to try for hole punching.
    public var directAddresses: [PeerAddress]
    /// Whether a relay circuit allows little more traffic than hole punching needs, because its
    /// relay has not volunteered to carry more.
    public var isBrief: Bool

    public init(
        relay: NodeID, channel: UInt32, record: NodeRecord, outerAddress: PeerAddress,
        directAddresses: [PeerAddress], isBrief: Bool
    ) {
        self.isBrief = isBrief
        self.relay = relay
        self.channel = channel
        self.record = record
        self.outerAddress = outerAddress
        self.directAddresses = directAddresses
    }
}

/// Sessions and handshakes treat a relayed path as just another address of the peer. That address
/// is a local number within the discard prefix of RFC 6666, which no network routes. It never
/// leaves this module.
extension PeerAddress {
    private static let relayedPrefix: UInt64 = 0x0100_0000_0000_0000

    fileprivate init(relayedPath number: UInt64) {
        self.init(high: Self.relayedPrefix, low: number, port: 1)
    }

    var isRelayed: Bool { high == Self.relayedPrefix }
}

/// This node's relay circuits to peers, each mapped to a virtual address.
struct RelayedPaths {
    /// One of this node's relay circuits to a peer, together with the address of the relay.
    private struct Path {
        var path: RelayedPath
        /// The address of the relay that carries a circuit, updated if the relay moves.
        var relayAddress: PeerAddress
    }

    /// This node's relay circuits to peers, keyed by the local number in their virtual address.
    private var paths = OrderedTable<UInt64, Path>()
    /// Maps a relay's number for a circuit to this node's own number for it. Never iterate over
    /// this: dictionary order would make runs nondeterministic.
    private var numbers: [UInt32: UInt64] = [:]
    private var nextNumber: UInt64 = 1

    /// Registers a relay circuit to a peer and returns the virtual address that stands for it. A
    /// known circuit keeps its address.
    mutating func add(_ path: RelayedPath, relayAddress: PeerAddress) -> PeerAddress {
        let known = Path(path: path, relayAddress: relayAddress)
        if let number = numbers[path.channel], paths[number]?.path.relay == path.relay {
            paths[number] = known
            return PeerAddress(relayedPath: number)
        }
        if paths.count >= Limits.relayedPathCount, let oldest = paths.keys.first,
            let gone = paths.remove(oldest)
        {
            numbers[gone.path.channel] = nil
        }
        let number = nextNumber
        nextNumber += 1
        paths[number] = known
        numbers[path.channel] = number
        return PeerAddress(relayedPath: number)
    }

    /// The virtual address of the newest circuit to a peer through a volunteer relay, which carries
    /// full traffic and not just hole punching.
    func lastingAddress(of peer: NodeID) -> PeerAddress? {
        let index = paths.values.lastIndex { $0.path.record.id == peer && !$0.path.isBrief }
        return index.map { PeerAddress(relayedPath: paths.keys[$0]) }
    }

    func path(at address: PeerAddress) -> (path: RelayedPath, relayAddress: PeerAddress)? {
        address.isRelayed ? paths[address.low].map { ($0.path, $0.relayAddress) } : nil
    }

    func isBrief(_ address: PeerAddress) -> Bool { path(at: address)?.path.isBrief ?? false }

    /// The virtual address that stands for the relay circuit over which the relay at `source`
    /// forwarded a packet; nil if the circuit is unknown.
    func address(of channel: UInt32, from source: PeerAddress) -> PeerAddress? {
        guard let number = numbers[channel], paths[number]?.relayAddress == source else {
            return nil
        }
        return PeerAddress(relayedPath: number)
    }

    /// Updates a relay's address after its session has migrated.
    mutating func relayMoved(_ relay: NodeID, to address: PeerAddress) {
        for index in paths.keys.indices where paths.values[index].path.relay == relay {
            paths.update(at: index) { $0.relayAddress = address }
        }
    }
}

extension SessionCore {
    /// Opens a relay circuit between two peers of this node, and returns each peer's number for it.
    /// Returns nil if either has no direct session with this node, or too many circuits are open.
    ///
    /// - Parameter isBrief: Whether to allow little more traffic than hole punching needs.
    public mutating func openChannel(
        from asker: NodeID, to peer: NodeID, isBrief: Bool, at now: Instant
    ) -> (asker: UInt32, peer: UInt32)? {
        guard asker != peer, directAddress(of: asker) != nil, directAddress(of: peer) != nil else {
            return nil
        }
        guard
            let (first, second) = relayedChannels.open(
                asker, peer, isBrief: isBrief, entropy: &context.entropy, at: now)
        else { return nil }
        return (first, second)
    }

    /// A peer's address; nil unless it has an established, direct session.
    public func directAddress(of peer: NodeID) -> PeerAddress? {
        guard let slot = sessions.slot(of: peer), sessions.entries[slot].phase == .established,
            !sessions.entries[slot].address.isRelayed
        else { return nil }
        return sessions.entries[slot].address
    }

    /// Starts using a circuit that a relay has opened. A pending handshake is sent through it. An
    /// established session that needs a better path probes both the circuit and the peer's direct
    /// addresses, since its current address may be stale.
    public mutating func use(
        _ path: RelayedPath, at now: Instant, into outbox: inout Outbox
    ) {
        guard !hasLeft, let relay = directAddress(of: path.relay) else { return }
        let address = context.paths.add(path, relayAddress: relay)
        guard let slot = sessions.slot(of: path.record.id) else { return }
        switch sessions.entries[slot].phase {
        case .connecting: callThroughRelay(slot, at: address, now: now, into: &outbox)
        case .established:
            guard sessions.entries[slot].needsPath(at: now) else { return }
            let lasting = path.isBrief ? context.paths.lastingAddress(of: path.record.id) : nil
            sessions.entries[slot].beginSearch(
                path.directAddresses + [address, lasting].compactMap { $0 }, at: now,
                context: &context, into: &outbox)
            service(slot, at: now, into: &outbox)
        case .answering, .vacant: return
        }
    }

    /// Marks a session as active. A circuit depends on both endpoints' sessions with the relay, so
    /// these must not time out while it is in use.
    private mutating func keepOpen(_ peer: NodeID, at now: Instant) {
        if let slot = sessions.slot(of: peer) { sessions.entries[slot].lastActivity = now }
    }

    /// Whether a peer is connected directly or through a volunteer relay, rather than through a
    /// relay that allows only enough traffic for hole punching.
    public func hasGoodPath(to peer: NodeID) -> Bool {
        guard let slot = sessions.slot(of: peer), sessions.entries[slot].phase == .established
        else { return false }
        return !context.paths.isBrief(sessions.entries[slot].address)
    }

    /// The number of peers that are still relayed after a round of hole punching, although they
    /// claim a cone NAT.
    public var failedPunchCount: Int {
        sessions.slots.count { slot in
            sessions.entries[slot].address.isRelayed
                && sessions.entries[slot].search?.roundCount ?? 0 > 0
                && sessions.entries[slot].record?.reach?.ipv4 == .steady
        }
    }

    /// A mobile carrier's network has private addresses too.
    private func isOnLAN(_ address: PeerAddress) -> Bool {
        let own = context.ownRecord
        return !own.isMetered && Proximity(of: address, from: own.addresses) <= .site
    }

    /// Forwards a relayed packet, or unwraps it if it is addressed to this node.
    mutating func receiveRelayed(
        _ bytes: Span<UInt8>, from source: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        let start = ProtocolConstants.relayHeaderByteCount
        guard bytes.count > start + 4 else {
            context.counters.droppedWrongSize += 1
            return
        }
        let number = readUInt32(bytes, at: 4)
        if let path = context.paths.address(of: number, from: source) {
            if let relay = context.paths.path(at: path)?.path.relay { keepOpen(relay, at: now) }
            let inner = bytes.extracting(start..<bytes.count)
            // Relayed packets are never nested, and a circuit's endpoints need no inquiries.
            guard let kind = PacketKind(rawValue: inner[0]),
                kind.rawValue < PacketKind.relayed.rawValue
            else {
                context.counters.droppedUnknownKind += 1
                return
            }
            return take(kind, inner, from: path, at: now, into: &outbox)
        }
        guard let channel = relayedChannels[number], directAddress(of: channel.sender) == source,
            let target = directAddress(of: channel.receiver)
        else {
            context.counters.droppedUnknownIndex += 1
            return
        }
        let isYielding = context.uplink.isBacklogged(at: now)
        // Without a public node, loopback is how a computer's own commands reach other homes.
        // Outside a fleet, strangers could come from there too, through a container's proxy.
        let isOwn =
            context.admission != nil
            && (source.isLoopback != target.isLoopback
                || isOnLAN(source) && isOnLAN(target))
        guard
            relayedChannels.take(
                number, byteCount: bytes.count, isYielding: isYielding, isOwn: isOwn, at: now)
        else {
            context.counters.droppedRateLimited += 1
            return
        }
        keepOpen(channel.sender, at: now)
        let packet = relayedPacket(
            bytes.extracting(start..<bytes.count), on: channel.receiverNumber)
        if context.send(packet, to: target, into: &outbox) {
            context.counters.packetsRelayed += 1
        }
    }
}

/// Wraps a packet for a relay circuit.
func relayedPacket(_ bytes: Span<UInt8>, on channel: UInt32) -> [UInt8] {
    var writer = ByteWriter(packet: .relayed)
    writer.write(channel)
    var packet = writer.bytes + [UInt8](repeating: 0, count: bytes.count)
    packet.overwrite(from: writer.count, with: bytes)
    return packet
}
