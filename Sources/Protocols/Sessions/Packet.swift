internal import Identity
internal import Primitives

/// The transport's constants from Protocol.md, on which both peers of a session must agree.
enum ProtocolConstants {
    static let name = "BoredMesh"
    static let version: UInt8 = 1

    static let dataHeaderByteCount = 16
    static let relayHeaderByteCount = 8
    static let macByteCount = 16
    static let initiationByteCount = 512
    /// The size of a handshake initiation's encrypted payload: a replay counter, the index of the
    /// session to rekey, the node record and zero padding.
    static let initiationPayloadByteCount = 376
    /// The valid sizes of a handshake response: a 12-byte header, 48 bytes of Noise, flags, an
    /// address and a length-prefixed node record.
    static let responseByteCounts = 12 + 48 + 20 + 1...12 + 48 + 20 + 2 + Limits.recordByteCount
    static let cookieByteCount = 64
    static let inquiryByteCount = 352
    static let introductionByteCounts = 13...14 + Limits.recordByteCount

    static let cookieLifetime = Interval.seconds(120)
    static let keyPacketCount: UInt64 = 1 << 60
    /// A session that has carried fewer bytes than this under its current keys counts as quiet, and
    /// rekeys only after an hour.
    static let quietByteCount: UInt64 = 1 << 20

    /// How long a handshake that this node answered is safe from eviction while it awaits the
    /// initiator's confirmation. This allows many round trips.
    static let confirmationTimeout = Interval.seconds(1)

    static let packetThreshold: UInt64 = 3
    static let granularity = Interval.milliseconds(1)
    static let initialRoundTrip = Interval.milliseconds(333)
    static let activationAckDelay = Interval.milliseconds(1)
    static let ackDelay = Interval.milliseconds(5)
    /// The transport's message window: how far a session's message IDs may run ahead of its oldest
    /// unfinished message of the same priority.
    static let messageWindow: UInt64 = 1_024
    static let ackRangeCount = 32
    /// The minimum number of ack frames that repeat a range of packet numbers before it is omitted.
    static let ackRepeatCount = 16
    /// The longest range of message bytes that one XOR parity frame may protect, as a multiple of
    /// the parity's length.
    static let parityFoldCount = 32
    /// The maximum size of a message fragment's frame header: type, flags and five varints.
    static let fragmentHeaderByteCount = 28

    static func prologue(swarm: Digest, responder: NodeID) -> [UInt8] {
        Array(name.utf8) + [version] + swarm.bytes + responder.bytes
    }

    /// The key for mac1, WireGuard's cheap first check of a handshake packet, for packets addressed
    /// to the node with the given public key.
    static func macKey(swarm: Digest, responder key: PublicKey) -> [UInt8] {
        Digest.of(swarm.bytes + key.bytes, for: .handshakeMAC).bytes
    }

    static func cookieKey(swarm: Digest, responder key: PublicKey) -> SealingKey {
        SealingKey(Digest.of(swarm.bytes + key.bytes, for: .cookieKey).bytes)
    }
}

/// The packet type, stored in the first byte of a datagram.
enum PacketKind: UInt8 {
    case initiation = 1
    case response = 2
    case cookie = 3
    case data = 4
    case relayed = 5
    case inquiry = 6
    case introduction = 7
}

/// The types of the frames inside an encrypted data packet, stored in a frame's first byte.
enum FrameKind {
    static let padding: UInt8 = 0
    static let ping: UInt8 = 1
    static let ack: UInt8 = 2
    static let fragment: UInt8 = 3
    static let pathChallenge: UInt8 = 4
    static let pathResponse: UInt8 = 5
    static let record: UInt8 = 6
    static let addressSeen: UInt8 = 7
    static let close: UInt8 = 8
    /// The frame types for acks with a timestamp and for parity (forward error correction). They
    /// are sent only to peers whose node record has the flag `linkAware`.
    static let timedAck: UInt8 = 9
    static let parity: UInt8 = 10
}

extension ByteWriter {
    /// Starts a packet with the common header: kind, version and two zero bytes.
    init(packet kind: PacketKind) {
        self.init(reserving: Limits.datagramByteCount)
        write(kind.rawValue)
        write(ProtocolConstants.version)
        write(UInt16(0))
    }
}

/// Reads a little-endian UInt32 from a datagram. The caller must have checked its length.
func readUInt32(_ bytes: Span<UInt8>, at index: Int) -> UInt32 {
    var value: UInt32 = 0
    for offset in 0..<4 { value |= UInt32(bytes[index + offset]) << UInt32(8 * offset) }
    return value
}

/// Reads a little-endian UInt64 from a datagram. The caller must have checked its length.
func readUInt64(_ bytes: Span<UInt8>, at index: Int) -> UInt64 {
    var value: UInt64 = 0
    for offset in 0..<8 { value |= UInt64(bytes[index + offset]) << UInt64(8 * offset) }
    return value
}

func array(_ bytes: Span<UInt8>, _ range: Range<Int>) -> [UInt8] {
    var copy: [UInt8] = []
    copy.reserveCapacity(range.count)
    for index in range { copy.append(bytes[index]) }
    return copy
}

/// Copies `count` bytes between arrays. Traps if either is too short.
func copyBytes(
    _ source: [UInt8], from start: Int, count: Int, into target: inout [UInt8], at offset: Int
) {
    precondition(count >= 0 && start >= 0 && offset >= 0)
    precondition(count <= source.count - start && count <= target.count - offset)
    guard count > 0 else { return }
    // The preconditions bound both sides, and two arrays never overlap.
    unsafe source.withUnsafeBytes { source in
        unsafe target.withUnsafeMutableBytes { target in
            guard let from = source.baseAddress, let to = target.baseAddress else { return }
            unsafe (to + offset).copyMemory(from: from + start, byteCount: count)
        }
    }
}

/// Builds outgoing data packets in a single buffer that the transport reuses for all of them.
struct PacketWriter {
    var bytes = [UInt8](repeating: 0, count: Limits.datagramByteCount)
    private(set) var count = 0
    private var limit = Limits.datagramByteCount

    /// The bytes left for frames in the packet being built, after reserving space for the
    /// authentication tag.
    var room: Int { limit - 16 - count }

    /// Starts a new data packet by writing its header: type, version, receiver index and counter.
    ///
    /// - Parameter isRelayed: Whether to leave room for the relay header.
    mutating func begin(_ keyIndex: UInt32, counter: UInt64, isRelayed: Bool) {
        count = 0
        limit =
            Limits.datagramByteCount
            - (isRelayed ? ProtocolConstants.relayHeaderByteCount : 0)
        put(PacketKind.data.rawValue)
        put(ProtocolConstants.version)
        put(0)
        put(0)
        put(integer: UInt64(keyIndex), byteCount: 4)
        put(integer: counter, byteCount: 8)
    }

    @inline(always)
    mutating func put(_ byte: UInt8) {
        bytes[count] = byte
        count += 1
    }

    mutating func put(integer value: UInt64, byteCount: Int) {
        for offset in 0..<byteCount {
            put(UInt8(truncatingIfNeeded: value >> UInt64(8 * offset)))
        }
    }

    mutating func put(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            put(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        put(UInt8(rest))
    }

    mutating func put(_ more: [UInt8]) { put(more, from: 0, count: more.count) }

    mutating func put(_ source: [UInt8], from start: Int, count added: Int) {
        copyBytes(source, from: start, count: added, into: &bytes, at: count)
        count += added
    }
}

/// Reads the frames of decrypted packets from a single buffer that the transport reuses for all of
/// them.
struct FrameReader {
    var bytes = [UInt8](repeating: 0, count: Limits.datagramByteCount)
    private(set) var index = 0
    private(set) var end = 0

    mutating func begin(count: Int) {
        index = 0
        end = count
    }

    /// Returns to the first frame of the decrypted packet, so that it can be processed again.
    mutating func rewind() { index = 0 }

    var isAtEnd: Bool { index == end }
    var remaining: Int { end - index }

    mutating func readUInt8() throws(WireError) -> UInt8 {
        guard index < end else { throw .truncated }
        defer { index += 1 }
        return bytes[index]
    }

    mutating func readUInt64() throws(WireError) -> UInt64 {
        guard remaining >= 8 else { throw .truncated }
        var value: UInt64 = 0
        for offset in 0..<8 { value |= UInt64(bytes[index + offset]) << UInt64(8 * offset) }
        index += 8
        return value
    }

    /// Reads a varint from a decrypted packet: unsigned LEB128, which must be in its shortest form.
    mutating func readVarint() throws(WireError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while shift <= 63 {
            let byte = try readUInt8()
            if shift == 63, byte > 1 { throw .invalid }
            value |= UInt64(byte & 0x7F) << shift
            if byte & 0x80 == 0 {
                if byte == 0, shift > 0 { throw .invalid }
                return value
            }
            shift += 7
        }
        throw .invalid
    }

    mutating func readCount(limit: Int) throws(WireError) -> Int {
        let value = try readVarint()
        guard value <= UInt64(limit) else { throw .overLimit }
        return Int(value)
    }

    /// Skips `count` bytes of a decrypted packet and returns the offset at which they start.
    mutating func skip(_ count: Int) throws(WireError) -> Int {
        guard count <= remaining else { throw .truncated }
        defer { index += count }
        return index
    }

    mutating func readBytes(_ count: Int) throws(WireError) -> [UInt8] {
        let start = try skip(count)
        return Array(bytes[start..<start + count])
    }
}
