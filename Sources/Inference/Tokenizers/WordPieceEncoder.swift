/// Encodes with WordPiece (Wu et al. 2016; BERT's `WordpieceTokenizer`), which repeatedly takes the
/// longest token that matches the start of the remaining word.
struct WordPieceEncoder: Sendable {
    private var beginnings: [[UInt8]: Int] = [:]
    private var continuations: [[UInt8]: Int] = [:]
    private var longestByteCount = 0
    private let characterCount: Int
    private let unknownID: Int?
    /// Whether WordPiece encoding follows llama.cpp, which prefixes word-initial tokens with the
    /// space marker U+2581 and also matches them after a U+2581 inside a word.
    private let readsMarks: Bool

    init(_ model: TokenizerModel) {
        characterCount = model.wordCharacterCount
        unknownID = model.unknownID
        readsMarks = model.cutsLongestFirst
        for id in model.tokens.indices where model.types[id] != .unused {
            let token = model.tokens[id]
            longestByteCount = max(longestByteCount, token.count)
            if model.traits[id].contains(.continuesWord) {
                if continuations[token] == nil { continuations[token] = id }
            } else if beginnings[token] == nil {
                beginnings[token] = id
            }
        }
    }

    /// Encodes one word as WordPiece token IDs, or appends the unknown token if the word can't be
    /// encoded.
    func append(_ word: ArraySlice<UInt8>, to ids: inout [Int]) {
        let count = ids.count
        if characterCount == 0 || characterStarts(word).count <= characterCount {
            var start = word.startIndex
            while start < word.endIndex, let (id, end) = longest(word, from: start) {
                ids.append(id)
                start = end
            }
            if start == word.endIndex { return }
        }
        ids.removeLast(ids.count - count)
        if let unknownID { ids.append(unknownID) }
    }

    private func longest(_ word: ArraySlice<UInt8>, from start: Int) -> (id: Int, end: Int)? {
        var end = min(word.endIndex, start + longestByteCount)
        while end > start {
            let isCut = end < word.endIndex && word[end] & 0xC0 == 0x80
            let part = Array(word[start..<end])
            let tokens = start == word.startIndex ? beginnings : continuations
            if !isCut, let id = tokens[part] { return (id, end) }
            if !isCut, readsMarks, start > word.startIndex, part.starts(with: spaceMark),
                let id = beginnings[Array(part.dropFirst(spaceMark.count))]
            {
                return (id, end)
            }
            end -= 1
        }
        return nil
    }
}
