import Primitives

/// A description of a model taken from its files, available even if the model is not supported.
public struct CheckpointSummary: Hashable, Sendable {
    public var architecture: String
    /// The model's license, or an empty string if its files name none.
    public var license: String
    public var parameterCount: Int
    /// The model's layer count, hidden size, context length and expert counts. Each is nil if the
    /// model's files omit it.
    public var layerCount: Int?
    public var hiddenSize: Int?
    public var contextLength: Int?
    public var expertCount: Int?
    public var usedExpertCount: Int?
    /// The element types of the weights, as the files name them, ordered by total size, largest
    /// first.
    public var types: [String]
    public var byteCount: Int

    public init(_ checkpoint: Checkpoint) {
        let metadata = checkpoint.metadata
        func text(_ key: String) -> String {
            if case .string(let text) = metadata[key] { text } else { "" }
        }
        func size(_ key: String) -> Int? {
            guard case .integer(let value) = metadata[checkpoint.architecture + "." + key] else {
                return nil
            }
            return Int(value)
        }
        architecture = checkpoint.architecture
        license = text("general.license")
        // MTP layers do not count toward the model's layers.
        layerCount = size("block_count").map { $0 - (size("nextn_predict_layers") ?? 0) }
        hiddenSize = size("embedding_length")
        contextLength = size("context_length")
        expertCount = size("expert_count")
        usedExpertCount = size("expert_used_count")
        // A tensor of unknown type has no checked size, so its shape cannot be trusted.
        parameterCount = checkpoint.tensors.filter { $0.type != .unknown }
            .reduce(0) { $0 + $1.rowCount * $1.columnCount }
        var byteCounts = OrderedTable<String, Int>()
        for tensor in checkpoint.tensors {
            let type = tensor.unknownType ?? tensor.type.rawValue
            byteCounts[type] = (byteCounts[type] ?? 0) + tensor.byteRange.count
        }
        types = zip(byteCounts.keys, byteCounts.values).sorted { $0.1 > $1.1 }.map(\.0)
        byteCount = byteCounts.values.reduce(0, +)
    }
}
