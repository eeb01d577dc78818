/// Encodes with a unigram model (Kudo 2018, "Subword Regularization"), using the Viterbi algorithm
/// to find the segmentation of a word with the highest total score.
///
/// A character without a token can be encoded as unknown, scored ten below the lowest token. Ties
/// go to the first segmentation found, which is the one with the longer last token.
struct UnigramEncoder: Sendable {
    /// A cell of the unigram tokenizer's Viterbi table: the last token of a segmentation, with the
    /// segmentation's total score.
    private struct Step {
        var id = 0
        var start = -1
        var score = 0.0
    }

    private let tokens: TokenTrie
    private let scores: [Double]
    private let unknownScore: Double
    private let unknownID: Int?
    /// For each byte value, the ID of the byte fallback token that encodes it, if the vocabulary
    /// has one.
    private var byteIDs: [Int?] = Array(repeating: nil, count: 256)

    init(_ model: TokenizerModel) {
        // llama.cpp gives user-defined tokens a score of 0, and also matches unused tokens.
        let isReadAsGGUF = model.cutsLongestFirst
        let found = model.tokens.indices.filter { id in
            guard model.scores[id] > -.infinity else { return false }
            return switch model.types[id] {
            case .normal, .userDefined: true
            case .unused: isReadAsGGUF
            case .byte: !isReadAsGGUF
            case .control, .unknown: false
            }
        }
        tokens = TokenTrie(model.tokens, ids: found)
        scores = model.tokens.indices.map { id in
            isReadAsGGUF && model.types[id] == .userDefined ? 0 : model.scores[id]
        }
        let lowest = model.tokens.indices.filter { id in
            model.scores[id] > -.infinity && (!isReadAsGGUF || model.types[id] == .normal)
        }.map { model.scores[$0] }.min()
        unknownScore = (lowest ?? 0) - 10
        unknownID = model.unknownID
        for id in model.tokens.indices where model.types[id] == .byte && !isReadAsGGUF {
            if let byte = byteValue(ofToken: model.tokens[id]) { byteIDs[Int(byte)] = id }
        }
    }

    /// Encodes one word as token IDs with the unigram model. Spaces must already be replaced with
    /// SentencePiece's space marker, U+2581.
    func append(_ word: ArraySlice<UInt8>, to ids: inout [Int]) {
        let steps = bestSteps(word)
        var path: [(id: Int, range: Range<Int>)] = []
        var end = steps.count - 1
        while end > 0 {
            let step = steps[end]
            if step.id < 0, let last = path.last, last.id < 0 {
                // Fuse adjacent unknown characters.
                path[path.count - 1].range = step.start..<last.range.upperBound
            } else {
                path.append((step.id, step.start..<end))
            }
            end = step.start
        }
        for (id, range) in path.reversed() {
            if id >= 0 {
                ids.append(id)
                continue
            }
            let unknown = word.dropFirst(range.lowerBound).prefix(range.count)
            let bytes = unknown.compactMap { byteIDs[Int($0)] }
            ids += bytes.count == unknown.count ? bytes : [unknownID].compactMap { $0 }
        }
    }

    /// The Viterbi pass of unigram tokenization: for each byte offset in a word, returns the last
    /// token of the best segmentation that ends there. An unknown character has ID -1.
    private func bestSteps(_ word: ArraySlice<UInt8>) -> [Step] {
        var steps = [Step](repeating: Step(), count: word.count + 1)
        func offer(_ id: Int, _ score: Double, from start: Int, to end: Int) {
            let score = steps[start].score + score
            if steps[end].start < 0 || score > steps[end].score {
                steps[end] = Step(id: id, start: start, score: score)
            }
        }
        let starts = characterStarts(word).map { $0 - word.startIndex }
        for (index, start) in starts.enumerated() {
            let next = index + 1 < starts.count ? starts[index + 1] : word.count
            var isToken = false
            tokens.forEachPrefix(of: word[(word.startIndex + start)...]) { id, byteCount in
                offer(id, scores[id], from: start, to: start + byteCount)
                if start + byteCount == next { isToken = true }
            }
            if !isToken { offer(-1, unknownScore, from: start, to: next) }
        }
        return steps
    }
}
