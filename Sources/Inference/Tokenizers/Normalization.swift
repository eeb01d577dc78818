import CUTF8Proc
import Primitives

/// A tokenizer's normalization step, applied to text before it is split into words. model-format.md
/// specifies the steps.
public enum Normalization: Hashable, Sendable {
    /// A normalization step that converts text to Unicode NFC, canonical composition (UAX #15).
    case composed
    /// A normalization step that converts text to Unicode NFD, canonical decomposition.
    case decomposed
    /// A normalization step that converts text to Unicode NFKC, compatibility composition.
    case compatiblyComposed
    /// A normalization step that converts text to Unicode NFKD, compatibility decomposition.
    case compatiblyDecomposed
    /// A normalization step that replaces each character with the first character of its Unicode
    /// decomposition (NFD), as llama.cpp does for WordPiece.
    case baseCharacters
    /// A normalization step that lowercases each character, regardless of context.
    case lowercased
    /// A normalization step that removes accents: the nonspacing marks of Unicode category Mn.
    case withoutAccents
    /// A normalization step that removes all combining marks (Unicode category M).
    case withoutMarks
    /// A normalization step that removes control, format and private-use characters (Unicode
    /// categories Cc, Cf and Co), U+FFFD and U+0000, except for whitespace.
    case withoutControls
    /// BERT's text cleanup step, which removes control, format and private-use characters (Unicode
    /// categories Cc, Cf and Co), U+FFFD and U+0000, and turns whitespace into spaces.
    case cleaned
    /// A normalization step that puts spaces around CJK ideographs.
    case spacedIdeographs
    /// A normalization step that removes leading or trailing whitespace, or both.
    case trimmed(left: Bool, right: Bool)
    /// A normalization step that prepends a string to the text, unless the text is empty.
    case prefixed(String)
    /// A normalization step that replaces every occurrence of one string with another.
    case replaced(String, by: String)
    /// A normalization step that replaces every match of a regular expression with a string.
    case replacedMatches(String, by: String)
    /// A normalization step that applies SentencePiece's precompiled character replacement table.
    case replacedByTable([UInt8], TableReading)

    /// How the keys of SentencePiece's character replacement table are matched against text during
    /// normalization.
    public enum TableReading: UInt8, Hashable, Sendable {
        /// Normalization replaces the longest key of the replacement table that matches at each
        /// position, as SentencePiece and llama.cpp do.
        case longest = 0
        /// The way Hugging Face's tokenizers library applies a normalization table: a grapheme
        /// cluster (UAX #29) shorter than six bytes is replaced as a whole if a key is a prefix of
        /// it, using the shortest such key. Otherwise each character is looked up separately.
        case clusters = 1
    }
}

/// A tokenizer's normalization steps, compiled and ready to run.
struct Normalizer: Sendable {
    /// A tokenizer normalization step with its compiled regular expression or replacement table, if
    /// it has one.
    private struct Step: Sendable {
        var rule: Normalization
        var pattern: CompiledPattern?
        var table: CharacterMap?
    }

    private let steps: [Step]

    init(_ rules: [Normalization]) throws(TokenizerError) {
        var steps: [Step] = []
        for rule in rules {
            switch rule {
            case .replacedMatches(let pattern, _):
                steps.append(Step(rule: rule, pattern: try CompiledPattern(pattern)))
            case .replacedByTable(let table, _):
                steps.append(Step(rule: rule, table: try CharacterMap(table)))
            default: steps.append(Step(rule: rule))
            }
        }
        self.steps = steps
    }

    /// Runs a tokenizer's normalization steps on UTF-8 text. A step is skipped if its output would
    /// exceed the length limit, and regular expression matches are left unchanged once the matching
    /// `budget` runs out.
    func normalized(_ text: ArraySlice<UInt8>, budget: inout PatternBudget) -> [UInt8] {
        let limit = Limits.normalizedByteCount(of: text.count)
        var text = Array(text)
        for step in steps {
            let result = apply(step, to: text, limit: limit, &budget)
            if let result, result.count <= limit { text = result }
        }
        return text
    }

    /// Applies one tokenizer normalization step to `text`. If the result is too long, returns
    /// either nil or more than `limit` bytes. Steps whose output can grow without bound check the
    /// limit before each replacement.
    private func apply(
        _ step: Step, to text: [UInt8], limit: Int, _ budget: inout PatternBudget
    ) -> [UInt8]? {
        switch step.rule {
        case .composed: UnicodeText.normalized(text, .composed)
        case .decomposed: UnicodeText.normalized(text, .decomposed)
        case .compatiblyComposed: UnicodeText.normalized(text, .compatiblyComposed)
        case .compatiblyDecomposed: UnicodeText.normalized(text, .compatiblyDecomposed)
        case .baseCharacters:
            UnicodeText.mapped(text) { UnicodeText.decomposition(of: $0).prefix(1) }
        case .lowercased: UnicodeText.mapped(text) { UnicodeText.lowercased($0)[...] }
        case .withoutAccents: UnicodeText.filtered(text) { !UnicodeText.isNonspacingMark($0) }
        case .withoutMarks: UnicodeText.filtered(text) { !UnicodeText.isMark($0) }
        case .withoutControls:
            UnicodeText.filtered(text) { character in
                UnicodeText.isWhitespace(character)
                    || character.value != 0 && character.value != 0xFFFD
                        && !UnicodeText.isAssignedControl(character)
            }
        case .cleaned: cleaned(text)
        case .spacedIdeographs:
            UnicodeText.mapped(text) { UnicodeText.isIdeograph($0) ? [" ", $0, " "] : [$0] }
        case .trimmed(let left, let right): UnicodeText.trimmed(text, left: left, right: right)
        case .prefixed(let prefix): text.isEmpty ? text : Array(prefix.utf8) + text
        case .replaced(let old, let new):
            replaced(Array(old.utf8), by: Array(new.utf8), in: text, limit: limit)
        case .replacedMatches(_, let new):
            replaced(step.pattern, by: Array(new.utf8), in: text, limit: limit, &budget)
        case .replacedByTable(_, let reading):
            step.table?.replaced(text, reading, limit: limit)
        }
    }

    /// Removes control characters and turns whitespace into spaces, like the `clean_text` option of
    /// Hugging Face's `BertNormalizer`.
    private func cleaned(_ text: [UInt8]) -> [UInt8] {
        UnicodeText.mapped(text) { character in
            if character == "\t" || character == "\n" || character == "\r" { return [" "] }
            if character.value == 0 || character.value == 0xFFFD { return [] }
            if UnicodeText.isAssignedControl(character) { return [] }
            return UnicodeText.isWhitespace(character) ? [" "] : [character]
        }
    }

    private func replaced(
        _ old: [UInt8], by new: [UInt8], in text: [UInt8], limit: Int
    ) -> [UInt8]? {
        guard let first = old.first, text.contains(first) else { return text }
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        var index = 0
        while index < text.count {
            if text[index] == first, text[index...].starts(with: old) {
                guard result.count + new.count <= limit else { return nil }
                result += new
                index += old.count
            } else {
                result.append(text[index])
                index += 1
            }
        }
        return result
    }

    private func replaced(
        _ pattern: CompiledPattern?, by new: [UInt8], in text: [UInt8], limit: Int,
        _ budget: inout PatternBudget
    ) -> [UInt8]? {
        var result: [UInt8] = []
        var end = 0
        _ = pattern?.forEachMatch(in: text, 0..<text.count, &budget) { match in
            guard result.count <= limit else { return }
            result += text[end..<match.lowerBound]
            result += new
            end = match.upperBound
        }
        return result + text[end...]
    }
}

/// SentencePiece's precompiled replacement table (`NormalizerSpec.precompiled_charsmap`): a
/// double-array trie (Yata et al. 2007) over the bytes of the keys, followed by the replacements.
///
/// The first four bytes give the size of the trie, which consists of little-endian 32-bit units. In
/// a unit, bits 0 to 7 and 31 are the label, and bit 8 marks the end of a key. Bits 10 to 30 are
/// the offset of the children, multiplied by 256 if bit 9 is set. The unit at that offset holds the
/// key's value: the position of its zero-terminated replacement in the data after the trie.
struct CharacterMap: Sendable {
    private let units: [UInt32]
    private let replacements: [UInt8]

    /// Parses SentencePiece's precompiled replacement table. Throws if its trie extends past the
    /// end of `bytes`, or its replacements are not UTF-8.
    init(_ bytes: [UInt8]) throws(TokenizerError) {
        var reader = ByteReader(bytes)
        var units: [UInt32] = []
        do throws(WireError) {
            let byteCount = Int(try reader.readUInt32())
            guard byteCount % 4 == 0, byteCount <= reader.remaining else { throw .invalid }
            units.reserveCapacity(byteCount / 4)
            for _ in 0..<byteCount / 4 { units.append(try reader.readUInt32()) }
        } catch {
            throw .invalid(
                place: "replacement table", expected: "a length followed by a trie of that length",
                found: "\(bytes.count) malformed bytes")
        }
        self.units = units
        replacements = Array(bytes[reader.index...])
        guard String(validating: replacements, as: UTF8.self) != nil else {
            throw .invalid(
                place: "replacement table", expected: "UTF-8 after the trie",
                found: "invalid UTF-8")
        }
    }

    /// Finds the longest key of a normalization table that is a prefix of `text`, and returns its
    /// replacement and length.
    func longest(_ text: ArraySlice<UInt8>) -> (replacement: ArraySlice<UInt8>, byteCount: Int)? {
        var found: (value: UInt32, byteCount: Int)?
        forEachKey(text) { value, byteCount in
            found = (value, byteCount)
            return true
        }
        guard let found, let replacement = replacement(at: found.value) else { return nil }
        return (replacement, found.byteCount)
    }

    /// Finds the shortest key of a normalization table that is a prefix of `text`, and returns its
    /// replacement.
    func shortest(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        var found: UInt32?
        forEachKey(text) { value, _ in
            found = value
            return false
        }
        return found.flatMap { replacement(at: $0) }
    }

    /// Calls `body` with each key of a normalization table that is a prefix of `text`, shortest
    /// first, until it returns false. Keys that end in the middle of a character are skipped.
    private func forEachKey(
        _ text: ArraySlice<UInt8>, _ body: (_ value: UInt32, _ byteCount: Int) -> Bool
    ) {
        guard let root = units.first else { return }
        var place = Int(Self.offset(root))
        for (index, byte) in text.enumerated() {
            place ^= Int(byte)
            guard byte != 0, place < units.count, units[place] & 0x8000_00FF == UInt32(byte) else {
                return
            }
            let unit = units[place]
            place ^= Int(Self.offset(unit))
            let end = text.startIndex + index + 1
            let isInCharacter = end < text.endIndex && text[end] & 0xC0 == 0x80
            guard unit >> 8 & 1 == 1, !isInCharacter else { continue }
            guard place < units.count, body(units[place] & 0x7FFF_FFFF, index + 1) else { return }
        }
    }

    private static func offset(_ unit: UInt32) -> UInt32 { (unit >> 10) << ((unit & 0x200) >> 6) }

    /// The zero-terminated replacement string at an offset in a normalization table. Nil if a
    /// corrupt table points past its end or into the middle of a character.
    private func replacement(at value: UInt32) -> ArraySlice<UInt8>? {
        let start = Int(value)
        guard start < replacements.count, replacements[start] & 0xC0 != 0x80 else { return nil }
        return replacements[start...].prefix { $0 != 0 }
    }
}

extension CharacterMap {
    /// Normalizes UTF-8 text with SentencePiece's replacement table. Returns nil if the result
    /// would exceed `limit` bytes.
    func replaced(
        _ text: [UInt8], _ reading: Normalization.TableReading, limit: Int
    ) -> [UInt8]? {
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        switch reading {
        case .longest:
            var index = 0
            while index < text.count {
                let found = longest(text[index...])
                let count = found?.byteCount ?? characterByteCount(text[index])
                let new = found?.replacement ?? text[index..<min(text.count, index + count)]
                guard result.count + new.count <= limit else { return nil }
                result += new
                index += count
            }
        case .clusters:
            var isOver = false
            func add(_ new: ArraySlice<UInt8>) {
                isOver = isOver || result.count + new.count > limit
                if !isOver { result += new }
            }
            UnicodeText.forEachCluster(of: text) { cluster in
                if cluster.count < 6, let replacement = shortest(cluster) {
                    return add(replacement)
                }
                for start in characterStarts(cluster) {
                    let end = start + characterByteCount(cluster[start])
                    let character = cluster[start..<min(end, cluster.endIndex)]
                    add(shortest(character) ?? character)
                }
            }
            if isOver { return nil }
        }
        return result
    }

    private func characterByteCount(_ lead: UInt8) -> Int {
        lead < 0xC0 ? 1 : lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4
    }
}

// MARK: Unicode

/// Unicode normalization and character properties, backed by utf8proc. Input must be valid UTF-8.
enum UnicodeText {
    /// A Unicode normalization form: NFC, NFD, NFKC or NFKD.
    enum Form {
        case composed, decomposed, compatiblyComposed, compatiblyDecomposed

        fileprivate var options: utf8proc_option_t {
            let stable = UTF8PROC_STABLE.rawValue
            let compatible = UTF8PROC_COMPAT.rawValue
            return switch self {
            case .composed: utf8proc_option_t(stable | UTF8PROC_COMPOSE.rawValue)
            case .decomposed: utf8proc_option_t(stable | UTF8PROC_DECOMPOSE.rawValue)
            case .compatiblyComposed:
                utf8proc_option_t(stable | compatible | UTF8PROC_COMPOSE.rawValue)
            case .compatiblyDecomposed:
                utf8proc_option_t(stable | compatible | UTF8PROC_DECOMPOSE.rawValue)
            }
        }
    }

    /// Converts UTF-8 text to one of the four Unicode normalization forms (UAX #15).
    static func normalized(_ text: [UInt8], _ form: Form) -> [UInt8] {
        if text.allSatisfy({ $0 < 0x80 }) { return text }
        let options = form.options
        // A character expands to at most 18 (UAX #15, 14), and nearly always to fewer than 4.
        var codes = [Int32](repeating: 0, count: 4 * text.count)
        func decompose() -> Int {
            let room = codes.count
            return unsafe codes.withUnsafeMutableBufferPointer { buffer in
                // Both buffers are used only during the call.
                unsafe text.withUnsafeBufferPointer { source in
                    unsafe utf8proc_decompose(
                        source.baseAddress, source.count, buffer.baseAddress, room, options)
                }
            }
        }
        var count = decompose()
        if count > codes.count {
            codes = [Int32](repeating: 0, count: count)
            count = decompose()
        }
        guard count >= 0 else { return text }
        // Compose the decomposed code points in place.
        count = unsafe codes.withUnsafeMutableBufferPointer { buffer in
            unsafe utf8proc_normalize_utf32(buffer.baseAddress, count, options)
        }
        guard count >= 0 else { return text }
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        for code in codes[..<count] {
            if let character = Unicode.Scalar(UInt32(bitPattern: code)) {
                append(character, to: &result)
            }
        }
        return result
    }

    /// Returns UTF-8 text with each Unicode scalar replaced by the result of `change`.
    static func mapped(
        _ text: [UInt8], _ change: (Unicode.Scalar) -> ArraySlice<Unicode.Scalar>
    ) -> [UInt8] {
        var result: [UInt8] = []
        result.reserveCapacity(text.count)
        for character in String(decoding: text, as: UTF8.self).unicodeScalars {
            for new in change(character) { append(new, to: &result) }
        }
        return result
    }

    static func filtered(_ text: [UInt8], _ isKept: (Unicode.Scalar) -> Bool) -> [UInt8] {
        mapped(text) { isKept($0) ? [$0] : [] }
    }

    static func trimmed(_ text: [UInt8], left: Bool, right: Bool) -> [UInt8] {
        var characters = Array(String(decoding: text, as: UTF8.self).unicodeScalars)[...]
        if left { characters = characters.drop(while: isWhitespace) }
        while right, let last = characters.last, isWhitespace(last) { characters.removeLast() }
        var result: [UInt8] = []
        for character in characters { append(character, to: &result) }
        return result
    }

    /// Calls `body` with each extended grapheme cluster (UAX #29), in order.
    static func forEachCluster(of text: [UInt8], _ body: (ArraySlice<UInt8>) -> Void) {
        var (start, end) = (0, 0)
        var last: Int32?
        var state: Int32 = 0
        for character in String(decoding: text, as: UTF8.self).unicodeScalars {
            let code = Int32(bitPattern: character.value)
            // `state` is used only during the call.
            if let last, unsafe utf8proc_grapheme_break_stateful(last, code, &state) {
                body(text[start..<end])
                start = end
            }
            end += UTF8.width(character)
            last = code
        }
        if start < end { body(text[start..<end]) }
    }

    static func append(_ character: Unicode.Scalar, to text: inout [UInt8]) {
        text.append(contentsOf: UTF8.encode(character).map { Array($0) } ?? [])
    }

    /// The Unicode canonical decomposition (NFD) of one character.
    static func decomposition(of character: Unicode.Scalar) -> ArraySlice<Unicode.Scalar> {
        if character.isASCII { return [character] }
        var text: [UInt8] = []
        append(character, to: &text)
        let decomposed = normalized(text, .decomposed)
        return Array(String(decoding: decomposed, as: UTF8.self).unicodeScalars)[...]
    }

    /// Lowercases like Rust's `char::to_lowercase`, where only U+0130 becomes two characters.
    static func lowercased(_ character: Unicode.Scalar) -> [Unicode.Scalar] {
        if character.value == 0x130 { return ["i", "\u{307}"] }
        let code = utf8proc_tolower(Int32(bitPattern: character.value))
        return [Unicode.Scalar(UInt32(bitPattern: code)) ?? character]
    }

    // MARK: categories

    private static func category(_ character: Unicode.Scalar) -> utf8proc_category_t {
        utf8proc_category(Int32(bitPattern: character.value))
    }

    static func isNonspacingMark(_ character: Unicode.Scalar) -> Bool {
        category(character) == UTF8PROC_CATEGORY_MN
    }

    static func isMark(_ character: Unicode.Scalar) -> Bool {
        [UTF8PROC_CATEGORY_MN, UTF8PROC_CATEGORY_MC, UTF8PROC_CATEGORY_ME]
            .contains(category(character))
    }

    /// Whether a character is in Unicode category C (control, format, private use or surrogate),
    /// excluding unassigned code points.
    static func isAssignedControl(_ character: Unicode.Scalar) -> Bool {
        [
            UTF8PROC_CATEGORY_CC, UTF8PROC_CATEGORY_CF, UTF8PROC_CATEGORY_CO, UTF8PROC_CATEGORY_CS,
        ].contains(category(character))
    }

    /// Whether a character has Unicode's White_Space property.
    static func isWhitespace(_ character: Unicode.Scalar) -> Bool {
        switch character.value {
        case 0x09...0x0D, 0x20, 0x85, 0xA0, 0x1680, 0x2000...0x200A, 0x2028, 0x2029, 0x202F, 0x205F,
            0x3000:
            true
        default: false
        }
    }

    /// Whether `\w` in a regular expression matches the character: letters, marks, decimal digits
    /// and connectors.
    static func isWordCharacter(_ character: Unicode.Scalar) -> Bool {
        if character.isASCII {
            return character.properties.isAlphabetic || character == "_"
                || ("0"..."9").contains(character)
        }
        return [
            UTF8PROC_CATEGORY_LU, UTF8PROC_CATEGORY_LL, UTF8PROC_CATEGORY_LT, UTF8PROC_CATEGORY_LM,
            UTF8PROC_CATEGORY_LO, UTF8PROC_CATEGORY_ND, UTF8PROC_CATEGORY_PC, UTF8PROC_CATEGORY_NL,
        ].contains(category(character)) || isMark(character)
    }

    /// Whether BERT treats the character as a CJK ideograph. The gap at U+2B820 matches the common
    /// implementations.
    static func isIdeograph(_ character: Unicode.Scalar) -> Bool {
        switch character.value {
        case 0x4E00...0x9FFF, 0x3400...0x4DBF, 0x20000...0x2A6DF, 0x2A700...0x2B73F,
            0x2B740...0x2B81F, 0x2B920...0x2CEAF, 0xF900...0xFAFF, 0x2F800...0x2FA1F:
            true
        default: false
        }
    }
}
