import Checkpoints
import Primitives

/// An adapter in PEFT's or GGUF's format, parsed into changes to a model's tensors. The weights
/// stay in the file until they are merged.
public struct AdapterFile: Sendable {
    let weights: Checkpoint
    let changes: [TensorChange]
    /// The model that the adapter was trained on, if its files name one.
    public let baseName: String?
    /// The tokenizer that was saved with the adapter, if any.
    public var tokenizer: AdapterTokenizer?

    /// Checks every value of an adapter, and drops the updates that are zero.
    init(weights: Checkpoint, changes: [TensorChange], baseName: String?) throws(AdapterError) {
        guard changes.contains(where: { $0.update != nil }) else {
            throw .damaged("\(weights.metadata.file) has no LoRA matrices")
        }
        var zeros: Set<String> = []
        for tensor in weights.tensors where try Self.isZero(tensor, in: weights) {
            zeros.insert(tensor.name)
        }
        self.changes = changes.compactMap { change in
            var change = change
            if let update = change.update, update.magnitudes == nil,
                update.scale == 0 || zeros.contains(update.rows) || zeros.contains(update.columns)
            {
                change.update = nil
            }
            return change.isEmpty ? nil : change
        }
        self.weights = weights
        self.baseName = baseName.flatMap { $0.isEmpty ? nil : String($0.prefix(200)) }
    }

    /// Whether all of a tensor's values are zero. Throws if one is not finite.
    private static func isZero(_ tensor: TensorEntry, in weights: Checkpoint) throws(AdapterError)
        -> Bool
    {
        var isZero = true
        for rows in tensor.rowBatches {
            for value in try weights.values(tensor.name, rows: rows) where value != 0 {
                isZero = false
                guard value.isFinite else {
                    throw AdapterError(
                        "The tensor '\(tensor.name)' contains \(value), so its training diverged. "
                            + "Use an earlier checkpoint, or train with a lower learning rate.")
                }
            }
        }
        return isZero
    }

    /// Throws if an adapter has too many tensors, or an empty one.
    static func requireUsable(_ weights: Checkpoint) throws(AdapterError) {
        guard weights.tensors.count <= Limits.adapterTensorCount else {
            throw .unsupported("The adapter has more than \(Limits.adapterTensorCount) tensors")
        }
        for tensor in weights.tensors {
            try AdapterError.reading { () throws(CheckpointError) in
                try weights.requireDecodable(tensor)
            }
            guard tensor.shape.contains(0) else { continue }
            throw AdapterError(
                "The tensor '\(tensor.name)' is empty, as happens when sharded training (DeepSpeed "
                    + "ZeRO-3, FSDP) saves without gathering the weights. Save the adapter again.")
        }
    }
}

/// What an adapter does to one tensor of a model. The strings name tensors of the adapter.
struct TensorChange: Sendable {
    /// The model's tensor, as the adapter's format names it.
    var name: String
    /// The values that take the place of the model's, before any update.
    var replacement: String?
    /// Whether the replacement also applies to a tensor that is tied to this one.
    var replacesTied = false
    var update: LowRankUpdate?
    /// A vector that is scaled and added to a bias.
    var addend: (name: String, scale: Float)?

    var isEmpty: Bool { replacement == nil && update == nil && addend == nil }

    /// The dimensions that each part of the change requires of the model's tensor.
    func dimensions(in weights: Checkpoint) -> [[Int]] {
        [replacement, addend?.name].compactMap { $0.flatMap(weights.tensor)?.shape }
            + (update.map { [[$0.rowCount, $0.columnCount]] } ?? [])
    }
}

/// The product of two thin matrices, which is scaled and added to a model's matrix.
struct LowRankUpdate: Sendable {
    /// The left factor, (rowCount, rank).
    let rows: String
    /// The right factor, (rank, columnCount), which an embedding's update stores transposed.
    let columns: String
    let isOfEmbedding: Bool
    let rank: Int
    let rowCount: Int
    let columnCount: Int
    var scale: Float = 1
    /// The length to which DoRA (Liu et al. 2024) scales each updated row.
    var magnitudes: String?

    /// Pairs the two factors of the update to a model's tensor. Throws if they don't fit together.
    init(of name: String, rows: TensorEntry?, columns: TensorEntry?, isOfEmbedding: Bool)
        throws(AdapterError)
    {
        guard let rows, let columns else {
            throw .damaged("The adapter has only one of the two LoRA matrices for '\(name)'")
        }
        guard rows.shape.count == 2, columns.shape.count == 2 else {
            throw .unsupported("The adapter changes '\(name)', a convolution or a stack of experts")
        }
        (rowCount, rank) = (rows.shape[0], rows.shape[1])
        guard columns.shape[isOfEmbedding ? 1 : 0] == rank else {
            throw .damaged("The two LoRA matrices for '\(name)' have different ranks")
        }
        guard rank <= Limits.mergedAdapterRank else {
            throw .unsupported("The rank of '\(name)' is above \(Limits.mergedAdapterRank)")
        }
        columnCount = columns.shape[isOfEmbedding ? 0 : 1]
        (self.rows, self.columns, self.isOfEmbedding) = (rows.name, columns.name, isOfEmbedding)
    }

    /// The factor of an update: alpha divided by the rank, or by its square root in rank-stabilized
    /// LoRA (Kalajdzievski 2023).
    func scale(alpha: Double, isRankStabilized: Bool) -> Float {
        Float(alpha / (isRankStabilized ? Double(rank).squareRoot() : Double(rank)))
    }
}

extension TensorEntry {
    /// A tensor's rows in ranges that are small enough to hold in memory.
    var rowBatches: [Range<Int>] {
        let count = max(1, (1 << 18) / columnCount)
        return stride(from: 0, to: rowCount, by: count).map { $0..<min($0 + count, rowCount) }
    }
}

extension Checkpoint {
    /// Returns the values of some or all rows of an adapter's tensor.
    func values(_ name: String, rows: Range<Int>? = nil) throws(AdapterError) -> [Float] {
        try AdapterError.reading { () throws(CheckpointError) in
            if let rows { try floats(name, rows: rows) } else { try floats(name) }
        }
    }
}
