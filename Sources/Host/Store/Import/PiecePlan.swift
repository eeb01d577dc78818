import Checkpoints
import Circle
import Platform
import Primitives
import Tokenizers
import Transformers
import Wire

/// The pieces of a download, each from this disk if a stored model has it, and otherwise from the
/// model's files. The digest is that of a full import either way.
struct PiecePlan: PieceSource {
    private let builder: ModelBuilder
    private let store: ModelStore
    let inputs: PieceInputs
    private(set) var knownPieces: [PieceEntry?]
    /// A stored first piece with the right weights, which only needs this tokenizer.
    private var ends: (piece: PieceEntry, tokenizer: [UInt8])?

    init(_ builder: ModelBuilder, _ provenance: Provenance, store: ModelStore) throws(DataError) {
        let tokenizer: TokenizerModel
        do { tokenizer = try TokenizerModel(builder.checkpoint) } catch {
            throw DataError("\(error)")
        }
        (self.builder, self.store) = (builder, store)
        inputs = PieceInputs(builder, tokenizer: tokenizer, fileHashes: provenance.fileHashes)
        knownPieces = builder.pieceByteCounts.map { _ in nil }
        for model in store.models() where model.manifest.importFault == nil {
            let theirs = PieceInputs(of: model.manifest.digest, in: store)
            // An earlier release or another computer has left only a hash of all weight files.
            let hasSameWeights =
                theirs.pieces.isEmpty && provenance.source.weights != nil
                && model.record?.source.weights == provenance.source.weights
                && model.manifest.shape == builder.text.shape.encoded
            for (index, piece) in model.manifest.pieces.enumerated().prefix(knownPieces.count)
            where piece.byteCount == builder.pieceByteCounts[index] {
                let input = theirs.pieces.dropFirst(index).first ?? nil
                guard input != nil && input == inputs.pieces[index] || hasSameWeights && index > 0,
                    knownPieces[index] == nil || model.isComplete[index]
                else { continue }
                knownPieces[index] = piece
            }
            if ends == nil, hasSameWeights || theirs.ends != nil && theirs.ends == inputs.ends,
                hasEnds(model)
            {
                ends = (model.manifest.pieces[0], tokenizer.encode())
            }
        }
    }

    /// Whether a stored model's first piece is intact, and has its weights in the right layout.
    private func hasEnds(_ model: StoredModel) -> Bool {
        model.isComplete[0]
            && (try? ModelOutline(model, store: store))?.layouts[0].sections.dropLast()
                == builder.text.layout(of: 0).sections.dropLast()
            && store.verify([model.manifest.pieces[0]]).isEmpty
    }

    var pieceByteCounts: [Int] { builder.pieceByteCounts }
    var advisedSampling: SamplingDefaults { builder.advisedSampling }
    var modelType: String? { builder.modelType }

    func tensors(of index: Int) -> [TensorEntry] {
        index == 0 && ends != nil ? [] : builder.tensors(of: index)
    }

    func tensorCount(of index: Int) -> Int { builder.tensorCount(of: index) }

    func encodedShape(includingVision: Bool) -> [UInt8]? {
        builder.encodedShape(includingVision: includingVision)
    }

    func build(_ index: Int, _ take: ([UInt8]) -> Void) throws(ModelError) {
        guard index == 0, let (piece, tokenizer) = ends else {
            return try builder.build(index, take)
        }
        let layout = builder.text.layout(of: 0)
        take(layout.header)
        var position = 0
        try store.stream(piece) { part in
            let weights = part.prefix(max(0, layout.byteCount - tokenizer.count - position))
            take(Array(weights.dropFirst(max(0, PieceLayout.headerByteCount - position))))
            position += part.count
        }
        take(tokenizer)
    }

    func manifest(name: String?, pieces: [PieceEntry]) throws(DataError) -> ModelManifest {
        try builder.manifest(name: name, pieces: pieces)
    }
}
