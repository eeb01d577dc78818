import JSON

/// Qwen 2, 2.5 and 3: Llama with attention biases or QK norms. Qwen 3 also has mixture-of-experts
/// variants.
struct Qwen2: ModelFamily {
    static let members = [
        Qwen2(
            type: "qwen2", architecture: "qwen2",
            seeingTypes: ["qwen2_vl", "qwen2_vl_text", "qwen2_5_vl", "qwen2_5_vl_text"],
            defaults: dense),
        Qwen2(
            type: "qwen3", architecture: "qwen3", seeingTypes: ["qwen3_vl", "qwen3_vl_text"],
            defaults: ["head_dim": 128] + dense),
        Qwen2(
            type: "qwen3_moe", architecture: "qwen3moe",
            seeingTypes: ["qwen3_vl_moe", "qwen3_vl_moe_text"],
            defaults: [
                "hidden_size": 2_048, "intermediate_size": 6_144, "num_hidden_layers": 24,
                "num_key_value_heads": 4, "num_experts": 128, "num_experts_per_tok": 8,
                "moe_intermediate_size": 768, "norm_topk_prob": false,
            ] + dense),
    ]

    /// Maps the GGUF architecture names of Qwen's multimodal variants to those of its text models.
    static let traits = [
        "qwen2vl": ArchitectureTraits { $0.sameAs = "qwen2" },
        "qwen3vl": ArchitectureTraits { $0.sameAs = "qwen3" },
        "qwen3vlmoe": ArchitectureTraits { $0.sameAs = "qwen3moe" },
    ]

    private static let dense: ConfigurationFields = [
        "vocab_size": 151_936, "hidden_size": 4_096, "intermediate_size": 22_016,
        "num_hidden_layers": 32, "num_attention_heads": 32, "num_key_value_heads": 32,
        "max_position_embeddings": 32_768, "rms_norm_eps": 1e-6, "sliding_window": 4_096,
        "max_window_layers": 28,
    ]

    let type: String
    let architecture: String
    let seeingTypes: [String]
    let activation: String? = nil
    let defaults: ConfigurationFields

    private var hasExperts: Bool { type == "qwen3_moe" }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        if Qwen3VL.isDescribed(by: configuration) { try Qwen3VL.read(&configuration) }
        if hasExperts { try configuration.readExperts() }
        guard configuration.json["use_sliding_window"]?.bool == true else { return }
        try configuration.addWindow()
        // In mixture-of-experts models every layer uses the window, regardless of the other fields.
        guard !hasExperts, (try configuration.integer("sliding_window") ?? 0) > 0 else { return }
        let first = try configuration.integer("max_window_layers") ?? 0
        let count = try configuration.layerCount()
        configuration.addWindowedLayers(
            configuration.windowedLayers ?? (0..<count).map { $0 >= first })
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        if Qwen3VL.isDescribed(by: tensors.configuration) { try Qwen3VL.arrange(&tensors) }
    }
}
