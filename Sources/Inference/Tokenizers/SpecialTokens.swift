/// Finds special tokens in a text. The text between them is encoded normally.
struct SpecialTokens: Sendable {
    /// A segment of a tokenizer's input: either plain text or a special token's ID.
    enum Fragment {
        case plain(ArraySlice<UInt8>)
        case special(Int)
    }

    /// A special token's ID, and the flags that control how it is matched in text.
    private struct Special {
        var id: Int
        var isControl: Bool
        var traits: TokenizerModel.TokenTraits
    }

    /// A trie of the distinct texts of a tokenizer's special tokens, for finding them in the input.
    private let trie: TokenTrie
    /// For each distinct special token text, the tokens that have that text, lowest ID first.
    private var specials: [[Special]] = []
    /// The distinct byte lengths of the special tokens, in descending order. Used only when they
    /// are matched longest first, as in llama.cpp.
    private var byteCounts: [Int] = []
    private let cutsLongestFirst: Bool

    /// Indexes a tokenizer's special tokens so that they can be found in text.
    ///
    /// - `areNormalized`: whether to index the special tokens that are matched after normalization,
    ///   or those that are matched in the raw text.
    init(_ model: TokenizerModel, _ normalizer: Normalizer, areNormalized: Bool) {
        cutsLongestFirst = model.cutsLongestFirst
        var texts: [[UInt8]] = []
        var places: [[UInt8]: Int] = [:]
        // All tokens share one budget, because a vocabulary can have a million of them.
        var budget = PatternBudget(byteCount: model.tokens.count)
        for id in model.tokens.indices where model.isSpecial(id) {
            guard model.traits[id].contains(.isNormalized) == areNormalized else { continue }
            let token = model.tokens[id]
            let bytes = areNormalized ? normalizer.normalized(token[...], budget: &budget) : token
            guard !bytes.isEmpty else { continue }
            let special = Special(
                id: id, isControl: model.types[id] != .userDefined, traits: model.traits[id])
            if let place = places[bytes] {
                specials[place].append(special)
            } else {
                places[bytes] = texts.count
                texts.append(bytes)
                specials.append([special])
            }
        }
        trie = TokenTrie(texts, ids: Array(texts.indices))
        guard cutsLongestFirst else { return }
        byteCounts = Set(texts.map(\.count)).sorted(by: >)
    }

    var isEmpty: Bool { specials.isEmpty }

    /// Returns the longest special token that is a prefix of `text`.
    private func longest(_ text: ArraySlice<UInt8>) -> (special: Special, byteCount: Int)? {
        var found: (special: Special, byteCount: Int)?
        trie.forEachPrefix(of: text) { place, byteCount in found = (specials[place][0], byteCount) }
        return found
    }

    /// Splits text into special tokens and plain fragments. Control tokens count as plain text
    /// unless `parsesControl` is set.
    func fragments(of text: ArraySlice<UInt8>, parsesControl: Bool) -> [Fragment] {
        if cutsLongestFirst { return longestFirst(text, parsesControl) }
        var fragments: [Fragment] = []
        var (start, index) = (text.startIndex, text.startIndex)
        while index < text.endIndex {
            guard let (special, byteCount) = longest(text[index...]) else {
                index += 1
                continue
            }
            let end = index + byteCount
            // Like the tokenizers library, skip past a longest match that does not apply rather
            // than trying a shorter one.
            if (special.isControl && !parsesControl) || !isWord(special, text, index..<end) {
                index = end
                continue
            }
            let range = stripped(special, text, index..<end, from: start)
            if start < range.lowerBound { fragments.append(.plain(text[start..<range.lowerBound])) }
            fragments.append(.special(special.id))
            start = range.upperBound
            // Stripped whitespace may still be the start of another token.
            index = end
        }
        if start < text.endIndex { fragments.append(.plain(text[start...])) }
        return fragments
    }

    /// Escapes user input by inserting `mark` into every control token that it spells out, so that
    /// none is tokenized as a control token. Returns nil if there are none.
    func separated(_ text: [UInt8], by mark: [UInt8], including ids: [Int]) -> [UInt8]? {
        var marked: [UInt8] = []
        var (start, index) = (0, 0)
        while index < text.count {
            let width = scalarByteCount(leadingByte: text[index])
            if let (special, byteCount) = longest(text[index...]),
                special.isControl || ids.contains(special.id),
                byteCount > width
            {
                marked += text[start..<index + width] + mark
                start = index + width
            }
            index += width
        }
        return start == 0 ? nil : marked + text[start...]
    }

    private func scalarByteCount(leadingByte byte: UInt8) -> Int {
        byte < 0xC0 ? 1 : byte < 0xE0 ? 2 : byte < 0xF0 ? 3 : 4
    }

    private func isWord(_ special: Special, _ text: ArraySlice<UInt8>, _ range: Range<Int>) -> Bool
    {
        guard special.traits.contains(.isWord) else { return true }
        let before = String(decoding: text[..<range.lowerBound].suffix(4), as: UTF8.self)
        let after = String(decoding: text[range.upperBound...].prefix(4), as: UTF8.self)
        return !(before.unicodeScalars.last.map(UnicodeText.isWordCharacter) ?? false)
            && !(after.unicodeScalars.first.map(UnicodeText.isWordCharacter) ?? false)
    }

    /// Extends a special token's matched `range` over the adjacent whitespace that the token is
    /// configured to strip.
    private func stripped(
        _ special: Special, _ text: ArraySlice<UInt8>, _ range: Range<Int>, from start: Int
    ) -> Range<Int> {
        var (lower, upper) = (range.lowerBound, range.upperBound)
        if special.traits.contains(.stripsLeft) {
            while let count = whitespaceByteCount(before: lower, in: text[start...]) {
                lower -= count
            }
        }
        if special.traits.contains(.stripsRight) {
            while let count = whitespaceByteCount(at: upper, in: text) { upper += count }
        }
        return lower..<upper
    }

    // MARK: whitespace

    private func whitespaceByteCount(at index: Int, in text: ArraySlice<UInt8>) -> Int? {
        guard index < text.endIndex else { return nil }
        if text[index] < 0x80 { return isASCIISpace(text[index]) ? 1 : nil }
        if cutsLongestFirst { return nil }
        let ahead = String(decoding: text[index...].prefix(4), as: UTF8.self)
        guard let first = ahead.unicodeScalars.first, UnicodeText.isWhitespace(first) else {
            return nil
        }
        return UTF8.width(first)
    }

    private func whitespaceByteCount(before index: Int, in text: ArraySlice<UInt8>) -> Int? {
        guard index > text.startIndex else { return nil }
        if text[index - 1] < 0x80 { return isASCIISpace(text[index - 1]) ? 1 : nil }
        if cutsLongestFirst { return nil }
        let behind = String(decoding: text[..<index].suffix(4), as: UTF8.self)
        guard let last = behind.unicodeScalars.last, UnicodeText.isWhitespace(last) else {
            return nil
        }
        return UTF8.width(last)
    }

    private func isASCIISpace(_ byte: UInt8) -> Bool {
        byte == 0x20 || (0x09...0x0D).contains(byte)
    }
}

// MARK: llama.cpp's matching order

extension SpecialTokens {
    /// Splits text at special tokens as llama.cpp does: the longest tokens are matched throughout
    /// the text first, then shorter ones in the remainder.
    private func longestFirst(_ text: ArraySlice<UInt8>, _ parsesControl: Bool) -> [Fragment] {
        var fragments: [Fragment] = [.plain(text)]
        for byteCount in byteCounts {
            var next: [Fragment] = []
            for fragment in fragments {
                if case .plain(let part) = fragment {
                    cut(part, byteCount, parsesControl, into: &next)
                } else {
                    next.append(fragment)
                }
            }
            fragments = next
        }
        return fragments
    }

    private func cut(
        _ part: ArraySlice<UInt8>, _ byteCount: Int, _ parsesControl: Bool,
        into fragments: inout [Fragment]
    ) {
        var (start, index) = (part.startIndex, part.startIndex)
        while index + byteCount <= part.endIndex {
            var found: Special?
            trie.forEachPrefix(of: part[index..<index + byteCount]) { place, count in
                guard count == byteCount else { return }
                found = specials[place].first { parsesControl || !$0.isControl }
            }
            guard let found else {
                index += 1
                continue
            }
            let range = stripped(found, part, index..<index + byteCount, from: start)
            if start < range.lowerBound { fragments.append(.plain(part[start..<range.lowerBound])) }
            fragments.append(.special(found.id))
            start = range.upperBound
            index = range.upperBound
        }
        if start < part.endIndex { fragments.append(.plain(part[start...])) }
    }
}

/// Finds all tokens that are prefixes of a text. The trie is stored as a sorted array, in which
/// tokens with a common prefix are adjacent.
struct TokenTrie: Sendable {
    private let tokens: [[UInt8]]
    /// The token IDs of a prefix search index, sorted by the tokens' bytes. Only the last of any
    /// duplicates is kept.
    private var order: [Int] = []
    /// For each byte value, the index in the sorted token list where the tokens that begin with it
    /// start, plus a final end index.
    private var starts: [Int] = []

    init(_ tokens: [[UInt8]], ids: [Int]) {
        self.tokens = tokens
        let sorted = ids.filter { !tokens[$0].isEmpty }.sorted { left, right in
            if tokens[left] == tokens[right] { return left < right }
            return tokens[left].lexicographicallyPrecedes(tokens[right])
        }
        for (index, id) in sorted.enumerated()
        where index + 1 == sorted.count || tokens[sorted[index + 1]] != tokens[id] {
            order.append(id)
        }
        starts = [0]
        for byte in UInt8.min...UInt8.max {
            var end = starts[starts.count - 1]
            while end < order.count, tokens[order[end]].first == byte { end += 1 }
            starts.append(end)
        }
    }

    /// Calls `body` with each token that is a prefix of `text`, shortest first.
    func forEachPrefix(
        of text: ArraySlice<UInt8>, _ body: (_ id: Int, _ byteCount: Int) -> Void
    ) {
        guard let first = text.first else { return }
        var range = starts[Int(first)]..<starts[Int(first) + 1]
        var byteCount = 1
        while !range.isEmpty {
            // A token that equals the current prefix sorts before all longer ones.
            if tokens[order[range.lowerBound]].count == byteCount {
                body(order[range.lowerBound], byteCount)
                range = range.lowerBound + 1..<range.upperBound
            }
            guard byteCount < text.count else { return }
            let byte = text[text.startIndex + byteCount]
            let lower = bound(range, at: byteCount) { $0 < byte }
            range = lower..<bound(lower..<range.upperBound, at: byteCount) { $0 <= byte }
            byteCount += 1
        }
    }

    /// Binary search in a range of the sorted token list, for the first token whose byte at `index`
    /// fails `isBefore`.
    private func bound(
        _ range: Range<Int>, at index: Int, _ isBefore: (UInt8) -> Bool
    ) -> Int {
        var (lower, upper) = (range.lowerBound, range.upperBound)
        while lower < upper {
            let middle = (lower + upper) / 2
            if isBefore(tokens[order[middle]][index]) { lower = middle + 1 } else { upper = middle }
        }
        return lower
    }
}
