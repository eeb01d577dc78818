import Primitives

/// What a model's files say it is, whether it can be run here or not.
public struct CheckpointSummary: Hashable, Sendable {
    public var architecture: String
    /// Empty where the files give none.
    public var license: String
    public var parameterCount: Int
    /// Nil where the files don't say it, as for all sizes below.
    public var layerCount: Int?
    public var hiddenSize: Int?
    public var contextLength: Int?
    public var expertCount: Int?
    public var usedExpertCount: Int?
    /// How the weights are stored, as the files call it; what most of them are comes first.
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
        // MTP layers are no part of the model proper.
        layerCount = size("block_count").map { $0 - (size("nextn_predict_layers") ?? 0) }
        hiddenSize = size("embedding_length")
        contextLength = size("context_length")
        expertCount = size("expert_count")
        usedExpertCount = size("expert_used_count")
        // A type that is not known has no size, and its shape may be any.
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
