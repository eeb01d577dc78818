/// Encodes text as token IDs and decodes IDs to text. It is built once from a `TokenizerModel` and
/// is immutable.
public final class Tokenizer: Sendable {
    public let model: TokenizerModel
    private let bytePairEncoder: BytePairEncoder
    private let wordPieceEncoder: WordPieceEncoder?
    private let unigramEncoder: UnigramEncoder?
    private let normalizer: Normalizer
    private let preTokenizer: PreTokenizer
    /// The special tokens that are matched in the raw text, and those matched after normalization.
    private let specials: SpecialTokens
    private let normalizedSpecials: SpecialTokens
    /// The control tokens that stay in decoded text even when special tokens are skipped, because
    /// they delimit reasoning or tool calls.
    private let shownIDs: Set<Int>

    /// Builds a tokenizer from its vocabulary and rules. Throws if they are inconsistent, for
    /// example with IDs out of range, mismatched counts or an invalid regular expression.
    public init(_ model: TokenizerModel) throws(TokenizerError) {
        try model.check()
        self.model = model
        bytePairEncoder = BytePairEncoder(model)
        wordPieceEncoder = model.kind == .wordPiece ? WordPieceEncoder(model) : nil
        unigramEncoder = model.kind == .unigram ? UnigramEncoder(model) : nil
        normalizer = try Normalizer(model.normalizations)
        preTokenizer = try PreTokenizer(model.splittings)
        specials = SpecialTokens(model, normalizer, areNormalized: false)
        normalizedSpecials = SpecialTokens(model, normalizer, areNormalized: true)
        shownIDs = model.markIDs
    }

    /// The vocabulary size. All token IDs are less than this.
    public var vocabularyCount: Int { model.tokens.count }

    /// Encodes text as token IDs.
    ///
    /// - `addSpecial`: add the BOS and EOS tokens that the model expects around a text.
    /// - `parseSpecial`: treat spelled-out control tokens such as `<|im_end|>` as tokens rather
    ///   than as plain text. A rendered chat needs this.
    /// - `mark`: the character that was inserted to escape control tokens in user input, which is
    ///   removed again.
    ///
    /// If the tokenizer's regular expressions hit their step limit, the rest of the text is treated
    /// as one word.
    public func encode(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar? = nil
    ) -> [Int] {
        var budget = PatternBudget(byteCount: text.utf8.count)
        return encode(
            text, addSpecial: addSpecial, parseSpecial: parseSpecial, without: mark, &budget)
    }

    /// Encodes text as token IDs, but throws if the tokenizer's regular expressions hit their step
    /// limit, because the model would then see splits that it was not trained on.
    public func encodeWhole(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar? = nil
    ) throws(TokenizerError) -> [Int] {
        var budget = PatternBudget(byteCount: text.utf8.count)
        let ids = encode(
            text, addSpecial: addSpecial, parseSpecial: parseSpecial, without: mark, &budget)
        guard !budget.isSpent else { throw .tooSlow }
        return ids
    }

    private func encode(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar?,
        _ budget: inout PatternBudget
    ) -> [Int] {
        let mark = mark.map { Array(String($0).utf8) } ?? []
        var ids = addSpecial ? model.prefixIDs : []
        let bytes = Array(text.utf8)
        for fragment in specials.fragments(of: bytes[...], parsesControl: parseSpecial) {
            switch fragment {
            case .special(let id): ids.append(id)
            case .plain(let part):
                let startsText = part.startIndex == 0
                appendPlain(
                    part, startsText: startsText, parseSpecial: parseSpecial, without: mark,
                    to: &ids, &budget)
            }
        }
        return addSpecial ? ids + model.suffixIDs : ids
    }

    /// Truncates a sequence of token IDs to `count` tokens, keeping the special tokens that the
    /// tokenizer appends, such as EOS.
    public func shortened(_ ids: [Int], to count: Int) -> [Int] {
        guard ids.count > count else { return ids }
        let end = model.suffixIDs.suffix(count)
        return Array(ids.prefix(count - end.count) + end)
    }

    private func appendPlain(
        _ part: ArraySlice<UInt8>, startsText: Bool, parseSpecial: Bool, without mark: [UInt8],
        to ids: inout [Int], _ budget: inout PatternBudget
    ) {
        let normalized = normalizer.normalized(part, budget: &budget)
        guard !normalizedSpecials.isEmpty else {
            return appendWords(
                of: removing(mark, from: normalized), startsText: startsText, to: &ids, &budget)
        }
        let fragments = normalizedSpecials.fragments(
            of: normalized[...], parsesControl: parseSpecial)
        for fragment in fragments {
            switch fragment {
            case .special(let id): ids.append(id)
            case .plain(let part):
                let isFirst = startsText && part.startIndex == 0
                appendWords(
                    of: removing(mark, from: Array(part)), startsText: isFirst, to: &ids, &budget)
            }
        }
    }

    /// Escapes user input by inserting `mark` into each control token that it spells out, so that
    /// the input stays plain text in a rendered chat and cannot end a message. `encode` removes the
    /// mark. `ids` are user-defined tokens to escape as well.
    public func separated(_ text: String, by mark: Unicode.Scalar, including ids: [Int] = [])
        -> String
    {
        let mark = Array(String(mark).utf8)
        var bytes = Array(text.utf8)
        for tokens in [specials, normalizedSpecials] {
            bytes = tokens.separated(bytes, by: mark, including: ids) ?? bytes
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func removing(_ mark: [UInt8], from text: [UInt8]) -> [UInt8] {
        guard !mark.isEmpty else { return text }
        var rest: [UInt8] = []
        var index = 0
        while index < text.count {
            if text[index...].starts(with: mark) {
                index += mark.count
            } else {
                rest.append(text[index])
                index += 1
            }
        }
        return rest
    }

    private func appendWords(
        of text: [UInt8], startsText: Bool, to ids: inout [Int], _ budget: inout PatternBudget
    ) {
        let words = preTokenizer.words(of: text, startsText: startsText, budget: &budget)
        for range in words.ranges {
            let word = words.text[range]
            switch model.kind {
            case .sentencePiece, .characterPairs:
                bytePairEncoder.append(charactersOf: word, to: &ids)
            case .bytePairs: bytePairEncoder.append(bytesOf: word, to: &ids)
            case .wordPiece: wordPieceEncoder?.append(word, to: &ids)
            case .unigram: unigramEncoder?.append(word, to: &ids)
            }
        }
    }

    /// Decodes token IDs to text. Control tokens are spelled out unless `skipSpecial` is set, which
    /// drops all but those that delimit reasoning and tool calls. Invalid UTF-8 becomes U+FFFD, and
    /// SentencePiece's leading space is removed.
    public func decode(_ ids: [Int], skipSpecial: Bool) -> String {
        var decoder = StreamingDecoder(self, startsText: true, skipSpecial: skipSpecial)
        var text = ""
        for id in ids { text += decoder.append(id) }
        return text + decoder.finish()
    }

    /// Decodes a single token. Control tokens are spelled out, and partial characters become
    /// U+FFFD.
    public func text(of id: Int) -> String {
        String(decoding: bytes(of: id, skipSpecial: false), as: UTF8.self)
    }

    /// The bytes that a token adds to the output. Empty if the ID is outside the vocabulary.
    public func bytes(of id: Int, skipSpecial: Bool) -> [UInt8] {
        guard model.tokens.indices.contains(id) else { return [] }
        let token = model.tokens[id]
        switch model.types[id] {
        case .control, .unknown: return skipSpecial && !shownIDs.contains(id) ? [] : token
        case .userDefined: return token
        case .unused where model.kind != .bytePairs: return []
        case .byte: return byteValue(ofToken: token).map { [$0] } ?? token
        case .normal, .unused:
            switch model.kind {
            case .bytePairs: return token
            case .sentencePiece, .characterPairs, .unigram: return unescaped(token)
            case .wordPiece:
                let isContinuation = model.traits[id].contains(.continuesWord)
                return isContinuation ? token : [UInt8(ascii: " ")] + token
            }
        }
    }

    private func unescaped(_ token: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        var index = 0
        while index < token.count {
            if token[index...].starts(with: spaceMark) {
                bytes.append(UInt8(ascii: " "))
                index += spaceMark.count
            } else {
                bytes.append(token[index])
                index += 1
            }
        }
        return bytes
    }
}

/// U+2581 in UTF-8, which stands for a space in a SentencePiece vocabulary.
let spaceMark: [UInt8] = [0xE2, 0x96, 0x81]

/// The byte that a token like `<0x0A>` stands for.
func byteValue(ofToken token: [UInt8]) -> UInt8? {
    guard token.count == 6, token.starts(with: Array("<0x".utf8)), token[5] == UInt8(ascii: ">")
    else { return nil }
    return UInt8(String(decoding: token[3..<5], as: UTF8.self), radix: 16)
}

// MARK: streaming

/// Decodes token IDs one at a time, as a model generates them.
///
/// The concatenated output equals the result of `Tokenizer.decode` for the whole sequence. Bytes
/// are held back until their character is complete.
public struct StreamingDecoder: Sendable {
    private let tokenizer: Tokenizer
    private let skipSpecial: Bool
    private var dropsSpace: Bool
    private var pending: [UInt8] = []

    /// Creates a decoder that converts generated tokens to text one at a time.
    ///
    /// - `startsText`: whether the first ID starts the whole text. If so, the leading space that
    ///   the tokenizer added is removed. The continuation of a non-empty prompt keeps its space.
    public init(_ tokenizer: Tokenizer, startsText: Bool, skipSpecial: Bool = true) {
        self.tokenizer = tokenizer
        self.skipSpecial = skipSpecial
        dropsSpace = startsText && tokenizer.model.dropsFirstSpace
    }

    /// Decodes the next generated token and returns the text that it completes, which is empty in
    /// the middle of a UTF-8 character.
    public mutating func append(_ id: Int) -> String {
        var bytes = tokenizer.bytes(of: id, skipSpecial: skipSpecial)
        if dropsSpace, let first = bytes.first {
            if first == UInt8(ascii: " ") { bytes.removeFirst() }
            dropsSpace = false
        }
        pending += bytes
        let complete = pending.count - incompleteByteCount(pending)
        defer { pending.removeFirst(complete) }
        return String(decoding: pending[..<complete], as: UTF8.self)
    }

    /// Flushes the streaming token decoder at the end of a text, returning U+FFFD for an incomplete
    /// character.
    public mutating func finish() -> String {
        defer { pending = [] }
        return String(decoding: pending, as: UTF8.self)
    }
}

/// The number of trailing bytes that form an incomplete UTF-8 character (RFC 3629).
func incompleteByteCount(_ bytes: [UInt8]) -> Int {
    for count in 1...3 where count <= bytes.count {
        let lead = bytes[bytes.count - count]
        if lead & 0xC0 == 0x80 { continue }
        let length = lead >= 0xF0 && lead <= 0xF4 ? 4 : lead >= 0xE0 ? 3 : lead >= 0xC2 ? 2 : 1
        return lead < 0xF5 && count < length ? count : 0
    }
    return 0
}

/// An error in loading or running a tokenizer.
public enum TokenizerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A part of the tokenizer's definition is missing or invalid.
    case invalid(place: String, expected: String, found: String)
    /// The tokenizer uses an algorithm or processing step that is not supported.
    case unsupported(what: String, found: String, supported: [String])
    /// The tokenizer's regular expressions exceeded their limit on matching steps for a text.
    case tooSlow

    public var description: String {
        switch self {
        case .invalid(let place, let expected, let found):
            "Tokenizer, \(place): expected \(expected), found \(found)."
        case .unsupported(let what, let found, let supported):
            "Tokenizer: the \(what) '\(found)' is not supported; supported: "
                + supported.joined(separator: ", ") + "."
        case .tooSlow:
            "The model's tokenizer exceeded a limit: its patterns need too many steps for this "
                + "text."
        }
    }
}

/// Tokenizers are compared by identity, because a vocabulary is large.
extension Tokenizer: Hashable {
    public static func == (left: Tokenizer, right: Tokenizer) -> Bool { left === right }

    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
