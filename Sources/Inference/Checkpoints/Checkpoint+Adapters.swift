/// Access to files that hold changes to a model's tensors, rather than a whole model.
extension Checkpoint {
    static let modelTypeKey = "general.model_type"

    /// The tokenizer's files that a trainer saves beside an adapter.
    public static let adapterTokenizerFiles = [
        "tokenizer_config.json", "tokenizer.json", "added_tokens.json", "chat_template.jinja",
    ]

    /// The `model_type` in a Hugging Face directory's `config.json`, which decides how PEFT names
    /// the model's modules. Nil for GGUF.
    public var modelType: String? { try? metadata.string(Self.modelTypeKey) }

    /// Reads a single safetensors file, whose tensors keep their names and their element order.
    ///
    /// - Parameter isTransposed: selects by name the matrices to present transposed.
    public init(safetensors file: NamedRegion, isTransposed: (String) -> Bool)
        throws(CheckpointError)
    {
        var tensors = try SafetensorsReader(file: file, fileIndex: 0).tensors()
        for (index, tensor) in tensors.enumerated()
        where tensor.shape.count == 2 && isTransposed(tensor.name) {
            tensors[index].shape.reverse()
            tensors[index].arrangement = Arrangement(
                rows: Places(), columns: Places(unit: tensor.columnCount))
        }
        try self.init(
            format: .safetensors, architecture: "", metadata: Metadata(file: file.name),
            tensors: tensors, files: [file])
    }

    /// Translates the name of a Hugging Face model's tensor to GGUF. Returns an unknown name
    /// unchanged, and nil for a tensor that is not part of the text model.
    public static func ggufName(of name: String, architecture: String, layerCount: Int) -> String? {
        let family =
            ModelFamilies.family(architecture: architecture) ?? UnknownFamily(type: architecture)
        return TensorNames.canonical(name, family: family, layerCount: layerCount)
    }
}
