internal import Identity
internal import Primitives

/// The part of a message that a sent packet carried.
struct SentFragment {
    var priority: Priority = .control
    var id: UInt64 = 0
    var offset: UInt32 = 0
    var byteCount: UInt32 = 0
}

/// The sender's record of a packet, kept until the packet is acknowledged or lost.
struct SentPacket {
    static let fragmentLimit = 4

    var sentAt = Instant.origin
    var byteCount = 0
    /// Whether a sent packet still awaits an acknowledgement. Ack-only packets never do.
    var isWaiting = false
    /// Whether a sent packet's contents must be resent if it is lost. False for parity packets, and
    /// once a probe timeout has retransmitted the contents.
    var needsRetransmission = true
    var carriesRecord = false
    var carriesAddress = false
    var fragmentCount = 0
    var fragments = InlineArray<4, SentFragment>(repeating: SentFragment())
}

/// The sent packets by packet number, from the oldest unacknowledged one to the newest.
struct SentPackets {
    private var ring = GrowingRing(vacant: SentPacket())
    /// The number of the oldest sent packet that loss recovery still tracks.
    private(set) var base: UInt64 = 0
    private(set) var waitingCount = 0
    /// When the latest ack-eliciting packet was sent.
    private(set) var lastSentAt = Instant.origin
    private(set) var largestAcknowledged: UInt64?
    /// The packet number most recently skipped on purpose. A peer that acknowledges it is lying.
    private(set) var skipped: UInt64?
    private var nextSkipped: UInt64?
    /// Packet numbers are skipped at random to detect optimistic acks. The distance to the next
    /// skip is below two to this power.
    private var skipExponent: UInt64 = 6

    /// The packet number that a session's next outgoing packet gets.
    var next: UInt64 { base + UInt64(ring.count) }

    /// Occasionally skips a packet number to detect optimistic acks (RFC 9000 section 21.4). Skips
    /// become rarer over time, because each one adds a gap to the peer's ack frames.
    mutating func skipNumber(_ entropy: inout EntropyStream) {
        if let nextSkipped, next < nextSkipped { return }
        if next == nextSkipped {
            skipped = next
            append(SentPacket())
        }
        nextSkipped = next + 1 + entropy.nextUInt64() & (1 << skipExponent - 1)
        skipExponent = min(skipExponent + 4, 32)
    }

    mutating func append(_ packet: SentPacket) {
        if packet.isWaiting {
            waitingCount += 1
            lastSentAt = packet.sentAt
        } else if ring.isEmpty {
            base += 1
            return
        }
        ring.append(packet)
    }

    /// Marks a sent packet as acknowledged or lost, and returns its record. Returns nil if it was
    /// not awaiting an acknowledgement.
    mutating func settle(_ number: UInt64) -> SentPacket? {
        guard number >= base, number < next else { return nil }
        let position = ring.position(of: Int(number - base))
        guard ring.slots[position].isWaiting else { return nil }
        ring.slots[position].isWaiting = false
        waitingCount -= 1
        return ring.slots[position]
    }

    /// When a packet that loss recovery still tracks was sent; nil if it no longer awaits an ack.
    func waitingSince(_ number: UInt64) -> Instant? {
        let position = ring.position(of: Int(number - base))
        return ring.slots[position].isWaiting ? ring.slots[position].sentAt : nil
    }

    mutating func noteAcknowledged(_ number: UInt64) {
        largestAcknowledged = max(largestAcknowledged ?? 0, number)
    }

    /// Forgets the oldest sent packets, up to the first that still awaits an acknowledgement.
    mutating func trim() {
        while !ring.isEmpty, !ring.slots[ring.position(of: 0)].isWaiting {
            ring.popFirst()
            base += 1
        }
    }

    /// Takes the contents of the oldest unacknowledged packet, to resend them after a probe
    /// timeout. The packet stays in flight: if it was only delayed, its late acknowledgement
    /// corrects the RTT.
    mutating func takeOldest() -> SentPacket? {
        for index in 0..<ring.count {
            let position = ring.position(of: index)
            let packet = ring.slots[position]
            guard packet.isWaiting, packet.needsRetransmission else { continue }
            ring.slots[position].needsRetransmission = false
            ring.slots[position].fragmentCount = 0
            return packet
        }
        return nil
    }
}
