import JSON

/// Ministral 3: Llama with position-dependent query scaling.
struct Mistral3: ModelFamily {
    static let members = [Mistral3()]
    let type = "ministral3"
    let architecture = "mistral3"
    static let traits = ["mistral3": ArchitectureTraits { $0.sameAs = "llama" }]
    let defaults: ConfigurationFields = [
        "vocab_size": 131_072, "hidden_size": 4_096, "intermediate_size": 14_336,
        "num_hidden_layers": 34, "num_attention_heads": 32, "max_position_embeddings": 262_144,
        "num_key_value_heads": 8, "head_dim": 128, "rms_norm_eps": 1e-5,
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addWindow()
        let rotation = configuration.json["rope_parameters"]
        let weight = rotation?["mscale_all_dim"]?.number
        configuration.add(weight, for: "rope.scaling.yarn_log_multiplier")
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try tensors.pairHalves()
    }
}
