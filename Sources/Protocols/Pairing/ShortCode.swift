internal import Identity
internal import Primitives

/// A code of 12 digits that a person can type, such as `1234-5678-9012`. The first four are public,
/// and select an offer. The other eight are the password.
public struct ShortCode: Hashable, Sendable, CustomStringConvertible {
    public static let digitCount = 12
    static let selectorCount: UInt64 = 10_000
    private static let passwordCount: UInt64 = 100_000_000

    private let number: UInt64

    /// A code with a password from a uniformly random number. The modulo bias is below 2^-37.
    init(selector: UInt16, randomness: UInt64) {
        number = UInt64(selector) * Self.passwordCount + randomness % Self.passwordCount
    }

    /// Reads a code whatever its spaces and punctuation, also with `bored join` before it.
    public init?(in text: String) {
        let characters = Self.characters(in: text)
        let digits = characters.compactMap(\.digit)
        guard characters.count == Self.digitCount, digits.count == Self.digitCount else {
            return nil
        }
        number = digits.reduce(0) { $0 * 10 + $1 }
    }

    /// Whether a text is mostly digits, and so is a short code or a mistyped one.
    public static func isMeant(by text: String) -> Bool {
        let characters = characters(in: text)
        return characters.count <= 2 * digitCount
            && 2 * characters.compactMap(\.digit).count > characters.count
    }

    /// The letters and digits of a text, without a command before them.
    private static func characters(in text: String) -> Substring {
        var rest = text.prefix(Limits.invitationCharacterCount).lowercased()
            .filter { $0.isLetter || $0.isNumber }[...]
        for word in ["sudo", "bored", "join"] where rest.hasPrefix(word) {
            rest = rest.dropFirst(word.count)
        }
        return rest
    }

    public var selector: UInt16 { UInt16(number / Self.passwordCount) }

    /// All of the digits, in ASCII.
    var digits: [UInt8] {
        let text = Array(String(number).utf8)
        return repeatElement(UInt8(ascii: "0"), count: Self.digitCount - text.count) + text
    }

    public var description: String {
        let digits = digits
        return stride(from: 0, to: Self.digitCount, by: 4)
            .map { String(decoding: digits[$0..<$0 + 4], as: UTF8.self) }.joined(separator: "-")
    }

    public static func == (left: ShortCode, right: ShortCode) -> Bool {
        isSameSecret(left.digits, right.digits)
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(number) }
}

extension Character {
    /// The value of a decimal digit of any script, such as a full-width one.
    fileprivate var digit: UInt64? {
        guard unicodeScalars.first?.properties.numericType == .decimal else { return nil }
        return wholeNumberValue.map { UInt64($0) }
    }
}
