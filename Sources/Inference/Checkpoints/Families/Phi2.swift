/// Phi 1.5 and 2: parallel attention and feed-forward blocks, with RoPE on half of each head.
struct Phi2: ModelFamily {
    static let members = [Phi2()]
    let type = "phi"
    let architecture = "phi2"
    static let traits = ["phi2": ArchitectureTraits { $0.activation = .geluTanh }]
    let activation: String? = nil
    let hasLayerNorm = true
    let defaults: ConfigurationFields = [
        "vocab_size": 51_200, "hidden_size": 2_048, "intermediate_size": 8_192,
        "num_hidden_layers": 24, "num_attention_heads": 32, "max_position_embeddings": 2_048,
        "layer_norm_eps": 1e-5, "partial_rotary_factor": 0.5,
    ]
}
