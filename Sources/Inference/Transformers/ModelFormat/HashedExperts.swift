import Checkpoints
import Primitives
import Tensors

// Hash routing (Roller et al. 2021), as in DeepSeek V4's first layers: a table gives each token ID
// its experts. Layers never see IDs, so the client looks them up and sends them with the embedding.

extension ModelShape {
    /// The place of a hash-routed layer's experts within each token's activations.
    func hashedRows(ofLayer layer: Int) -> RowLayout {
        RowLayout(
            offset: residualSize + (ngrams?.size ?? 0) + layer * feedForward.experts.usedCount,
            stride: rowSize)
    }
}

extension TensorSources {
    /// Locates a layer's table of experts by token ID, or returns nil for any other section.
    func expertTableSource(of section: PieceLayout.Section) -> TensorSource? {
        guard section.role == .expertTable else { return nil }
        return TensorSource(
            name: "blk.\(section.expert).ffn_gate_tid2eid.weight",
            shape: [shape.vocabularySize, shape.feedForward.experts.usedCount])
    }

    /// Reads a table of experts by token ID. Throws unless it holds the numbers of experts.
    func expertTable(_ source: TensorSource) throws(CheckpointError) -> [Float] {
        let tensor = try checkpoint.tensor(source.name, shape: source.shape)
        let count = shape.feedForward.experts.count
        func wrong(_ found: String) -> CheckpointError {
            .tensor(
                file: checkpoint.fileName(of: source.name), name: source.name,
                expected: "integers below \(count)", found: found)
        }
        guard [.i32, .i64].contains(tensor.type) else { throw wrong(tensor.type.rawValue) }
        let (bytes, size) = (
            try checkpoint.bytes(source.name, rows: 0..<tensor.rowCount),
            tensor.type.block.byteCount
        )
        var experts: [Float] = []
        for start in stride(from: 0, to: bytes.count, by: size) {
            let expert = bytes[start..<start + size].reversed().reduce(0) { $0 << 8 | UInt64($1) }
            guard expert < count else { throw wrong("\(expert)") }
            experts.append(Float(expert))
        }
        return experts
    }
}

/// The tables from which a client takes each token's experts in the hash-routed layers.
struct ExpertTables: Sendable {
    private let tables: [FloatVector]

    init(_ view: PieceView, shape: ModelShape) {
        tables = (0..<shape.feedForward.experts.hashedLayerCount).compactMap {
            view.optionalVector(.expertTable, expert: $0)
        }
    }

    func write(_ ids: ArraySlice<Int>, into hidden: inout FloatBuffer, shape: ModelShape) {
        let count = shape.feedForward.experts.usedCount
        for (layer, table) in tables.enumerated() {
            for (row, id) in ids.enumerated() {
                let start = shape.hashedRows(ofLayer: layer).advanced(by: row).offset
                for index in 0..<count { hidden[start + index] = table[id * count + index] }
            }
        }
    }
}
