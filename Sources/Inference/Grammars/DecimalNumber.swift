import JSON
import Primitives

/// A number stored exactly as decimal digits, for checking a JSON Schema's numeric constraints.
struct DecimalNumber: Hashable, Sendable {
    /// Whether the decimal number is below zero. Zero itself is never negative.
    var isNegative: Bool
    /// The digits before the decimal point, without leading zeros. Zero is a single 0.
    var whole: [UInt8]
    /// The digits after the decimal point, without trailing zeros.
    var fraction: [UInt8]

    static let zero = DecimalNumber(isNegative: false, whole: [0], fraction: [])

    private init(isNegative: Bool, whole: [UInt8], fraction: [UInt8]) {
        (self.isNegative, self.whole, self.fraction) = (isNegative, whole, fraction)
    }

    /// Converts a JSON value to an exact decimal number. Returns nil unless it is a finite number.
    init?(_ value: JSONValue) {
        switch value {
        case .integer(let integer): self.init(text: "\(integer)")
        case .number(let number) where number.isFinite: self.init(text: number.description)
        default: return nil
        }
    }

    /// Parses a decimal number from text: digits with an optional sign, decimal point and exponent.
    private init(text: String) {
        let parts = text.utf8.split { $0 | 32 == UInt8(ascii: "e") }
        let exponent = parts.count > 1 ? Int(String(Substring(parts[1]))) ?? 0 : 0
        let halves = parts[0].split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        func digits(_ text: some Sequence<UInt8>) -> [UInt8] {
            text.filter { $0 != UInt8(ascii: "-") }.map { $0 - UInt8(ascii: "0") }
        }
        whole = digits(halves[0])
        fraction = halves.count > 1 ? digits(halves[1]) : []
        for _ in 0..<max(0, exponent) {
            whole.append(fraction.isEmpty ? 0 : fraction.removeFirst())
        }
        for _ in 0..<max(0, -exponent) {
            fraction.insert(whole.popLast() ?? 0, at: 0)
        }
        while fraction.last == 0 { fraction.removeLast() }
        whole = Array(whole.drop { $0 == 0 })
        if whole.isEmpty { whole = [0] }
        isNegative = text.utf8.first == UInt8(ascii: "-") && (whole != [0] || !fraction.isEmpty)
    }

    var magnitude: DecimalNumber {
        DecimalNumber(isNegative: false, whole: whole, fraction: fraction)
    }

    static func < (left: DecimalNumber, right: DecimalNumber) -> Bool {
        guard left.isNegative == right.isNegative else { return left.isNegative }
        return left.isNegative
            ? right.isSmallerInMagnitude(than: left) : left.isSmallerInMagnitude(than: right)
    }

    private func isSmallerInMagnitude(than other: DecimalNumber) -> Bool {
        guard whole.count == other.whole.count else { return whole.count < other.whole.count }
        return (whole + fraction).lexicographicallyPrecedes(other.whole + other.fraction)
    }

    /// Whether the number is an integer multiple of `step`.
    func isMultiple(of step: NumberStep) -> Bool {
        guard fraction.count <= step.decimalCount else { return false }
        let zeros = Array(repeating: 0 as UInt8, count: step.decimalCount - fraction.count)
        return (whole + fraction + zeros).reduce(0) { (10 * $0 + Int($1)) % step.units } == 0
    }
}

/// The value of JSON Schema's `multipleOf` keyword, stored as the integer `units` divided by 10 to
/// the power of `decimalCount`.
struct NumberStep: Hashable, Sendable {
    var units: Int
    var decimalCount: Int

    /// Creates a JSON Schema `multipleOf` constraint. Returns nil if the number is not positive, or
    /// if its digits, read as an integer, exceed `Limits.numberStepCount`.
    init?(_ number: DecimalNumber) {
        let digits = (number.whole + number.fraction).drop { $0 == 0 }
        guard !number.isNegative, !digits.isEmpty, digits.count <= 4 else { return nil }
        units = digits.reduce(0) { 10 * $0 + Int($1) }
        guard units <= Limits.numberStepCount else { return nil }
        decimalCount = number.fraction.count
    }
}
