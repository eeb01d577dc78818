import JSON

/// OLMo 2 and 3: norms only after each block. OLMo 3 has a sliding window in three of every four
/// layers.
struct OLMo2: ModelFamily {
    static let members = [
        OLMo2(type: "olmo2", hasWindow: false, defaults: sizes),
        OLMo2(
            type: "olmo3", hasWindow: true,
            defaults: ["rope_theta": 500_000, "sliding_window": 4_096] + sizes),
    ]

    private static let sizes: ConfigurationFields = [
        "vocab_size": 50_304, "hidden_size": 4_096, "intermediate_size": 11_008,
        "num_hidden_layers": 32, "num_attention_heads": 32, "max_position_embeddings": 2_048,
        "rms_norm_eps": 1e-5,
    ]

    let type: String
    let architecture = "olmo2"
    let hasWindow: Bool
    let defaults: ConfigurationFields
    let names = [
        "post_attention_layernorm": "post_attention_norm",
        "post_feedforward_layernorm": "post_ffw_norm",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        guard hasWindow else { return }
        // RoPE scaling applies only to the full-attention layers.
        let json = configuration.json
        let local = json["rope_parameters"]?["sliding_attention"]?["rope_theta"]
        let base = (local ?? json["rope_theta"])?.number
        configuration.add(base, for: "rope.freq_base_swa")
        try configuration.addWindow()
        try configuration.addLayers(
            "attention.sliding_window_pattern", of: "sliding_attention",
            absent: { ($0 + 1) % 4 != 0 })
    }
}
