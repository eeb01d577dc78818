import Primitives

/// What the patterns of a tokenizer may cost for one text, in steps of PCRE2's matcher: some for
/// any text, and some for each of its bytes. Patterns that people use need a few steps for a byte;
/// others can be written that double their work with each letter of a word.
///
/// PCRE2 does not tell how many steps a match took. So each begins with a few, which cost nothing,
/// and is tried again with four times as many where these don't do.
struct PatternBudget {
    static let freeStepCount: UInt32 = 32
    private static let stepsPerByte = 32

    private var left: Int
    /// Whether some match found no end in time: the text is cut into other words then than the
    /// tokenizer's makers meant.
    private(set) var isSpent = false

    init(byteCount: Int) {
        left = Int(Limits.patternMatchStepCount) / 4 + Self.stepsPerByte * byteCount
    }

    /// Calls `match` with more and more steps until it doesn't meet that limit; nil where it always
    /// does.
    mutating func run<Result>(_ match: (_ stepCount: UInt32) -> Result?) -> Result? {
        var stepCount = Self.freeStepCount
        while !isSpent {
            if let result = match(stepCount) { return result }
            left -= Int(stepCount)
            let next = min(4 * stepCount, Limits.patternMatchStepCount)
            isSpent = left <= 0 || next == stepCount
            stepCount = next
        }
        return nil
    }
}
