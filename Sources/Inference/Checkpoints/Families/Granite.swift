import JSON

/// Dense Granite 3 and 4: Llama with multipliers for embeddings, residuals, attention scores and
/// logits.
///
/// Dense Granite 4 models use the model type of the hybrid mixture-of-experts models but have no
/// recurrent layers or experts. Their feed-forward network is named as a shared expert.
struct Granite: ModelFamily {
    static let members = [Granite(type: "granite"), Granite(type: "granitemoehybrid")]
    let type: String
    let architecture = "granite"
    static let traits = [
        "granite": ArchitectureTraits {
            $0.rotatesNeighbours = true
            $0.dividesLogits = true
        }
    ]
    let defaults: ConfigurationFields = [
        "vocab_size": 32_000, "hidden_size": 4_096, "intermediate_size": 11_008,
        "num_hidden_layers": 32, "num_attention_heads": 32, "max_position_embeddings": 2_048,
        "rms_norm_eps": 1e-6, "embedding_multiplier": 1, "logits_scaling": 1,
        "residual_multiplier": 1, "attention_multiplier": 1,
    ]

    let names = [
        "shared_mlp.input_linear": "ffn_up", "shared_mlp.output_linear": "ffn_down",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try requireDense(configuration)
        configuration.add(
            try configuration.integer("shared_intermediate_size"), for: "feed_forward_length")
        for (field, key) in [
            ("attention_multiplier", "attention.scale"),
            ("embedding_multiplier", "embedding_scale"),
            ("residual_multiplier", "residual_scale"), ("logits_scaling", "logit_scale"),
        ] { configuration.add(configuration.json[field]?.number, for: key) }
    }

    private func requireDense(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) {
        let json = configuration.json
        let layers = json["layer_types"]?.array ?? []
        // transformers 5 uses the second name.
        let known: [JSONValue] = [.string("attention"), .string("full_attention")]
        let found: (String, String)? =
            if let other = layers.first(where: { !known.contains($0) }) {
                ("layer_types", other.string ?? other.kind)
            } else if let count = try configuration.integer("num_local_experts"), count > 0 {
                ("num_local_experts", "\(count)")
            } else if json["position_embedding_type"]?.string == "nope" {
                ("position_embedding_type", "nope")
            } else {
                nil
            }
        if let (field, value) = found {
            throw .unsupported(
                file: "config.json", what: field, found: value,
                supported: ["Granite's dense models"])
        }
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try tensors.pairHalves()
    }
}
