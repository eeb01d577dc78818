import Checkpoints
import Tokenizers

/// Finds the checkpoint tensors that only rerankers have.
extension TensorSources {
    /// The GGUF name of the last layer of a sequence classification head.
    static let classifierName = "cls.output.weight"

    /// Locates a reranker's second token type embedding, pooler or classifier in its checkpoint.
    /// Returns nil for any other section.
    func rerankerSource(of section: PieceLayout.Section) -> TensorSource? {
        let width = shape.hiddenSize
        switch section.role {
        case .secondSegment:
            // A model with one token type uses it for both texts.
            let count = checkpoint.tensor("token_types.weight")?.rowCount ?? 1
            return row(count > 1 ? 1 : 0, of: "token_types.weight", rowCount: max(count, 1))
        case .firstDense: return TensorSource(name: "cls.weight", shape: [width, width])
        case .poolerBias: return TensorSource(name: "cls.bias", shape: [width])
        case .classifierBias: return TensorSource(name: "cls.output.bias", shape: [1])
        case .classifier:
            if let (yes, no) = answerIDs {
                let name = has("output.weight") ? "output.weight" : "token_embd.weight"
                return row(yes, less: no, of: name, rowCount: shape.vocabularySize)
            }
            return checkpoint.tensor(Self.classifierName)?.rowCount == 2
                ? row(0, less: 1, of: Self.classifierName, rowCount: 2)
                : row(0, of: Self.classifierName, rowCount: 1)
        default: return nil
        }
    }

    /// Locates one row of a checkpoint matrix, or the difference of two. A single-row matrix may be
    /// stored as a vector.
    private func row(_ index: Int, less other: Int? = nil, of name: String, rowCount: Int)
        -> TensorSource
    {
        let isVector = rowCount == 1 && checkpoint.tensor(name)?.shape.count == 1
        return TensorSource(
            name: name, shape: (isVector ? [] : [rowCount]) + [shape.hiddenSize],
            row: (index, other))
    }

    /// Looks up "yes" and "no" in the tokenizer of a reranker that has no classifier. Returns nil
    /// for any other model, and throws if the tokens are missing.
    static func answerIDs(of checkpoint: Checkpoint, shape: ModelShape, tokenizerBytes: [UInt8])
        throws(ModelError) -> (yes: Int, no: Int)?
    {
        guard shape.isReranker, checkpoint.tensor(classifierName) == nil else { return nil }
        let tokens = (try? TokenizerModel(decoding: tokenizerBytes))?.tokens ?? []
        let known = tokens.prefix(shape.vocabularySize)
        guard let yes = known.firstIndex(of: Array("yes".utf8)),
            let no = known.firstIndex(of: Array("no".utf8))
        else {
            throw .unsupported("it is a reranker, but its tokenizer lacks the tokens yes and no")
        }
        return (yes, no)
    }
}
