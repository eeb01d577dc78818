import CPCRE2
import Primitives

/// A tokenizer's pre-tokenization stage, which splits text into words. Tokens never cross word
/// boundaries.
struct PreTokenizer: Sendable {
    /// The output of pre-tokenization: a text and the byte ranges of its words, in order. Text
    /// outside the ranges is discarded.
    struct Words: Sendable {
        var text: [UInt8]
        var ranges: [Range<Int>]
    }

    /// A pre-tokenizer step with its compiled regular expression, if it has one.
    private struct Step: Sendable {
        var rule: Splitting
        var pattern: CompiledPattern?
    }

    private let steps: [Step]
    private let byteToUnicode = ByteToUnicode()

    init(_ rules: [Splitting]) throws(TokenizerError) {
        var steps: [Step] = []
        for rule in rules {
            switch rule {
            case .pattern(let text, _, _):
                steps.append(Step(rule: rule, pattern: try CompiledPattern(text)))
            case .spacePrefix, .byteToUnicode: steps.append(Step(rule: rule))
            case .spaceMarks:
                let mark = String(decoding: spaceMark, as: UTF8.self)
                steps.append(Step(rule: rule, pattern: try CompiledPattern(mark)))
            }
        }
        self.steps = steps
    }

    /// Pre-tokenizes a run of text between special tokens into words. `startsText` says whether the
    /// run begins the input. Once the regular expression step `budget` runs out, the remainder
    /// becomes one word.
    func words(
        of text: [UInt8], startsText: Bool, budget: inout PatternBudget
    ) -> Words {
        var words = Words(text: text, ranges: text.isEmpty ? [] : [0..<text.count])
        var isConverted = false
        for step in steps {
            switch step.rule {
            case .pattern(_, let behavior, let isInverted):
                cut(&words, by: step.pattern, behavior, isInverted: isInverted, &budget)
            case .spacePrefix:
                words = rewritten(words) { _, word in
                    word.first == UInt8(ascii: " ") ? Array(word) : [UInt8(ascii: " ")] + word
                }
            case .spaceMarks(let prefix, let splits):
                words = rewritten(words) { start, word in
                    let isWanted = prefix == .always || prefix == .first && startsText && start == 0
                    return marked(word, isPrefixed: isWanted)
                }
                if splits {
                    cut(&words, by: step.pattern, .mergedWithNext, isInverted: false, &budget)
                }
            case .byteToUnicode:
                guard !isConverted else { break }
                isConverted = true
                words = rewritten(words) { _, word in byteToUnicode.encode(word) }
            }
        }
        // Characters that later steps added may not map to a byte, and are left unchanged.
        return isConverted
            ? rewritten(words) { _, word in
                byteToUnicode.decode(String(decoding: word, as: UTF8.self)) ?? Array(word)
            } : words
    }

    private func marked(_ word: ArraySlice<UInt8>, isPrefixed: Bool) -> [UInt8] {
        var marked: [UInt8] = []
        marked.reserveCapacity(word.count + 8)
        for byte in word {
            if byte == UInt8(ascii: " ") { marked += spaceMark } else { marked.append(byte) }
        }
        return isPrefixed && !marked.starts(with: spaceMark) ? spaceMark + marked : marked
    }

    private func rewritten(
        _ words: Words, _ change: (_ start: Int, _ word: ArraySlice<UInt8>) -> [UInt8]
    ) -> Words {
        var changed = Words(text: [], ranges: [])
        for range in words.ranges {
            let start = changed.text.count
            changed.text += change(range.lowerBound, words.text[range])
            changed.ranges.append(start..<changed.text.count)
        }
        return changed
    }

    private func cut(
        _ words: inout Words, by pattern: CompiledPattern?, _ behavior: Splitting.Behavior,
        isInverted: Bool, _ budget: inout PatternBudget
    ) {
        var cut: [Range<Int>] = []
        cut.reserveCapacity(words.ranges.count)
        for word in words.ranges {
            var parts = WordParts(behavior)
            var end = word.lowerBound
            // If the matcher hits a limit, the remainder counts as unmatched.
            _ = pattern?.forEachMatch(in: words.text, word, &budget) { match in
                if end < match.lowerBound { parts.add(end..<match.lowerBound, isMatch: isInverted) }
                parts.add(match, isMatch: !isInverted)
                end = match.upperBound
            }
            if end < word.upperBound { parts.add(end..<word.upperBound, isMatch: isInverted) }
            // An empty match splits the text but is not a word.
            cut += parts.ranges.filter { !$0.isEmpty }
        }
        words.ranges = cut
    }
}

/// Forms words from a pre-tokenizer pattern's matches and the text between them, like
/// `SplitDelimiterBehavior` in Hugging Face's tokenizers library.
private struct WordParts {
    private(set) var ranges: [Range<Int>] = []
    private let behavior: Splitting.Behavior
    private var wasMatch = false

    init(_ behavior: Splitting.Behavior) { self.behavior = behavior }

    mutating func add(_ range: Range<Int>, isMatch: Bool) {
        defer { wasMatch = isMatch }
        let joinsLast =
            switch behavior {
            case .isolated, .removed: false
            case .mergedWithPrevious: isMatch && !wasMatch
            case .mergedWithNext: wasMatch && !isMatch
            case .contiguous: isMatch == wasMatch
            }
        if behavior == .removed, isMatch { return }
        if joinsLast, let last = ranges.popLast() {
            ranges.append(last.lowerBound..<range.upperBound)
        } else {
            ranges.append(range)
        }
    }
}

/// A pre-tokenizer step, which further splits the words from the previous step. model-format.md
/// specifies the steps.
public enum Splitting: Hashable, Sendable {
    /// What a pre-tokenizer does with each match of the regular expression that it splits text on.
    public enum Behavior: UInt8, Hashable, Sendable {
        /// The pre-tokenizer makes each match of its split pattern a word of its own.
        case isolated = 0
        /// The pre-tokenizer discards each match of its split pattern.
        case removed = 1
        /// The pre-tokenizer attaches each match of its split pattern to the preceding word.
        case mergedWithPrevious = 2
        /// The pre-tokenizer attaches each match of its split pattern to the following word.
        case mergedWithNext = 3
        /// The pre-tokenizer joins adjacent matches of its split pattern into one word.
        case contiguous = 4
    }

    /// Which words a pre-tokenizer prefixes with SentencePiece's space marker, U+2581.
    public enum MarkPrefix: UInt8, Hashable, Sendable {
        case never = 0
        /// The pre-tokenizer prefixes only the input's first word with SentencePiece's space
        /// marker, U+2581.
        case first = 1
        case always = 2
    }

    /// A pre-tokenizer step that splits text on a PCRE2 regular expression. If inverted, the text
    /// between matches counts as the match.
    case pattern(String, Behavior, isInverted: Bool)
    /// A pre-tokenizer step that adds a space before each word that does not start with one.
    case spacePrefix
    /// A pre-tokenizer step that replaces spaces with SentencePiece's space marker, U+2581, and can
    /// prefix words with it. With `splits`, each marker starts a word.
    case spaceMarks(MarkPrefix, splits: Bool)
    /// A pre-tokenizer step that maps each byte to GPT-2's printable character for it. This affects
    /// how later steps split, because some of those characters are digits.
    case byteToUnicode

    /// A pre-tokenizer step that makes each match of the regular expression `pattern` a word of its
    /// own.
    static func isolating(_ pattern: String) -> Splitting {
        .pattern(pattern, .isolated, isInverted: false)
    }
}

/// A compiled PCRE2 regular expression in Unicode mode. It is immutable, so threads can share it.
///
/// PCRE2's JIT is not used, because it counts steps differently, has its own stack and is not
/// available everywhere. A text that hits a limit would get different IDs on different machines.
/// Without the JIT, splitting takes four to six times as long, and encoding 15 to 45% longer.
final class CompiledPattern: Sendable {
    // Stored as an integer because pointers are not Sendable.
    private let address: UInt

    /// Compiles a tokenizer's regular expression with PCRE2. Throws if `text` is not a valid one.
    init(_ text: String) throws(TokenizerError) {
        let bytes = Array(text.utf8)
        var code: Int32 = 0
        var offset = 0
        let options = UInt32(PCRE2_UTF) | UInt32(PCRE2_UCP) | UInt32(PCRE2_NEVER_BACKSLASH_C)
        // The call copies the pattern.
        let compiled = unsafe bytes.withUnsafeBufferPointer { buffer in
            unsafe pcre2_compile_8(buffer.baseAddress, buffer.count, options, &code, &offset, nil)
        }
        guard let compiled = unsafe compiled else {
            throw .invalid(
                place: "pattern '\(text.prefix(80))'", expected: "a regular expression",
                found: "error \(code) at byte \(offset)")
        }
        address = UInt(bitPattern: compiled)
    }

    deinit { unsafe pcre2_code_free_8(OpaquePointer(bitPattern: address)) }

    /// Calls `body` with each match of this regular expression in `range` of `text`, in order.
    /// Returns false if a PCRE2 limit or the step budget ended the search.
    ///
    /// The pattern cannot see outside `range`. `text` must be UTF-8, and `range` must not split a
    /// character. A match may be empty, except directly after the previous match.
    func forEachMatch(
        in text: [UInt8], _ range: Range<Int>, _ budget: inout PatternBudget,
        _ body: (Range<Int>) -> Void
    ) -> Bool {
        // These are local to this call and freed below.
        let data = unsafe pcre2_match_data_create_8(1, nil)
        let context = unsafe pcre2_match_context_create_8(nil)
        defer {
            unsafe pcre2_match_data_free_8(data)
            unsafe pcre2_match_context_free_8(context)
        }
        _ = unsafe pcre2_set_heap_limit_8(context, Limits.patternMatchKibibytes)
        let code = unsafe OpaquePointer(bitPattern: address)
        return unsafe text[range].withUnsafeBufferPointer { subject in
            func match(from start: Int, _ stepCount: UInt32, isAnchored: Bool) -> Int32? {
                _ = unsafe pcre2_set_match_limit_8(context, stepCount)
                // Without NO_UTF_CHECK every call would validate the whole rest of the text.
                let options = UInt32(PCRE2_NO_UTF_CHECK) | (isAnchored ? PCRE2_ANCHORED : 0)
                let count = unsafe pcre2_match_8(
                    code, subject.baseAddress, subject.count, start, options, data, context)
                return count == PCRE2_ERROR_MATCHLIMIT ? nil : count
            }
            func place(behind place: Int) -> Int {
                var next = place + 1
                // Skips the continuation bytes of a character (10xxxxxx).
                while next < subject.count, unsafe subject[next] & 0xC0 == 0x80 { next += 1 }
                return next
            }
            /// Finds the next regular expression match within the step budget. PCRE2 restarts its
            /// step count at each starting position, so if any position needs more than a small
            /// free allowance, each is tried and charged separately.
            func search(from start: Int) -> Int32? {
                let free = PatternBudget.freeStepCount
                if let count = match(from: start, free, isAnchored: false) { return count }
                var start = start
                while true {
                    let count = budget.run { match(from: start, $0, isAnchored: true) }
                    guard count == PCRE2_ERROR_NOMATCH, start < subject.count else { return count }
                    start = place(behind: start)
                }
            }
            var start = 0
            var lastEnd: Int?
            while start <= subject.count, !subject.isEmpty {
                guard !budget.isSpent, let count = search(from: start) else { return false }
                if count == PCRE2_ERROR_NOMATCH { return true }
                // Zero also means a match, with more groups than the output vector can hold.
                guard count >= 0, let bounds = unsafe pcre2_get_ovector_pointer_8(data) else {
                    return false
                }
                // The output vector holds the start and end of the match.
                let (lower, upper) = unsafe (bounds[0], bounds[1])
                guard lower >= start, upper >= lower else { return false }
                if upper == lower, upper == lastEnd {
                    start = place(behind: start)
                    continue
                }
                body(range.lowerBound + lower..<range.lowerBound + upper)
                (start, lastEnd) = (upper, upper)
            }
            return true
        }
    }
}
