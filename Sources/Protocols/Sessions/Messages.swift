internal import Primitives

/// A message in a session's send queue, kept until the peer has acknowledged all of it.
struct QueuedMessage {
    /// An outgoing message's bytes as sent on the wire, emptied once all of them are acknowledged.
    var bytes: [UInt8]
    /// An outgoing message's size before compression; 0 if it is not compressed.
    var uncompressedByteCount: Int
    /// Whether an outgoing message is latency-critical, and so gets parity packets (forward error
    /// correction) on a lossy path.
    var isUrgent = false
    /// How many bytes of an outgoing message have been sent at least once.
    var sentByteCount = 0
    var acknowledgedByteCount = 0
    var isDone = false
}

/// The next fragment of an outgoing message to write into a packet, with the message's sizes.
struct FragmentPlan {
    var fragment: SentFragment
    var totalByteCount: Int
    var uncompressedByteCount: Int

    /// Writes the frame header that precedes a message fragment's bytes in a packet.
    func writeHeader(into writer: inout PacketWriter) {
        let isCompressed = uncompressedByteCount > 0
        writer.put(FrameKind.fragment)
        writer.put(fragment.priority.rawValue | (isCompressed ? 4 : 0))
        writer.put(varint: fragment.id)
        writer.put(varint: UInt64(totalByteCount))
        if isCompressed { writer.put(varint: UInt64(uncompressedByteCount)) }
        writer.put(varint: UInt64(fragment.offset))
        writer.put(varint: UInt64(fragment.byteCount))
    }
}

/// A session's send queue: the outgoing messages of one priority for one peer, in FIFO order.
struct OutgoingQueue {
    let priority: Priority
    private var messages = GrowingRing(
        vacant: QueuedMessage(bytes: [], uncompressedByteCount: 0, isDone: true))
    /// The ID of the oldest message that is still in a session's send queue.
    private var base: UInt64 = 0
    /// The ID of the first message in a session's send queue with bytes that were never sent.
    private var cursor: UInt64 = 0
    private var lost = GrowingRing(vacant: SentFragment())
    private(set) var byteCount = 0

    init(_ priority: Priority) { self.priority = priority }

    var count: Int { messages.count }
    private var next: UInt64 { base + UInt64(messages.count) }

    var hasFragment: Bool {
        !lost.isEmpty || (cursor < next && cursor < base + ProtocolConstants.messageWindow)
    }

    mutating func append(_ bytes: [UInt8], uncompressedByteCount: Int, isUrgent: Bool) {
        byteCount += bytes.count
        messages.append(
            QueuedMessage(
                bytes: bytes, uncompressedByteCount: uncompressedByteCount, isUrgent: isUrgent))
    }

    /// Picks the next message fragment to send, of at most `room` bytes, with retransmissions
    /// first; nil if there is nothing to send.
    mutating func plan(room: Int) -> FragmentPlan? {
        while !lost.isEmpty {
            let fragment = lost[0]
            if fragment.id >= base {
                let position = messages.position(of: Int(fragment.id - base))
                if !messages.slots[position].isDone {
                    return plan(fragment, at: position, room: room)
                }
            }
            lost.popFirst()
        }
        guard cursor < next, cursor < base + ProtocolConstants.messageWindow else { return nil }
        let position = messages.position(of: Int(cursor - base))
        let offset = messages.slots[position].sentByteCount
        let rest = messages.slots[position].bytes.count - offset
        let fragment = SentFragment(
            priority: priority, id: cursor, offset: UInt32(offset), byteCount: UInt32(rest))
        return plan(fragment, at: position, room: room)
    }

    private func plan(_ fragment: SentFragment, at position: Int, room: Int) -> FragmentPlan {
        var fragment = fragment
        fragment.byteCount = min(fragment.byteCount, UInt32(room))
        return FragmentPlan(
            fragment: fragment, totalByteCount: messages.slots[position].bytes.count,
            uncompressedByteCount: messages.slots[position].uncompressedByteCount)
    }

    /// Copies a message fragment from the send queue into an outgoing packet and marks it as sent.
    ///
    /// - Returns: Whether this completes the first transmission of a latency-critical message.
    mutating func take(_ fragment: SentFragment, into writer: inout PacketWriter) -> Bool {
        let position = messages.position(of: Int(fragment.id - base))
        writer.put(
            messages.slots[position].bytes, from: Int(fragment.offset),
            count: Int(fragment.byteCount))
        if !lost.isEmpty, lost[0].id == fragment.id, lost[0].offset == fragment.offset {
            if lost[0].byteCount == fragment.byteCount {
                lost.popFirst()
            } else {
                let first = lost.position(of: 0)
                lost.slots[first].offset += fragment.byteCount
                lost.slots[first].byteCount -= fragment.byteCount
            }
            return false
        }
        messages.slots[position].sentByteCount += Int(fragment.byteCount)
        guard messages.slots[position].sentByteCount == messages.slots[position].bytes.count else {
            return false
        }
        cursor += 1
        return messages.slots[position].isUrgent
    }

    /// Builds the parity frames (forward error correction) for a message that was just sent in
    /// fragments of at most `width` bytes.
    func parity(of id: UInt64, width: Int) -> [ParityFrame] {
        let bytes = messages[Int(id - base)].bytes
        return ParityRange.covering(byteCount: bytes.count, width: width).map {
            ParityFrame($0, of: bytes, id: id)
        }
    }

    mutating func acknowledge(_ fragment: SentFragment) {
        guard fragment.id >= base else { return }
        let position = messages.position(of: Int(fragment.id - base))
        messages.slots[position].acknowledgedByteCount += Int(fragment.byteCount)
        let total = messages.slots[position].bytes.count
        guard messages.slots[position].acknowledgedByteCount == total else { return }
        byteCount -= total
        messages.slots[position].isDone = true
        messages.slots[position].bytes = []
        while !messages.isEmpty, messages[0].isDone {
            messages.popFirst()
            base += 1
        }
    }

    mutating func lose(_ fragment: SentFragment) { lost.append(fragment) }
}

/// A message fragment parsed from a received packet. Its payload stays in the packet buffer.
struct IncomingFragment {
    var id: UInt64
    var priority: Priority
    var totalByteCount: Int
    /// The decompressed size of the message that a received fragment is part of; 0 if the message
    /// is not compressed.
    var uncompressedByteCount: Int
    var offset: Int
    var byteCount: Int
    /// Where a received message fragment's payload starts in the buffer of the decrypted packet.
    var start: Int
}

/// The outcome of passing a received fragment to message reassembly.
enum FragmentVerdict {
    /// A received fragment was stored for reassembly, and its message is still incomplete.
    case kept
    /// A received fragment completed its message. The value is the message as sent on the wire.
    case whole([UInt8])
    /// A received message fragment is a duplicate, and was ignored.
    case known
    /// There is no memory to reassemble a received fragment, so its packet must not be
    /// acknowledged.
    case refused
    /// A received fragment violates the protocol: it contradicts earlier fragments of its message,
    /// or its message ID is too far ahead.
    case forbidden
}

/// An incoming message that is being reassembled from its fragments.
private struct PartialMessage {
    var id: UInt64
    var bytes: [UInt8]
    var uncompressedByteCount: Int
    /// How many bytes at the start of a message under reassembly have arrived without a gap.
    var front = 0
    /// The byte ranges of a message under reassembly that arrived out of order, after its first
    /// gap. They are sorted and separated by gaps.
    var islands: [Range<Int>] = []

    /// Searches the out-of-order byte ranges of a message under reassembly for the first that does
    /// not end before offset `start`, and returns its index.
    private func island(at start: Int) -> Int {
        var (low, high) = (0, islands.count)
        while low < high {
            let middle = (low + high) / 2
            if islands[middle].upperBound < start { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Whether a message under reassembly can take a byte range without exceeding the limit on
    /// separate out-of-order ranges.
    func hasRoom(for range: Range<Int>) -> Bool {
        if islands.count < Limits.reassemblyIslandCount || range.lowerBound <= front {
            return true
        }
        let index = island(at: range.lowerBound)
        return index < islands.count && islands[index].lowerBound <= range.upperBound
    }

    /// The bytes within `range` that a message under reassembly lacks; nil unless there is exactly
    /// one gap.
    func onlyGap(in range: Range<Int>) -> Range<Int>? {
        var (lower, found): (Int, Range<Int>?) = (front, nil)
        for island in islands + [bytes.count..<bytes.count] {
            let gap = (lower..<island.lowerBound).clamped(to: range)
            lower = island.upperBound
            guard !gap.isEmpty else { continue }
            guard found == nil else { return nil }
            found = gap
        }
        return found
    }

    /// Marks a byte range of a message under reassembly as received. Returns false if all of it
    /// already was.
    mutating func cover(_ range: Range<Int>) -> Bool {
        if range.upperBound <= front { return false }
        if range.lowerBound <= front {
            front = range.upperBound
        } else {
            var merged = range
            let index = island(at: range.lowerBound)
            while index < islands.count, islands[index].lowerBound <= merged.upperBound {
                if islands[index].contains(merged.lowerBound),
                    islands[index].upperBound >= merged.upperBound
                {
                    return false
                }
                merged =
                    min(
                        merged.lowerBound, islands[index].lowerBound)..<max(
                        merged.upperBound, islands[index].upperBound)
                islands.remove(at: index)
            }
            islands.insert(merged, at: index)
        }
        while let first = islands.first, first.lowerBound <= front {
            front = max(front, first.upperBound)
            islands.removeFirst()
        }
        return true
    }
}

/// Reassembles and deduplicates the incoming messages of one priority from one peer.
struct Inbox {
    /// The lowest ID among a peer's incoming messages that has not been delivered yet.
    private var floor: UInt64 = 0
    /// A ring bitmap of the IDs of incoming messages that were delivered out of order, for
    /// detecting duplicates. It starts at the lowest undelivered ID.
    private var finished: [UInt64] = []
    private var partial: [PartialMessage] = []
    private(set) var byteCount = 0

    var count: Int { partial.count }

    private func isFinished(_ id: UInt64) -> Bool {
        if id < floor { return true }
        guard !finished.isEmpty else { return false }
        let bit = id % ProtocolConstants.messageWindow
        return finished[Int(bit >> 6)] >> (bit & 63) & 1 == 1
    }

    private mutating func finish(_ id: UInt64) {
        if id == floor, finished.isEmpty {
            floor += 1
            return
        }
        if finished.isEmpty {
            finished = Array(repeating: 0, count: Int(ProtocolConstants.messageWindow / 64))
        }
        let bit = id % ProtocolConstants.messageWindow
        finished[Int(bit >> 6)] |= 1 << (bit & 63)
        while isFinished(floor) {
            let bit = floor % ProtocolConstants.messageWindow
            finished[Int(bit >> 6)] &= ~(1 << (bit & 63))
            floor += 1
        }
    }

    /// Adds a received fragment to the message being reassembled. `room` is the number of bytes
    /// that a new message may allocate.
    mutating func accept(
        _ fragment: IncomingFragment, from buffer: [UInt8], room: Int
    ) -> FragmentVerdict {
        guard fragment.id < floor + ProtocolConstants.messageWindow else { return .forbidden }
        if isFinished(fragment.id) { return .known }
        if fragment.byteCount == fragment.totalByteCount,
            !partial.contains(where: { $0.id == fragment.id })
        {
            finish(fragment.id)
            return .whole(Array(buffer[fragment.start..<fragment.start + fragment.byteCount]))
        }
        var index = partial.firstIndex { $0.id == fragment.id }
        if index == nil {
            guard fragment.totalByteCount <= room else { return .refused }
            byteCount += fragment.totalByteCount
            index = partial.count
            partial.append(
                PartialMessage(
                    id: fragment.id, bytes: Array(repeating: 0, count: fragment.totalByteCount),
                    uncompressedByteCount: fragment.uncompressedByteCount))
        }
        guard let index, partial[index].bytes.count == fragment.totalByteCount,
            partial[index].uncompressedByteCount == fragment.uncompressedByteCount
        else { return .forbidden }
        let range = fragment.offset..<fragment.offset + fragment.byteCount
        guard partial[index].hasRoom(for: range) else { return .refused }
        guard partial[index].cover(range) else { return .known }
        copyBytes(
            buffer, from: fragment.start, count: fragment.byteCount, into: &partial[index].bytes,
            at: fragment.offset)
        return deliverIfWhole(index)
    }

    /// Rebuilds a lost message fragment from a parity frame (forward error correction). Returns
    /// `known` if the frame does not help.
    mutating func accept(_ parity: ParityFrame) -> FragmentVerdict {
        guard parity.id < floor + ProtocolConstants.messageWindow else { return .forbidden }
        if isFinished(parity.id) { return .known }
        guard let index = partial.firstIndex(where: { $0.id == parity.id }) else {
            // The parity of a single-fragment message is a copy of the message.
            guard parity.bytes.count == parity.totalByteCount else { return .known }
            finish(parity.id)
            return .whole(parity.bytes)
        }
        guard partial[index].bytes.count == parity.totalByteCount,
            partial[index].uncompressedByteCount == 0
        else { return .forbidden }
        guard let gap = partial[index].onlyGap(in: parity.protected.range),
            gap.count <= parity.protected.width, partial[index].hasRoom(for: gap)
        else { return .known }
        parity.protected.repair(gap, of: &partial[index].bytes, parity: parity.bytes)
        _ = partial[index].cover(gap)
        return deliverIfWhole(index)
    }

    private mutating func deliverIfWhole(_ index: Int) -> FragmentVerdict {
        guard partial[index].front == partial[index].bytes.count else { return .kept }
        let message = partial.remove(at: index)
        byteCount -= message.bytes.count
        finish(message.id)
        return .whole(message.bytes)
    }
}
