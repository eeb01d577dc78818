import Primitives

/// Byte-pair encoding (Sennrich et al. 2016), merging by rank or, as in SentencePiece, by score.
///
/// Symbols are token IDs. Characters and bytes without a token get symbols beyond the vocabulary.
struct BytePairEncoder: Sendable {
    /// A BPE merge's rank, and the token that it produces.
    struct Entry: Sendable {
        /// A BPE merge's priority: lower ranks merge first, and ties go to the leftmost pair.
        var rank: UInt32
        var result: UInt32
    }

    /// A dictionary key that wraps a byte slice without copying it, and hashes it in one call.
    private struct Text: Hashable, Sendable {
        let bytes: ArraySlice<UInt8>

        init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

        func hash(into hasher: inout Hasher) {
            // The buffer does not leave the closure.
            unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
        }
    }

    private let model: TokenizerModel
    private var entries: [UInt64: Entry] = [:]
    /// The BPE vocabulary: token IDs by text. For byte-level BPE, it is filled only if words that
    /// are themselves tokens skip merging.
    private var symbols: [Text: UInt32] = [:]
    private var byteSymbols: [UInt32]

    init(_ model: TokenizerModel) {
        self.model = model
        byteSymbols = (0..<256).map { UInt32(model.tokens.count + $0) }
        switch model.kind {
        case .sentencePiece: addScoredSymbols()
        case .bytePairs:
            addByteSymbols()
            addRankedPairs()
        case .characterPairs:
            addCharacterSymbols()
            addRankedPairs()
        case .wordPiece, .unigram: break
        }
    }

    private func isMergeable(_ id: Int) -> Bool {
        model.types[id] == .normal || model.types[id] == .userDefined
    }

    private mutating func addByteSymbols() {
        for id in model.tokens.indices where model.types[id] == .normal {
            let token = model.tokens[id]
            if token.count == 1, Int(byteSymbols[Int(token[0])]) >= model.tokens.count {
                byteSymbols[Int(token[0])] = UInt32(id)
            }
            if model.ignoresMerges, symbols[Text(token[...])] == nil {
                symbols[Text(token[...])] = UInt32(id)
            }
        }
    }

    private mutating func addCharacterSymbols() {
        for id in model.tokens.indices where model.types[id] != .unused {
            if model.types[id] == .byte, let byte = byteValue(ofToken: model.tokens[id]) {
                byteSymbols[Int(byte)] = UInt32(id)
            }
            let text = Text(model.tokens[id][...])
            if symbols[text] == nil { symbols[text] = UInt32(id) }
        }
    }

    private mutating func addRankedPairs() {
        entries.reserveCapacity(model.merges.count)
        for (rank, merge) in model.merges.enumerated() {
            let pair = UInt64(merge.left) << 32 | UInt64(merge.right)
            if entries[pair] == nil {
                entries[pair] = Entry(rank: UInt32(rank), result: UInt32(merge.result))
            }
        }
    }

    /// Indexes a SentencePiece BPE vocabulary by token text. Long tokens are skipped, because each
    /// merge looks up all the bytes that it would join.
    private mutating func addScoredSymbols() {
        symbols.reserveCapacity(model.tokens.count)
        // If several tokens have the same text, the first one wins.
        for id in model.tokens.indices.reversed()
        where isMergeable(id) && model.tokens[id].count <= Limits.mergedTokenByteCount {
            symbols[Text(model.tokens[id][...])] = UInt32(id)
        }
        for id in model.tokens.indices where model.types[id] == .byte {
            if let byte = byteValue(ofToken: model.tokens[id]) {
                byteSymbols[Int(byte)] = UInt32(id)
            }
        }
    }

    /// Looks up the SentencePiece BPE merge that would produce `text`, or nil if there is none. Two
    /// symbols merge if their combined text is a token, highest score first.
    private func scoredEntry(for text: ArraySlice<UInt8>) -> Entry? {
        guard let id = symbols[Text(text)] else { return nil }
        // A negative float's bit pattern grows as its value falls. Adding zero turns -0 into 0.
        let bits = (Float(model.scores[Int(id)]) + 0).bitPattern
        return Entry(rank: bits >> 31 == 1 ? bits : 0x7FFF_FFFF - bits, result: id)
    }

    /// Encodes one word as token IDs with character-level BPE. Spaces must already be replaced with
    /// SentencePiece's space marker, U+2581.
    func append(charactersOf text: ArraySlice<UInt8>, to ids: inout [Int]) {
        if isTakenWhole(text), let id = symbols[Text(text)], Int(id) < model.tokens.count {
            return ids.append(Int(id))
        }
        let starts = characterStarts(text)
        var queue = MergeQueue(reserving: starts.count)
        for (index, start) in starts.enumerated() {
            let end = index + 1 < starts.count ? starts[index + 1] : text.endIndex
            if let symbol = symbols[Text(text[start..<end])] {
                queue.append(symbol, at: start)
            } else if !dropsUnknown || hasBytes(text[start..<end]) {
                queue.append(UInt32.max, at: start)
            }
        }
        let isScored = model.kind == .sentencePiece
        queue.merge(end: text.endIndex) { isScored ? scoredEntry(for: text[$1]) : entries[$0] }
        var wasUnknown = false
        queue.forEach(end: text.endIndex) { symbol, range in
            if Int(symbol) < model.tokens.count {
                wasUnknown = false
                return ids.append(Int(symbol))
            }
            wasUnknown = appendBytes(text[range], afterUnknown: wasUnknown, to: &ids)
        }
    }

    private func isTakenWhole(_ word: ArraySlice<UInt8>) -> Bool {
        guard model.kind == .characterPairs else { return false }
        if model.ignoresMerges { return true }
        return model.takesLineFeedsWhole && word.allSatisfy { $0 == UInt8(ascii: "\n") }
    }

    /// Encodes one word as token IDs with byte-level BPE.
    func append(bytesOf word: ArraySlice<UInt8>, to ids: inout [Int]) {
        if model.ignoresMerges, let id = symbols[Text(word)] { return ids.append(Int(id)) }
        var queue = MergeQueue(reserving: word.count)
        for index in word.indices {
            let symbol = byteSymbols[Int(word[index])]
            if Int(symbol) < model.tokens.count || !dropsUnknown { queue.append(symbol, at: index) }
        }
        queue.merge(end: word.endIndex) { pair, _ in entries[pair] }
        queue.forEach(end: word.endIndex) { symbol, _ in
            if Int(symbol) < model.tokens.count {
                ids.append(Int(symbol))
            } else if let id = model.unknownID {
                ids.append(id)
            }
        }
    }

    /// Whether BPE drops characters or bytes that have no token before merging, as Hugging Face's
    /// tokenizers library does when there is no unknown token.
    private var dropsUnknown: Bool {
        !model.cutsLongestFirst && model.unknownID == nil && model.kind != .sentencePiece
    }

    private func hasBytes(_ character: ArraySlice<UInt8>) -> Bool {
        character.allSatisfy { Int(byteSymbols[Int($0)]) < model.tokens.count }
    }

    /// Encodes a character that has no token as byte tokens, or failing that, as the unknown token.
    /// Returns whether the character was unknown.
    private func appendBytes(
        _ bytes: ArraySlice<UInt8>, afterUnknown: Bool, to ids: inout [Int]
    ) -> Bool {
        let symbols = bytes.map { Int(byteSymbols[Int($0)]) }
        if symbols.allSatisfy({ $0 < model.tokens.count }) {
            ids += symbols
            return false
        }
        if let id = model.unknownID, !(afterUnknown && model.fusesUnknown) { ids.append(id) }
        return true
    }
}

/// Returns the index of the first byte of each character in UTF-8 text.
func characterStarts(_ text: ArraySlice<UInt8>) -> [Int] {
    text.indices.filter { text[$0] & 0xC0 != 0x80 }
}

/// Applies BPE merges to the adjacent symbols of a word, lowest rank first and then from left to
/// right.
///
/// It keeps a linked list of symbols and a heap of candidate pairs, and takes O(n log n) for n
/// symbols. Stale candidates are skipped when they are popped.
struct MergeQueue {
    /// One symbol in the doubly linked list that represents a word during BPE merging.
    private struct Symbol {
        var value: UInt32
        var previous: Int32
        var next: Int32
        var start: Int
    }

    /// A pair of adjacent symbols in a word that BPE could merge, queued by priority.
    private struct Candidate: Comparable {
        /// The sort key of a candidate BPE merge: its rank in the high 32 bits, and the left
        /// symbol's index in the low 32.
        var key: UInt64
        var left: UInt32
        var right: UInt32
        var result: UInt32

        static func < (left: Candidate, right: Candidate) -> Bool { left.key < right.key }
    }

    private var symbols: [Symbol] = []
    private var candidates = Heap<Candidate>()

    init(reserving count: Int) { symbols.reserveCapacity(count) }

    /// Appends an initial symbol, which begins at byte offset `start`, to the word that BPE will
    /// merge.
    mutating func append(_ value: UInt32, at start: Int) {
        let index = Int32(symbols.count)
        if index > 0 { symbols[Int(index) - 1].next = index }
        symbols.append(Symbol(value: value, previous: index - 1, next: -1, start: start))
    }

    /// A function that looks up the BPE merge for two adjacent symbols, given their IDs packed into
    /// one integer and their combined range in the text.
    typealias Merges = (UInt64, Range<Int>) -> BytePairEncoder.Entry?

    mutating func merge(end: Int, by merges: Merges) {
        for index in symbols.indices.dropLast() { consider(index, end, merges) }
        while let best = candidates.popFirst() {
            let left = Int(UInt32(truncatingIfNeeded: best.key))
            let right = Int(symbols[left].next)
            guard right >= 0, symbols[left].value == best.left, symbols[right].value == best.right
            else { continue }
            symbols[left].value = best.result
            let after = symbols[right].next
            symbols[left].next = after
            if after >= 0 { symbols[Int(after)].previous = Int32(left) }
            // No real symbol has this value, so candidates that involve the removed slot become
            // stale.
            symbols[right].value = .max
            symbols[right].next = -1
            if symbols[left].previous >= 0 { consider(Int(symbols[left].previous), end, merges) }
            consider(left, end, merges)
        }
    }

    /// Calls `body` with each symbol that remains after BPE merging and its range in the text, in
    /// order.
    func forEach(end: Int, _ body: (UInt32, Range<Int>) -> Void) {
        var index = symbols.isEmpty ? -1 : 0
        while index >= 0 {
            let next = Int(symbols[index].next)
            body(
                symbols[index].value, symbols[index].start..<(next < 0 ? end : symbols[next].start))
            index = next
        }
    }

    private mutating func consider(_ left: Int, _ end: Int, _ merges: Merges) {
        let right = Int(symbols[left].next)
        guard right >= 0 else { return }
        let (first, second) = (symbols[left].value, symbols[right].value)
        let after = Int(symbols[right].next)
        let range = symbols[left].start..<(after < 0 ? end : symbols[after].start)
        guard let entry = merges(UInt64(first) << 32 | UInt64(second), range) else { return }
        candidates.insert(
            Candidate(
                key: UInt64(entry.rank) << 32 | UInt64(left), left: first, right: second,
                result: entry.result))
    }
}
