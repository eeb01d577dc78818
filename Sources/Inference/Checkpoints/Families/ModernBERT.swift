import JSON

/// ModernBERT and its derivatives, such as gte-modernbert and granite-embedding: an encoder with
/// modern transformer layers, two of every three with a bidirectional sliding window.
struct ModernBERT: ModelFamily {
    static let members = [ModernBERT()]
    let type = "modernbert"
    let architecture = "modern-bert"
    static let traits = [
        "modern-bert": ArchitectureTraits {
            ($0.isEncoder, $0.hasLayerNorm) = (true, true)
            $0.activation = .geluErf
            ($0.windowPeriod, $0.beginsWithoutWindow, $0.hasLocalBase) = (3, true, true)
        }
    ]
    let activationField = "hidden_activation"
    let activation: String? = nil
    let hasLayerNorm = true
    let synonyms = [
        (own: "norm_eps", usual: "layer_norm_eps"),
        (own: "global_rope_theta", usual: "rope_theta"),
        (own: "local_rope_theta", usual: "rope_local_base_freq"),
        (own: "local_attention", usual: "sliding_window"),
    ]
    let defaults: ConfigurationFields = [
        "vocab_size": 50_368, "hidden_size": 768, "intermediate_size": 1_152,
        "num_hidden_layers": 22, "num_attention_heads": 12, "max_position_embeddings": 8_192,
        "layer_norm_eps": 1e-5, "hidden_activation": "gelu", "rope_theta": 160_000,
        "sliding_window": 128, "global_attn_every_n_layers": 3,
    ]
    let names = [
        "embeddings.tok_embeddings.weight": "token_embd.weight",
        "embeddings.norm.weight": "token_embd_norm.weight",
        "embeddings.norm.bias": "token_embd_norm.bias",
        "final_norm.weight": "output_norm.weight", "final_norm.bias": "output_norm.bias",
        "attn.Wqkv": "attn_qkv", "attn.Wo": "attn_output", "mlp_norm": "ffn_norm",
        "attn_norm": "attn_norm", "mlp.Wi": "ffn_up", "mlp.Wo": "ffn_down",
    ]

    /// Filters out the tensors of ModernBERT's masked language modeling and classification heads,
    /// which embeddings do not need.
    func plainName(_ name: String, layerCount: Int) -> String? {
        ["head.", "decoder.", "classifier."].contains { name.hasPrefix($0) } ? nil : name
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addEqualHeads()
        try configuration.readLocalRotation()
        try configuration.addTextLimit()
        try configuration.addWindow()
        if let layers = configuration.windowedLayers {
            configuration.addWindowedLayers(layers)
        } else {
            let period = try configuration.integer("global_attn_every_n_layers")
            configuration.add(period, for: "attention.sliding_window_pattern")
        }
    }
}
