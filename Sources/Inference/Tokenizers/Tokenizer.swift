/// Encodes text as token ids and decodes ids to text. Immutable; made once from a `TokenizerModel`.
public struct Tokenizer: Sendable {
    public let model: TokenizerModel
    private let bytePairEncoder: BytePairEncoder
    private let wordPieceEncoder: WordPieceEncoder?
    private let unigramEncoder: UnigramEncoder?
    private let normalizer: Normalizer
    private let preTokenizer: PreTokenizer
    /// Special tokens that are looked for in the text as it is, and in the normalized text.
    private let specials: SpecialTokens
    private let normalizedSpecials: SpecialTokens
    /// Control tokens that an answer's text has nevertheless.
    private let shownIDs: Set<Int>

    /// Throws where the model is inconsistent: ids out of range, counts that differ, an invalid
    /// pattern.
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

    /// Ids of the vocabulary are below this.
    public var vocabularyCount: Int { model.tokens.count }

    /// The ids of a text.
    ///
    /// - `addSpecial`: add the begin and end tokens that the model wants around a text.
    /// - `parseSpecial`: read the text of control tokens (`<|im_end|>`) as those tokens; without it
    ///   they are plain text. A rendered chat needs it.
    /// - `mark`: left out of the text, where `separated` has put it into what people wrote.
    ///
    /// Where the tokenizer's patterns take too many steps, the rest of the text is one word.
    public func encode(
        _ text: String, addSpecial: Bool, parseSpecial: Bool, without mark: Unicode.Scalar? = nil
    ) -> [Int] {
        var budget = PatternBudget(byteCount: text.utf8.count)
        return encode(
            text, addSpecial: addSpecial, parseSpecial: parseSpecial, without: mark, &budget)
    }

    /// The same ids. Throws where the tokenizer's patterns take too many steps: the model would see
    /// words that it was never taught.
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

    /// The first `count` tokens of a text with special tokens, which still ends as every text does.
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

    /// What a person wrote, with `mark` inside of each control token that it names: in a rendered
    /// chat it stays text then, and ends no message. `encode` leaves the mark out again.
    public func separated(_ text: String, by mark: Unicode.Scalar) -> String {
        let mark = Array(String(mark).utf8)
        var bytes = Array(text.utf8)
        for tokens in [specials, normalizedSpecials] {
            bytes = tokens.separated(bytes, by: mark) ?? bytes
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

    /// The text of ids. `skipSpecial` leaves out control tokens, but for those that part an answer;
    /// otherwise they appear by name.
    /// Invalid UTF-8 becomes U+FFFD. The space that SentencePiece puts before a text is removed.
    public func decode(_ ids: [Int], skipSpecial: Bool) -> String {
        var decoder = StreamingDecoder(self, startsText: true, skipSpecial: skipSpecial)
        var text = ""
        for id in ids { text += decoder.append(id) }
        return text + decoder.finish()
    }

    /// The text of one id by itself, control tokens by name; incomplete characters become U+FFFD.
    public func text(of id: Int) -> String {
        String(decoding: bytes(of: id, skipSpecial: false), as: UTF8.self)
    }

    /// The bytes that an id adds to a text; none where it is outside of the vocabulary.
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

/// U+2581 in UTF-8: a space in a SentencePiece vocabulary.
let spaceMark: [UInt8] = [0xE2, 0x96, 0x81]

/// The byte that a token like `<0x0A>` stands for.
func byteValue(ofToken token: [UInt8]) -> UInt8? {
    guard token.count == 6, token.starts(with: Array("<0x".utf8)), token[5] == UInt8(ascii: ">")
    else { return nil }
    return UInt8(String(decoding: token[3..<5], as: UTF8.self), radix: 16)
}

// MARK: streaming

/// Decodes ids one at a time, as a model produces them.
///
/// The parts that it returns make up what `Tokenizer.decode` returns for all ids at once. It holds
/// bytes back until their character is complete.
public struct StreamingDecoder: Sendable {
    private let tokenizer: Tokenizer
    private let skipSpecial: Bool
    private var dropsSpace: Bool
    private var pending: [UInt8] = []

    /// - `startsText`: whether the first id is the first of the whole text. A text that got a space
    ///   in front loses it then; the continuation of a prompt that has any text keeps it.
    public init(_ tokenizer: Tokenizer, startsText: Bool, skipSpecial: Bool = true) {
        self.tokenizer = tokenizer
        self.skipSpecial = skipSpecial
        dropsSpace = startsText && tokenizer.model.dropsFirstSpace
    }

    /// The text that this id completes; empty while a character is incomplete.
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

    /// Ends the text: U+FFFD for a character that was never completed.
    public mutating func finish() -> String {
        defer { pending = [] }
        return String(decoding: pending, as: UTF8.self)
    }
}

/// The number of bytes at the end that begin an incomplete UTF-8 character (RFC 3629).
func incompleteByteCount(_ bytes: [UInt8]) -> Int {
    for count in 1...3 where count <= bytes.count {
        let lead = bytes[bytes.count - count]
        if lead & 0xC0 == 0x80 { continue }
        let length = lead >= 0xF0 && lead <= 0xF4 ? 4 : lead >= 0xE0 ? 3 : lead >= 0xC2 ? 2 : 1
        return lead < 0xF5 && count < length ? count : 0
    }
    return 0
}

/// Why a tokenizer could not be made.
public enum TokenizerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Something in the model is missing or wrong: where, what was expected, what was found.
    case invalid(place: String, expected: String, found: String)
    /// A tokenizer type or step that is not supported, with those that are.
    case unsupported(what: String, found: String, supported: [String])
    /// Its patterns take too many steps for a text.
    case tooSlow

    public var description: String {
        switch self {
        case .invalid(let place, let expected, let found):
            "Tokenizer, \(place): expected \(expected), found \(found)."
        case .unsupported(let what, let found, let supported):
            "Tokenizer: the \(what) '\(found)' is not supported; supported: "
                + supported.joined(separator: ", ") + "."
        case .tooSlow:
            "The model's tokenizer takes too much: its patterns need too many steps for this text."
        }
    }
}
