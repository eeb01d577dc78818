/// The tensors of a Hugging Face directory while they are converted to GGUF's shapes and element
/// orders.
struct FolderTensors {
    var entries: [TensorEntry]
    let files: [NamedRegion]
    let configuration: HuggingFaceConfiguration

    /// Permutes the query and key projections from half-split RoPE to interleaved RoPE.
    mutating func pairHalves() throws(CheckpointError) {
        try reorderHeads(.pairedHalves(headSize: configuration.headSize))
    }

    /// Permutes the rows of the query and key projections.
    mutating func reorderHeads(_ places: Places) throws(CheckpointError) {
        let headSize = configuration.headSize
        let names = ["attn_q.weight", "attn_k.weight", "attn_q.bias", "attn_k.bias"]
        for index in entries.indices
        where names.contains(where: { entries[index].name.hasSuffix($0) }) {
            let entry = entries[index]
            let count = entry.shape.count == 1 ? entry.columnCount : entry.rowCount
            guard headSize > 0, headSize % 2 == 0, count % headSize == 0 else {
                throw wrong(entry, "rows that divide into heads of \(headSize)")
            }
            entries[index].reorder(places)
        }
    }

    /// Adds 1 to zero-centered norm weights, because GGUF stores the actual multipliers.
    mutating func addOneToNorms(except others: [String] = []) {
        for index in entries.indices {
            let name = entries[index].name
            if name.hasSuffix("norm.weight"), !others.contains(where: { name.hasSuffix($0) }) {
                entries[index].change = .plusOne
            }
        }
    }

    /// Converts the decay rates of recurrent layers, which Hugging Face stores as logarithms.
    mutating func exponentiateDecays() {
        for index in entries.indices where entries[index].name.hasSuffix(".ssm_a") {
            entries[index].change = .negativeExponential
        }
    }

    /// Splits a fused expert tensor into the gate projection (even rows) and the up
    /// projection (odd rows). A bias has one row per expert, with interleaved columns.
    func splitInterleaved(_ both: TensorEntry) throws(CheckpointError) -> [TensorEntry] {
        let isBias = both.shape.count == 2
        guard both.shape.count > 1, both.shape[1] > 0, both.shape[1] % 2 == 0 else {
            throw wrong(both, "an even number of rows for each expert")
        }
        return ["ffn_gate_exps", "ffn_up_exps"].enumerated().map { index, name in
            var half = both
            half.name = both.name.replacing("ffn_gate_up_exps", with: name)
            half.shape[1] /= 2
            var arrangement = both.arrangement ?? .inOrder(columnCount: both.columnCount)
            if isBias {
                arrangement.columns = Places().everySecond(from: index)
            } else {
                arrangement.rows = arrangement.rows.everySecond(from: index)
            }
            half.arrangement = arrangement
            return half
        }
    }

    func wrong(_ entry: TensorEntry, _ expected: String) -> CheckpointError {
        .tensor(
            file: files[entry.fileIndex].name, name: entry.name, expected: expected,
            found: "shape \(entry.shape)")
    }
}

extension TensorEntry {
    /// The index of the tensor's layer and the rest of its name, or nil if it belongs to no layer.
    package var nameInLayer: (layer: Int, name: String)? {
        let parts = name.split(separator: ".", maxSplits: 2)
        guard parts.count == 3, parts[0] == "blk", let layer = Int(parts[1]), layer >= 0 else {
            return nil
        }
        return (layer, String(parts[2]))
    }

    /// Whether the tensor belongs to a layer whose index is at least `layerCount`.
    func isBehind(_ layerCount: Int) -> Bool { nameInLayer.map { $0.layer >= layerCount } ?? false }

    /// Drops a convolution weight tensor's middle dimension of size 1, leaving a matrix.
    mutating func dropMiddleDimension() {
        if shape.count == 3, shape[1] == 1 { shape.remove(at: 1) }
    }

    /// Transposes each expert's matrix in a tensor that stacks all experts.
    mutating func transposeExperts() {
        let (rows, columns) = (shape[1], shape[2])
        arrangement = Arrangement(
            rows: Places(digits: [.init(count: columns, step: 1), .init(step: rows * columns)]),
            columns: Places(unit: columns))
        shape = [shape[0], columns, rows]
    }

    /// Permutes the order in which a checkpoint matrix's rows, or a vector's elements, are read.
    mutating func reorder(_ places: Places) {
        arrangement =
            shape.count == 1
            ? Arrangement(rows: Places(), columns: places)
            : .rows(places, columnCount: columnCount)
    }
}
