import Primitives

/// Limits the PCRE2 matching steps that a tokenizer's patterns may spend on one text: a fixed
/// allowance plus some per byte. Real patterns need a few steps per byte, but a malicious one can
/// double its work with every letter of a word.
///
/// PCRE2 does not report how many steps a match took. Each match therefore starts with a small free
/// limit, and is retried with four times the limit until it finishes.
struct PatternBudget {
    static let freeStepCount: UInt32 = 32
    private static let stepsPerByte = 32

    private var left: Int
    /// Whether a tokenizer's regular expression hit its step limit, in which case the text was
    /// split differently than the tokenizer intends.
    private(set) var isSpent = false

    init(byteCount: Int) {
        left = Int(Limits.patternMatchStepCount) / 4 + Self.stepsPerByte * byteCount
    }

    /// Retries a regular expression match with a growing step limit until it finishes. Returns nil
    /// if the step budget for the text being tokenized runs out.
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
