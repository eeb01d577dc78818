/// An error in decoding bytes from the network. Callers count it and drop the input.
public enum WireError: Error, Hashable, Sendable {
    /// A decoding error: the message ended in the middle of a field.
    case truncated
    /// A decoding error: a field has a value that the wire format forbids.
    case invalid
    /// A decoding error: a count or a length in the message is over its limit.
    case overLimit
    /// A decoding error: extra bytes follow the message's last field.
    case trailing
}

/// Decodes the fields of a network message in order. Integers are little-endian, and every read is
/// bounds-checked.
public struct ByteReader: Sendable {
    private let bytes: [UInt8]
    public private(set) var index: Int
    private let end: Int

    public init(_ bytes: [UInt8]) {
        self.bytes = bytes
        index = 0
        end = bytes.count
    }

    public init(_ bytes: ArraySlice<UInt8>) { self.init(Array(bytes)) }

    public var remaining: Int { end - index }
    public var isAtEnd: Bool { index == end }

    /// Ends the decoding of a message. Throws `.trailing` if any of its bytes are unread.
    public func finish() throws(WireError) { guard isAtEnd else { throw .trailing } }

    public mutating func readUInt8() throws(WireError) -> UInt8 {
        guard index < end else { throw .truncated }
        defer { index += 1 }
        return bytes[index]
    }

    public mutating func readUInt16() throws(WireError) -> UInt16 { try readInteger() }
    public mutating func readUInt32() throws(WireError) -> UInt32 { try readInteger() }
    public mutating func readUInt64() throws(WireError) -> UInt64 { try readInteger() }

    private mutating func readInteger<Value: FixedWidthInteger & UnsignedInteger>()
        throws(WireError) -> Value
    {
        let byteCount = Value.bitWidth / 8
        guard remaining >= byteCount else { throw .truncated }
        var value: Value = 0
        for offset in 0..<byteCount { value |= Value(bytes[index + offset]) << Value(8 * offset) }
        index += byteCount
        return value
    }

    /// Reads a varint: an unsigned LEB128 number of at most ten bytes, which must be in its
    /// shortest form.
    public mutating func readVarint() throws(WireError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: 0, through: 63, by: 7) {
            let byte = try readUInt8()
            if shift == 63, byte > 1 { throw .invalid }
            value |= UInt64(byte & 0x7F) << UInt64(shift)
            if byte & 0x80 == 0 {
                if byte == 0, shift > 0 { throw .invalid }
                return value
            }
        }
        throw .invalid
    }

    /// Reads a varint count of at most `limit`.
    public mutating func readCount(limit: Int) throws(WireError) -> Int {
        let value = try readVarint()
        guard value <= UInt64(limit) else { throw .overLimit }
        return Int(value)
    }

    public mutating func readBytes(_ count: Int) throws(WireError) -> [UInt8] {
        guard count >= 0, remaining >= count else { throw .truncated }
        defer { index += count }
        return Array(bytes[index..<index + count])
    }

    /// Reads a varint length of at most `limit`, then that many bytes.
    public mutating func readBlob(limit: Int) throws(WireError) -> [UInt8] {
        try readBytes(try readCount(limit: limit))
    }

    /// Reads a length-prefixed string, which must be valid UTF-8.
    public mutating func readString(limit: Int) throws(WireError) -> String {
        guard let text = String(validating: try readBlob(limit: limit), as: UTF8.self) else {
            throw .invalid
        }
        return text
    }

    public mutating func readRemaining() -> [UInt8] {
        defer { index = end }
        return Array(bytes[index..<end])
    }

    public mutating func read32<Value: Bytes32Value>(_ type: Value.Type) throws(WireError) -> Value
    {
        guard remaining >= 32 else { throw .truncated }
        defer { index += 32 }
        return Value(Bytes32(bytes[index..<index + 32]))
    }

    /// Reads a 19-byte address: the family (4 or 6), 16 address bytes and the port.
    public mutating func readAddress() throws(WireError) -> PeerAddress {
        let family = try readUInt8()
        let high = UInt64(bigEndian: try readUInt64())
        let low = UInt64(bigEndian: try readUInt64())
        let address = PeerAddress(high: high, low: low, port: try readUInt16())
        guard family == (address.isIPv4 ? 4 : 6) else { throw .invalid }
        return address
    }
}
