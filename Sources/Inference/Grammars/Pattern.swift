import Primitives

/// The syntax tree of a regular expression, in the subset common to ECMAScript and Python.
indirect enum Pattern: Hashable, Sendable {
    case set(CharacterSet)
    case sequence([Pattern])
    case choice([Pattern])
    case repetition(Pattern, minimum: Int, maximum: Int?)
    /// The regular expression anchors `^` and `$`, which match at the start and the end of the
    /// text.
    case start
    case end
}

/// An error for an invalid or unsupported regular expression in a JSON Schema. `reason` completes a
/// sentence about the pattern, such as "has an unmatched ')'".
struct PatternError: Error, Hashable {
    let reason: String
}

/// The regular expressions that a JSON string must match, and those that it must not. A pattern's
/// leading lookaheads become separate entries.
struct PatternRules: Hashable, Sendable {
    var matched: [Pattern] = []
    var avoided: [Pattern] = []

    init() {}

    var isEmpty: Bool { matched.isEmpty && avoided.isEmpty }

    mutating func add(_ other: PatternRules) {
        for pattern in other.matched where !matched.contains(pattern) { matched.append(pattern) }
        for pattern in other.avoided where !avoided.contains(pattern) { avoided.append(pattern) }
    }

    init(_ text: String) throws(PatternError) {
        guard text.utf8.count <= Limits.patternByteCount else {
            throw PatternError(reason: "has more than \(Limits.patternByteCount) bytes")
        }
        var parser = PatternParser(text)
        let pattern = try parser.parse()
        matched = [pattern] + parser.followed
        avoided = parser.notFollowed
    }
}

/// A recursive-descent parser for regular expressions.
private struct PatternParser {
    private let scalars: [Unicode.Scalar]
    private var index = 0
    private var depth = 0
    /// The positive (`(?=…)`) and negative (`(?!…)`) lookaheads at the start of a regular
    /// expression.
    private(set) var followed: [Pattern] = []
    private(set) var notFollowed: [Pattern] = []

    init(_ text: String) { scalars = Array(text.unicodeScalars) }

    mutating func parse() throws(PatternError) -> Pattern {
        let conditionCount = try parseConditions()
        let pattern = try choice()
        guard index == scalars.count else { throw PatternError(reason: "has an unmatched ')'") }
        if conditionCount > 0, case .choice = pattern {
            throw PatternError(reason: "combines a lookahead with top-level alternatives")
        }
        return conditionCount > 0 ? .sequence([.start, pattern]) : pattern
    }

    /// Parses the lookaheads directly after a regular expression's leading `^`, which apply to the
    /// whole text, and returns their number.
    private mutating func parseConditions() throws(PatternError) -> Int {
        let start = index
        _ = skip("^")
        var count = 0
        while skip("(?=") || skip("(?!") {
            let isNegative = scalars[index - 1] == "!"
            let condition = Pattern.sequence([.start, try choice()])
            guard skip(")") else { throw PatternError(reason: "is missing a ')'") }
            if isNegative { notFollowed.append(condition) } else { followed.append(condition) }
            count += 1
        }
        // Without `^`, a lookahead could apply at any position.
        if count == 0 || scalars[start] != "^" { index = start }
        if count > 0, scalars[start] != "^" {
            throw PatternError(reason: "has a lookahead that doesn't follow a leading '^'")
        }
        return count
    }

    private mutating func skip(_ text: String) -> Bool {
        let wanted = Array(text.unicodeScalars)
        guard scalars[index...].starts(with: wanted) else { return false }
        index += wanted.count
        return true
    }

    private mutating func next() throws(PatternError) -> Unicode.Scalar {
        guard index < scalars.count else { throw PatternError(reason: "ends unexpectedly") }
        index += 1
        return scalars[index - 1]
    }

    private mutating func choice() throws(PatternError) -> Pattern {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Limits.nestingDepth else {
            throw PatternError(reason: "has more than \(Limits.nestingDepth) levels of groups")
        }
        var ways: [Pattern] = []
        repeat { ways.append(try sequence()) } while skip("|")
        return ways.count == 1 ? ways[0] : .choice(ways)
    }

    private mutating func sequence() throws(PatternError) -> Pattern {
        var parts: [Pattern] = []
        while index < scalars.count, scalars[index] != "|", scalars[index] != ")" {
            let part = try single()
            parts.append(try repeated(part))
        }
        return .sequence(parts)
    }

    private mutating func repeated(_ part: Pattern) throws(PatternError) -> Pattern {
        var part = part
        while index < scalars.count {
            var (minimum, maximum): (Int, Int?) = (0, nil)
            let start = index
            switch scalars[index] {
            case "*": index += 1
            case "+": (index, minimum) = (index + 1, 1)
            case "?": (index, maximum) = (index + 1, 1)
            case "{":
                guard let counts = try counts() else {
                    index = start
                    return part
                }
                (minimum, maximum) = counts
            default: return part
            }
            if part == .start || part == .end {
                throw PatternError(reason: "applies a quantifier to an anchor")
            }
            // Laziness changes what is captured, not whether the text matches.
            _ = skip("?")
            part = .repetition(part, minimum: minimum, maximum: maximum)
        }
        return part
    }

    /// Parses a regular expression quantifier such as `{2}`, `{2,}` or `{2,5}`. Returns nil if the
    /// brace is a literal.
    private mutating func counts() throws(PatternError) -> (Int, Int?)? {
        index += 1
        guard let minimum = number() else {
            // Python reads a quantifier here, and ECMAScript plain text.
            guard skip(","), let most = number(), skip("}") else { return nil }
            throw PatternError(reason: "has '{,\(most)}' instead of '{0,\(most)}'")
        }
        var maximum: Int? = minimum
        if skip(",") { maximum = number() }
        guard skip("}") else { return nil }
        if let maximum, maximum < minimum {
            throw PatternError(
                reason: "has a quantifier whose minimum \(minimum) exceeds its maximum \(maximum)")
        }
        return (minimum, maximum)
    }

    private mutating func number() -> Int? {
        var digits = ""
        while index < scalars.count, ("0"..."9").contains(scalars[index]) {
            digits.unicodeScalars.append(scalars[index])
            index += 1
        }
        return digits.isEmpty ? nil : Int(digits) ?? .max
    }

    private mutating func single() throws(PatternError) -> Pattern {
        switch try next() {
        case "^": return .start
        case "$": return .end
        case ".": return .set(CharacterSet.lineEnds.complement)
        case "[": return .set(try bracketed())
        case "\\": return try escape()
        case "(": return try group()
        case let scalar where "*+?".unicodeScalars.contains(scalar):
            throw PatternError(reason: "has nothing to repeat before '\(scalar)'")
        case let scalar: return .set(CharacterSet([scalar.value...scalar.value]))
        }
    }

    private mutating func group() throws(PatternError) -> Pattern {
        if skip("?") {
            let isNamed = skip("<") || skip("P<")
            if isNamed, index < scalars.count, !"=!".unicodeScalars.contains(scalars[index]) {
                while try next() != ">" {}
            } else if isNamed || !skip(":") {
                let sign = index < scalars.count ? "\(scalars[index])" : ""
                throw PatternError(
                    reason: "has a group that begins with '(?\(isNamed ? "<" : "")\(sign)'")
            }
        }
        let inside = try choice()
        guard skip(")") else { throw PatternError(reason: "is missing a ')'") }
        return inside
    }

    private mutating func escape() throws(PatternError) -> Pattern {
        switch try next() {
        case "A": return .start
        case "Z", "z": return .end
        case let scalar where "bBpPkKG123456789".unicodeScalars.contains(scalar):
            throw PatternError(reason: "has '\\\(scalar)'")
        case let scalar: return .set(try escapedSet(scalar))
        }
    }

    private mutating func escapedSet(_ scalar: Unicode.Scalar) throws(PatternError) -> CharacterSet
    {
        switch scalar {
        case "d": return .digits
        case "D": return CharacterSet.digits.complement
        case "w": return .word
        case "W": return CharacterSet.word.complement
        case "s": return .space
        case "S": return CharacterSet.space.complement
        default:
            let value = try escapedValue(scalar)
            return CharacterSet([value...value])
        }
    }

    private mutating func escapedValue(_ scalar: Unicode.Scalar) throws(PatternError) -> UInt32 {
        switch scalar {
        case "t": return 9
        case "n": return 10
        case "v": return 11
        case "f": return 12
        case "r": return 13
        case "0": return 0
        case "x": return try hexadecimal(digitCount: 2)
        case "u": return try hexadecimal(digitCount: 4)
        case "a"..."z", "A"..."Z", "1"..."9": throw PatternError(reason: "has '\\\(scalar)'")
        default: return scalar.value
        }
    }

    private mutating func hexadecimal(digitCount: Int) throws(PatternError) -> UInt32 {
        var digits = ""
        if digitCount == 4, skip("{") {
            while !skip("}") { digits.unicodeScalars.append(try next()) }
        } else {
            for _ in 0..<digitCount { digits.unicodeScalars.append(try next()) }
        }
        guard let value = UInt32(digits, radix: 16), Unicode.Scalar(value) != nil else {
            throw PatternError(reason: "has the escape '\(digits)', which is not a valid character")
        }
        return value
    }

    /// Parses a regular expression's character class, such as `[a-z]`, after its opening bracket.
    private mutating func bracketed() throws(PatternError) -> CharacterSet {
        let isNegated = skip("^")
        var ranges: [ClosedRange<UInt32>] = []
        var isFirst = true
        while isFirst || !skip("]") {
            // As in Python, a `]` in first position is a literal.
            isFirst = false
            let lower = try bracketedItem()
            guard lower.ranges.count == 1, lower.ranges[0].count == 1,
                index + 1 < scalars.count, scalars[index] == "-", scalars[index + 1] != "]"
            else {
                ranges += lower.ranges
                continue
            }
            index += 1
            let upper = try bracketedItem()
            let first = lower.ranges[0].lowerBound
            guard upper.ranges.count == 1, upper.ranges[0].count == 1,
                first <= upper.ranges[0].lowerBound
            else { throw PatternError(reason: "has an invalid character range") }
            ranges.append(first...upper.ranges[0].lowerBound)
        }
        let set = CharacterSet(ranges)
        return isNegated ? set.complement : set
    }

    private mutating func bracketedItem() throws(PatternError) -> CharacterSet {
        let scalar = try next()
        if scalar == "[", scalars[index...].first == ":" {
            let name = scalars[(index + 1)...].prefix { ("a"..."z").contains($0) }
            if !name.isEmpty, scalars[name.endIndex...].starts(with: ":]".unicodeScalars) {
                let text = String(String.UnicodeScalarView(name))
                throw PatternError(reason: "has the POSIX class '[:\(text):]'")
            }
        }
        guard scalar == "\\" else { return CharacterSet([scalar.value...scalar.value]) }
        let escaped = try next()
        return escaped == "b" ? CharacterSet([8...8]) : try escapedSet(escaped)
    }
}
