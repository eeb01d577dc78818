import JSON

/// Translates the head of a sequence classification model, such as a reranker, to GGUF's
/// conventions.
extension HuggingFaceConfiguration {
    /// The value of GGUF's `pooling_type` for a model that ends in a classifier.
    static let rankPooling = 4

    /// Whether a model ends in a sequence classification head. An embedding model that was
    /// fine-tuned from a classifier may still name one, but it also has a pooling configuration.
    func hasClassifier() throws(CheckpointError) -> Bool {
        let names = json["architectures"]?.array?.compactMap(\.string) ?? []
        guard names.contains(where: { $0.hasSuffix("ForSequenceClassification") }) else {
            return false
        }
        return try poolingModes() == nil
    }

    /// Maps the tensor names of a model's sequence classification head to GGUF's: `cls` for the
    /// dense layer and `cls.output` for the classifier. Empty if the model has no such head.
    func classifierNames(among tensors: [TensorEntry]) -> [String: String] {
        guard metadata[architecture + ".pooling_type"] == .integer(Int64(Self.rankPooling)) else {
            return [:]
        }
        // RoBERTa's head has its own dense layer, although its files may still include the pooler.
        let hasOwnDense = tensors.contains { $0.name == "classifier.dense.weight" }
        let modules =
            hasOwnDense
            ? ["classifier.dense": "cls", "classifier.out_proj": "cls.output"]
            : ["bert.pooler.dense": "cls", "classifier": "cls.output", "score": "cls.output"]
        return modules.reduce(into: [:]) { names, module in
            for suffix in [".weight", ".bias"] {
                names[module.key + suffix] = module.value + suffix
            }
        }
    }
}
