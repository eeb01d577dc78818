package import Identity
package import Primitives

/// The circuits that this node relays for others. It forwards encrypted packets one for one between
/// two peers that both have a session with it.
package struct RelayedChannels {
    /// One direction of a circuit.
    struct Channel {
        let sender: NodeID
        let receiver: NodeID
        /// The number by which the receiver knows the circuit.
        let receiverNumber: UInt32
        var isBrief: Bool
        var usedAt: Instant
        var allowance = TokenBucket(SessionSettings.relayPace)
        /// All that a brief circuit may send, and what any circuit may send with priority.
        var basicAllowance = TokenBucket(SessionSettings.briefRelayPace)
    }

    /// How many random peers a full table searches for an idle circuit.
    private static let sampledPeerCount = 16
    /// About what the UDP, IP and link headers add to a packet.
    private static let headerByteCount = 64

    /// Never iterate over this: dictionary order would make runs nondeterministic.
    private var channels: [UInt32: Channel] = [:]
    /// For each sender, its circuit number for each receiver.
    private var numbers = OrderedTable<NodeID, OrderedTable<NodeID, UInt32>>()
    private var byteAllowance = TokenBucket(SessionSettings.relayBytePace)
    private var yieldingAllowance = TokenBucket(SessionSettings.yieldingRelayPace)

    package init() {}

    subscript(number: UInt32) -> Channel? { channels[number] }

    /// Opens a circuit between two peers, or finds the existing one. Returns each peer's number for
    /// it.
    package mutating func open(
        _ one: NodeID, _ other: NodeID, isBrief: Bool, entropy: inout EntropyStream, at now: Instant
    ) -> (UInt32, UInt32)? {
        if let first = numbers[one]?[other], let second = numbers[other]?[one] {
            for number in [first, second] {
                // This node may have learned since then that it is publicly reachable.
                channels[number]?.isBrief = isBrief
                channels[number]?.usedAt = now
            }
            return (first, second)
        }
        guard makeRoom(for: one, entropy: &entropy, at: now) else { return nil }
        let (first, second) = (entropy.nextUInt32(), entropy.nextUInt32())
        guard first != second, channels[first] == nil, channels[second] == nil else { return nil }
        for (sender, number, receiver, back) in [
            (one, first, other, second), (other, second, one, first),
        ] {
            channels[number] = Channel(
                sender: sender, receiver: receiver, receiverNumber: back, isBrief: isBrief,
                usedAt: now)
            if !numbers.contains(sender) { numbers[sender] = OrderedTable() }
            numbers.update(sender) { $0[receiver] = number }
        }
        return (first, second)
    }

    /// Evicts an idle circuit when a limit is reached; most are only needed until hole punching
    /// succeeds. A peer that has reached its own limit loses one of its own.
    private mutating func makeRoom(for asker: NodeID, entropy: inout EntropyStream, at now: Instant)
        -> Bool
    {
        guard numbers[asker]?.count ?? 0 < Limits.relayedChannelsPerPeer else {
            return evict(from: asker, at: now)
        }
        guard channels.count >= 2 * Limits.relayedChannelCount else { return true }
        return (0..<Self.sampledPeerCount).contains { _ in
            evict(from: numbers.keys[Int(entropy.nextUInt32()) % numbers.count], at: now)
        }
    }

    /// Closes a peer's least recently used circuit if that is idle, and returns whether it did.
    private mutating func evict(from peer: NodeID, at now: Instant) -> Bool {
        let candidates = numbers[peer]?.values ?? []
        guard
            let oldest = candidates.compactMap({ channels[$0] }).min(by: { $0.usedAt < $1.usedAt }),
            now.since(oldest.usedAt) > SessionSettings.relayedChannelRest
        else { return false }
        for (sender, receiver) in [
            (oldest.sender, oldest.receiver), (oldest.receiver, oldest.sender),
        ] {
            if let number = numbers[sender]?[receiver] { channels[number] = nil }
            numbers.update(sender) { $0[receiver] = nil }
            if numbers[sender]?.isEmpty == true { numbers[sender] = nil }
        }
        return true
    }

    /// Charges one packet to the rate limits. Returns whether it may be forwarded.
    ///
    /// An overloaded relay drops the packets of busy circuits first, whose senders then slow down.
    /// Lost probes and handshakes would instead end sessions, and cause more of both.
    ///
    /// - Parameters:
    ///   - isYielding: Whether this node needs its uplink for its own activations.
    ///   - isOwn: Whether the circuit serves this computer or its LAN, so that no limit applies.
    package mutating func take(
        _ number: UInt32, byteCount: Int, isYielding: Bool = false, isOwn: Bool = false,
        at now: Instant
    ) -> Bool {
        guard var channel = channels[number] else { return false }
        let isBasic = channel.basicAllowance.take(at: now)
        let isAllowed = channel.isBrief ? isBasic : channel.allowance.take(at: now)
        channel.usedAt = now
        channels[number] = channel
        channels[channel.receiverNumber]?.usedAt = now
        guard !isOwn else { return true }
        let reserve = isBasic ? 0 : SessionSettings.relayBytePace.burst / 2
        return isAllowed
            && byteAllowance.take(byteCount + Self.headerByteCount, leaving: reserve, at: now)
            && (!isYielding || yieldingAllowance.take(at: now))
    }
}

extension TokenBucket {
    fileprivate init(_ pace: (burst: Int, interval: Interval)) {
        self.init(burst: pace.burst, each: pace.interval, at: .origin)
    }
}
