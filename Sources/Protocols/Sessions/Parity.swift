internal import Primitives

/// The byte range of a message that one parity frame protects against packet loss (see
/// Protocol.md).
///
/// The frame carries the range folded to `width` bytes by XOR. One lost packet leaves a single gap
/// of at most `width` bytes, which the receiver rebuilds at once instead of waiting a round trip
/// for the retransmission.
struct ParityRange {
    var range: Range<Int>
    var width: Int

    /// The byte ranges to protect with XOR parity at the end of a message that was cut into
    /// fragments of at most `width` bytes.
    static func covering(byteCount: Int, width: Int) -> [ParityRange] {
        let span = CongestionSettings.parityFragmentCount * width
        let start = max(0, byteCount - CongestionSettings.parityPacketCount * span)
        return stride(from: start, to: byteCount, by: span).map { lower in
            let range = lower..<min(lower + span, byteCount)
            return ParityRange(range: range, width: min(width, range.count))
        }
    }

    /// Computes the parity of a message's protected byte range by XORing its slices of `width`
    /// bytes.
    func fold(_ message: [UInt8], into folded: inout [UInt8]) {
        let source = message.span
        var target = folded.mutableSpan
        for lower in stride(from: range.lowerBound, to: range.upperBound, by: width) {
            for index in 0..<min(width, range.upperBound - lower) {
                target[index] ^= source[lower + index]
            }
        }
    }

    /// Rebuilds the only missing bytes in a message's protected range from its XOR parity. The
    /// missing bytes must still be zero.
    func repair(_ gap: Range<Int>, of message: inout [UInt8], parity: [UInt8]) {
        precondition(gap.count <= width && parity.count == width)
        var missing = parity
        fold(message, into: &missing)
        for index in gap { message[index] = missing[(index - range.lowerBound) % width] }
    }
}

/// A frame with the XOR parity of part of a message, from which the receiver can rebuild one lost
/// fragment.
struct ParityFrame {
    var id: UInt64
    var totalByteCount: Int
    var protected: ParityRange
    var bytes: [UInt8]

    init(_ protected: ParityRange, of message: [UInt8], id: UInt64) {
        (self.id, totalByteCount, self.protected) = (id, message.count, protected)
        bytes = Array(repeating: 0, count: protected.width)
        protected.fold(message, into: &bytes)
    }

    /// Parses a parity frame (forward error correction) from a packet, starting after its type
    /// byte.
    init(from reader: inout FrameReader) throws(WireError) {
        id = try reader.readVarint()
        totalByteCount = try reader.readCount(limit: Limits.messageByteCount)
        let offset = try reader.readCount(limit: totalByteCount)
        let length = try reader.readCount(limit: totalByteCount - offset)
        let width = try reader.readCount(limit: length)
        guard width > 0, length <= ProtocolConstants.parityFoldCount * width else { throw .invalid }
        protected = ParityRange(range: offset..<offset + length, width: width)
        bytes = try reader.readBytes(width)
    }

    func write(into writer: inout PacketWriter) {
        writer.put(FrameKind.parity)
        writer.put(varint: id)
        for field in [totalByteCount, protected.range.lowerBound, protected.range.count] {
            writer.put(varint: UInt64(field))
        }
        writer.put(varint: UInt64(protected.width))
        writer.put(bytes)
    }
}
