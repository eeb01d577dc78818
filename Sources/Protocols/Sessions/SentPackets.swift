internal import Identity
internal import Primitives

/// A piece of a message inside a packet.
struct SentFragment {
    var priority: Priority = .control
    var id: UInt64 = 0
    var offset: UInt32 = 0
    var byteCount: UInt32 = 0
}

/// What a sender must know of a packet until it is acknowledged or lost.
struct SentPacket {
    static let fragmentLimit = 4

    var sentAt = Instant.origin
    var byteCount = 0
    /// Waits for an acknowledgement; packets of acks alone never do.
    var isWaiting = false
    /// False for parity, and once a probe has sent the packet's content again.
    var needsRetransmission = true
    var carriesRecord = false
    var carriesAddress = false
    var fragmentCount = 0
    var fragments = InlineArray<4, SentFragment>(repeating: SentFragment())
}

/// Packets from the oldest that waits to the newest, by packet number.
struct SentPackets {
    private var ring = GrowingRing(vacant: SentPacket())
    /// The number of the first packet in the ring.
    private(set) var base: UInt64 = 0
    private(set) var waitingCount = 0
    /// When the newest packet that asks for an acknowledgement left.
    private(set) var lastSentAt = Instant.origin
    private(set) var largestAcknowledged: UInt64?
    /// The last number that was left out.
    private(set) var skipped: UInt64?
    private var nextSkipped: UInt64?
    /// The next distance is drawn below two to this power.
    private var skipExponent: UInt64 = 6

    /// The number that the next packet gets.
    var next: UInt64 { base + UInt64(ring.count) }

    /// Leaves a number out now and then: who acknowledges it acknowledges blindly (RFC 9000
    /// section 21.4). Ever more seldom, as the peer keeps each gap in its acknowledgements.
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

    /// Ends the wait for a packet's acknowledgement; nil where nobody waits for it.
    mutating func settle(_ number: UInt64) -> SentPacket? {
        guard number >= base, number < next else { return nil }
        let position = ring.position(of: Int(number - base))
        guard ring.slots[position].isWaiting else { return nil }
        ring.slots[position].isWaiting = false
        waitingCount -= 1
        return ring.slots[position]
    }

    /// When a packet from `base ..< next` was sent; nil if it no longer waits.
    func waitingSince(_ number: UInt64) -> Instant? {
        let position = ring.position(of: Int(number - base))
        return ring.slots[position].isWaiting ? ring.slots[position].sentAt : nil
    }

    mutating func noteAcknowledged(_ number: UInt64) {
        largestAcknowledged = max(largestAcknowledged ?? 0, number)
    }

    /// Forgets settled packets at the front.
    mutating func trim() {
        while !ring.isEmpty, !ring.slots[ring.position(of: 0)].isWaiting {
            ring.popFirst()
            base += 1
        }
    }

    /// Takes the content out of the oldest packet that still has any, for a probe. The packet
    /// stays in flight: if it was only queued, its late acknowledgement corrects the RTT.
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
