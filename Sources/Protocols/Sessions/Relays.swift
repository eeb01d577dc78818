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

/// The circuits that this node relays for others. It forwards encrypted packets one for one between
/// two peers that both have a session with it.
struct RelayedChannels {
    /// One direction of a circuit over which this node relays packets between two peers.
    struct Channel {
        let sender: NodeID
        let receiver: NodeID
        /// The number by which the receiving peer knows a circuit that this node relays.
        let receiverNumber: UInt32
        var isBrief: Bool
        /// The packet rate limit for one direction of a circuit that this node relays.
        var allowance: TokenBucket
        var usedAt: Instant
    }

    private var channels = OrderedTable<UInt32, Channel>()
    /// The packet rate limit for all the circuits that this node relays, taken together.
    private var allowance = TokenBucket(
        burst: SessionSettings.relayPaceOfAll.burst, each: SessionSettings.relayPaceOfAll.interval,
        at: .origin)
    private var yieldingAllowance = TokenBucket(
        burst: SessionSettings.yieldingRelayPace.burst,
        each: SessionSettings.yieldingRelayPace.interval, at: .origin)

    /// Opens a circuit to relay packets between two peers, or finds the existing one. Returns each
    /// peer's number for it.
    mutating func open(
        _ one: NodeID, _ other: NodeID, isBrief: Bool, entropy: inout EntropyStream, at now: Instant
    ) -> (UInt32, UInt32)? {
        let pace = isBrief ? SessionSettings.briefRelayPace : SessionSettings.relayPace
        let allowance = TokenBucket(burst: pace.burst, each: pace.interval, at: now)
        if let index = channels.values.firstIndex(where: {
            $0.sender == one && $0.receiver == other
        }) {
            let numbers = (channels.keys[index], channels.values[index].receiverNumber)
            for number in [numbers.0, numbers.1] {
                channels.update(number) { channel in
                    // This node may have learned since then that it is publicly reachable.
                    if channel.isBrief != isBrief { channel.allowance = allowance }
                    (channel.isBrief, channel.usedAt) = (isBrief, now)
                }
            }
            return numbers
        }
        guard makeRoom(for: one, at: now) else { return nil }
        let numbers = (entropy.nextUInt32(), entropy.nextUInt32())
        guard numbers.0 != numbers.1, !channels.contains(numbers.0), !channels.contains(numbers.1)
        else { return nil }
        channels[numbers.0] = Channel(
            sender: one, receiver: other, receiverNumber: numbers.1, isBrief: isBrief,
            allowance: allowance,
            usedAt: now)
        channels[numbers.1] = Channel(
            sender: other, receiver: one, receiverNumber: numbers.0, isBrief: isBrief,
            allowance: allowance,
            usedAt: now)
        return numbers
    }

    /// Evicts the least recently used relay circuit when a limit is reached; most are only needed
    /// until hole punching succeeds. A peer that has reached its own limit loses one of its own.
    private mutating func makeRoom(for asker: NodeID, at now: Instant) -> Bool {
        let own = channels.values.filter { $0.sender == asker }
        let hasShare = own.count >= Limits.relayedChannelsPerPeer
        guard hasShare || channels.count >= 2 * Limits.relayedChannelCount else { return true }
        guard let oldest = (hasShare ? own : channels.values).min(by: { $0.usedAt < $1.usedAt }),
            now.since(oldest.usedAt) > SessionSettings.relayedChannelRest,
            let back = channels.remove(oldest.receiverNumber)
        else { return false }
        channels.remove(back.receiverNumber)
        return true
    }

    subscript(number: UInt32) -> Channel? { channels[number] }

    /// Charges one packet that this node relays to the rate limits. Returns whether it may be
    /// forwarded.
    ///
    /// - Parameters:
    ///   - isYielding: Whether this node needs its uplink for its own activations.
    ///   - isOwn: Whether an endpoint is on this computer, so that no limit applies.
    mutating func take(_ number: UInt32, isYielding: Bool, isOwn: Bool, at now: Instant) -> Bool {
        var isAllowed = false
        channels.update(number) { channel in
            channel.usedAt = now
            isAllowed = channel.allowance.take(at: now)
        }
        guard !isOwn else { return true }
        return isAllowed && allowance.take(at: now)
            && (!isYielding || yieldingAllowance.take(at: now))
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
        // Without a public node, this is how a computer's own commands reach other homes. Outside
        // a fleet, strangers could come from loopback too, through a container's proxy.
        let isOwn = context.admission != nil && source.isLoopback != target.isLoopback
        guard relayedChannels.take(number, isYielding: isYielding, isOwn: isOwn, at: now) else {
            context.counters.droppedRateLimited += 1
            return
        }
        keepOpen(channel.sender, at: now)
        var writer = ByteWriter(packet: .relayed)
        writer.write(channel.receiverNumber)
        for index in start..<bytes.count { writer.write(bytes[index]) }
        if context.send(writer.bytes, to: target, into: &outbox) {
            context.counters.packetsRelayed += 1
        }
    }
}
