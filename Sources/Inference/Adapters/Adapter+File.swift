import Checkpoints
public import Tokenizers
public import Transformers

extension Adapter {
    private static let targets: [PieceLayout.Role: AdapterTarget] = [
        .query: .query, .key: .key, .value: .value, .output: .output, .gate: .gate, .up: .up,
        .down: .down,
    ]

    /// Loads an adapter to train it further. Its matrices are zeros in the layers where the file
    /// has none. Throws unless it is plain LoRA on projections, with one rank and one scale, and
    /// has no chat template or tokens other than those of the model's `tokenizer`.
    public init(_ file: AdapterFile, for shape: ModelShape, tokenizer: TokenizerModel? = nil)
        throws(AdapterError)
    {
        func untrainable(_ cause: String) -> AdapterError {
            AdapterError(
                "\(cause), so it can't be trained further. Merge it with bored model import "
                    + "--adapter, and train the merged model.")
        }
        if let tokenizer, let own = file.tokenizer, try own.applied(to: tokenizer) != tokenizer {
            throw untrainable("It has its own chat template or special tokens")
        }
        let layouts = (0...shape.layerCount).map { PieceLayout.piece($0, of: shape) }
        let edits = try SectionEdits(file, shape: shape, layouts: layouts, encoder: nil)
        var found: [(layer: Int, target: AdapterTarget, rows: SectionRows, update: LowRankUpdate)] =
            []
        for (piece, edits) in edits.pieces.enumerated() {
            for edit in edits.values.sorted(by: { $0.change.name < $1.change.name }) {
                let change = edit.change
                guard let target = Self.targets[edit.rows.role], let update = change.update,
                    update.magnitudes == nil, change.replacement == nil
                else { throw untrainable("Its change to '\(change.name)' is not plain LoRA") }
                found.append((piece - 1, target, edit.rows, update))
            }
        }
        guard let first = found.map(\.update).min(by: { $0.rank < $1.rank }) else {
            throw AdapterError("It has not been trained yet. Train without --adapter.")
        }
        let uneven = untrainable("Its projections differ in rank or alpha")
        guard found.allSatisfy({ $0.update.scale == first.scale }) else { throw uneven }
        let rank = first.rank
        let layout = AdapterLayout(shape: shape, rank: rank, targets: Set(found.map(\.target)))
        var parameters = [Float](repeating: 0, count: layout.parameterCount)
        for (layer, target, rows, update) in found {
            guard let pair = layout.pair(layer: layer, target: target) else { continue }
            // A fused projection that `AdapterExport` wrote has the gate's terms, then the others.
            let start = target == .up ? update.rank - rank : 0
            let (a, b) = (
                try file.weights.values(update.columns), try file.weights.values(update.rows)
            )
            parameters[pair.a] = a.dropFirst(start * pair.inputCount).prefix(pair.a.count)
            let isPermuted = [.query, .key].contains(target) && file.weights.format != .gguf
            for row in 0..<pair.outputCount {
                let written = isPermuted ? shape.huggingFaceRow(ofRotatedRow: row) : row
                let terms = b.dropFirst(rows.tensorRow(written) * update.rank).prefix(update.rank)
                let (own, to) = (
                    terms.dropFirst(start).prefix(rank), pair.b.lowerBound + row * rank
                )
                guard terms.count(where: { $0 != 0 }) == own.count(where: { $0 != 0 }) else {
                    throw uneven
                }
                parameters.replaceSubrange(to..<to + rank, with: own)
            }
        }
        self.init(layout: layout, alpha: first.scale * Float(rank), parameters: parameters)
    }
}
