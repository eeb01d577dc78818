/// A set of Unicode scalars, stored as sorted ranges that neither overlap nor touch.
struct CharacterSet: Hashable, Sendable {
    private(set) var ranges: [ClosedRange<UInt32>] = []

    init() {}

    init(_ ranges: [ClosedRange<UInt32>]) {
        let ranges = ranges.flatMap(Self.withoutSurrogates)
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = self.ranges.last, range.lowerBound <= last.upperBound + 1 {
                let upper = max(last.upperBound, range.upperBound)
                self.ranges[self.ranges.count - 1] = last.lowerBound...upper
            } else {
                self.ranges.append(range)
            }
        }
    }

    init(_ scalars: String.UnicodeScalarView) { self.init(scalars.map { $0.value...$0.value }) }

    private static let scalars: [ClosedRange<UInt32>] = [0...0xD7FF, 0xE000...0x10FFFF]
    static let all = CharacterSet(scalars)
    static let digits = CharacterSet([0x30...0x39])
    static let word = CharacterSet([0x30...0x39, 0x41...0x5A, 0x5F...0x5F, 0x61...0x7A])
    /// The characters that `\s` matches in a regular expression: ECMAScript's whitespace and line
    /// terminators.
    static let space = CharacterSet([
        0x09...0x0D, 0x20...0x20, 0xA0...0xA0, 0x1680...0x1680, 0x2000...0x200A, 0x2028...0x2029,
        0x202F...0x202F, 0x205F...0x205F, 0x3000...0x3000, 0xFEFF...0xFEFF,
    ])
    static let lineEnds = CharacterSet([0x0A...0x0A, 0x0D...0x0D, 0x2028...0x2029])

    func union(_ other: CharacterSet) -> CharacterSet { CharacterSet(ranges + other.ranges) }

    /// The set of all Unicode scalars that are not in this set.
    var complement: CharacterSet {
        var others: [ClosedRange<UInt32>] = []
        var start: UInt32 = 0
        for range in ranges + [0x110000...0x110000] {
            if start < range.lowerBound { others.append(start...range.lowerBound - 1) }
            start = range.upperBound + 1
        }
        return CharacterSet(others)
    }

    private static func withoutSurrogates(
        _ range: ClosedRange<UInt32>
    ) -> [ClosedRange<UInt32>] {
        scalars.filter { $0.overlaps(range) }.map { $0.clamped(to: range) }
    }

    func contains(_ scalar: UInt32) -> Bool {
        var (low, high) = (0, ranges.count)
        while low < high {
            let middle = (low + high) / 2
            if ranges[middle].upperBound < scalar { low = middle + 1 } else { high = middle }
        }
        return low < ranges.count && ranges[low].contains(scalar)
    }
}

/// The UTF-8 encodings of a range of Unicode scalars, as one range of byte values per byte
/// position.
struct ByteRanges: Hashable {
    var bytes: [ClosedRange<UInt8>]

    /// Splits a range of Unicode scalars into parts whose UTF-8 encodings can each be matched with
    /// one range of values per byte position.
    static func split(_ range: ClosedRange<UInt32>) -> [ByteRanges] {
        var result: [ByteRanges] = []
        var pending = [range]
        while let range = pending.popLast() {
            guard let parts = cut(range) else {
                let lower = encoded(range.lowerBound)
                let upper = encoded(range.upperBound)
                result.append(ByteRanges(bytes: zip(lower, upper).map { $0...$1 }))
                continue
            }
            pending += parts
        }
        return result
    }

    /// Splits a range of Unicode scalars in two, or returns nil if its UTF-8 encodings can already
    /// be matched with one range of values per byte position.
    private static func cut(_ range: ClosedRange<UInt32>) -> [ClosedRange<UInt32>]? {
        let (lower, upper) = (range.lowerBound, range.upperBound)
        for limit in [0x7F, 0x7FF, 0xFFFF] as [UInt32] where lower <= limit && limit < upper {
            return [lower...limit, limit + 1...upper]
        }
        guard upper > 0x7F else { return nil }
        for shift in [6, 12, 18] as [UInt32] {
            let mask = (1 << shift) - 1 as UInt32
            guard lower & ~mask != upper & ~mask else { continue }
            if lower & mask != 0 { return [lower...lower | mask, (lower | mask) + 1...upper] }
            if upper & mask != mask {
                return [lower...(upper & ~mask) - 1, upper & ~mask...upper]
            }
        }
        return nil
    }

    private static func encoded(_ value: UInt32) -> [UInt8] {
        Unicode.Scalar(value).map { Array(String($0).utf8) } ?? []
    }
}
