/// A 32-byte value stored as four words, so that tables can compare and hash it without
/// indirection.
///
/// The first byte on the wire is the most significant byte of `first`, so word order and byte order
/// agree.
public struct Bytes32: Hashable, Comparable, Sendable {
    public var first: UInt64
    public var second: UInt64
    public var third: UInt64
    public var fourth: UInt64

    public init(first: UInt64, second: UInt64, third: UInt64, fourth: UInt64) {
        self.first = first
        self.second = second
        self.third = third
        self.fourth = fourth
    }

    public static let zero = Bytes32(first: 0, second: 0, third: 0, fourth: 0)

    /// Creates a 32-byte value, such as an ID or digest. Traps unless `bytes` has exactly 32
    /// elements.
    @inlinable
    public init(_ bytes: some Collection<UInt8>) {
        precondition(bytes.count == 32)
        self = .zero
        // Shift each byte in from the low end of the four words.
        for byte in bytes {
            first = first << 8 | second >> 56
            second = second << 8 | third >> 56
            third = third << 8 | fourth >> 56
            fourth = fourth << 8 | UInt64(byte)
        }
    }

    /// Draws 32 pseudorandom bytes, for tests, DHT lookup targets and simulated keys.
    public init(random: inout SeededRandom) {
        self.init(
            first: random.next(), second: random.next(), third: random.next(), fourth: random.next()
        )
    }

    public var bytes: [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 32)
        for index in 0..<8 {
            let shift = UInt64(56 - 8 * index)
            bytes[index] = UInt8(truncatingIfNeeded: first >> shift)
            bytes[index + 8] = UInt8(truncatingIfNeeded: second >> shift)
            bytes[index + 16] = UInt8(truncatingIfNeeded: third >> shift)
            bytes[index + 24] = UInt8(truncatingIfNeeded: fourth >> shift)
        }
        return bytes
    }

    @inline(always)
    public static func < (left: Bytes32, right: Bytes32) -> Bool {
        if left.first != right.first { return left.first < right.first }
        if left.second != right.second { return left.second < right.second }
        if left.third != right.third { return left.third < right.third }
        return left.fourth < right.fourth
    }

    @inline(always)
    public static func ^ (left: Bytes32, right: Bytes32) -> Bytes32 {
        Bytes32(
            first: left.first ^ right.first, second: left.second ^ right.second,
            third: left.third ^ right.third, fourth: left.fourth ^ right.fourth)
    }

    /// The number of leading zero bits in a 32-byte value, from 0 to 256.
    public var leadingZeroBitCount: Int {
        if first != 0 { return first.leadingZeroBitCount }
        if second != 0 { return 64 + second.leadingZeroBitCount }
        if third != 0 { return 128 + third.leadingZeroBitCount }
        return 192 + fourth.leadingZeroBitCount
    }

    /// The 32-byte value as 64 lowercase hexadecimal digits.
    public var hexadecimal: String { Primitives.hexadecimal(bytes) }

    /// Parses a 32-byte value from exactly 64 hexadecimal digits.
    public init?(hexadecimal text: some StringProtocol) {
        guard let bytes = Primitives.bytes(hexadecimal: text), bytes.count == 32 else { return nil }
        self.init(bytes)
    }
}

/// Encodes bytes as lowercase hexadecimal.
public func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
    let digits = Array("0123456789abcdef".utf8)
    var text: [UInt8] = []
    for byte in bytes {
        text.append(digits[Int(byte >> 4)])
        text.append(digits[Int(byte & 15)])
    }
    return String(decoding: text, as: UTF8.self)
}

/// Decodes hexadecimal. Returns nil for an odd number of digits or any other character.
public func bytes(hexadecimal text: some StringProtocol) -> [UInt8]? {
    var bytes: [UInt8] = []
    var high: UInt8?
    for digit in text.utf8 {
        let value: UInt8
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): value = digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): value = digit - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): value = digit - UInt8(ascii: "A") + 10
        default: return nil
        }
        if let first = high {
            bytes.append(first << 4 | value)
            high = nil
        } else {
            high = value
        }
    }
    return high == nil ? bytes : nil
}
