public import Checkpoints

extension AdapterFile {
    /// Reads a LoRA adapter in llama.cpp's format.
    public init(gguf file: NamedRegion) throws(AdapterError) {
        let weights = try AdapterError.reading { () throws(CheckpointError) in try GGUF.open(file) }
        let (alpha, isRankStabilized) = try Self.scaling(of: weights)
        try Self.requireUsable(weights)
        var changes: [TensorChange] = []
        var seen: Set<String> = []
        for tensor in weights.tensors {
            guard tensor.name.hasSuffix(".lora_a") || tensor.name.hasSuffix(".lora_b") else {
                changes.append(TensorChange(name: tensor.name, replacement: tensor.name))
                continue
            }
            let name = String(tensor.name.dropLast(".lora_a".count))
            guard seen.insert(name).inserted else { continue }
            let (a, b) = (weights.tensor(name + ".lora_a"), weights.tensor(name + ".lora_b"))
            let isOfEmbedding = name == "token_embd.weight"
            var update = try LowRankUpdate(
                of: name, rows: isOfEmbedding ? a : b, columns: isOfEmbedding ? b : a,
                isOfEmbedding: isOfEmbedding)
            // llama.cpp applies an adapter that has no alpha unscaled.
            if alpha != 0 {
                update.scale = update.scale(alpha: alpha, isRankStabilized: isRankStabilized)
            }
            changes.append(TensorChange(name: name, update: update))
        }
        let baseName = try? weights.metadata.string("general.base_model.0.name")
        try self.init(weights: weights, changes: changes, baseName: baseName)
    }

    /// Reads how a GGUF adapter scales its updates. Throws unless it is a LoRA adapter.
    private static func scaling(of weights: Checkpoint) throws(AdapterError)
        -> (alpha: Double, isRankStabilized: Bool)
    {
        let metadata = weights.metadata
        guard metadata["general.type"] == .string("adapter"),
            metadata["adapter.type"] == .string("lora")
        else {
            throw AdapterError(
                "\(metadata.file) is not a LoRA adapter. If it is a whole model, import it "
                    + "without --adapter.")
        }
        guard metadata["adapter.alora.invocation_tokens"] == nil else { throw .activated }
        return try AdapterError.reading { () throws(CheckpointError) in
            (
                try metadata.double("adapter.lora.alpha") ?? 0,
                try metadata.bool("adapter.lora.use_rslora") ?? false
            )
        }
    }
}

extension AdapterError {
    static let activated = AdapterError(
        "This is an activated LoRA (aLoRA), which applies only after certain tokens and so can't "
            + "be merged. Use a plain LoRA adapter.")
}
