import JSON

/// LFM3: LFM2's short convolutions between sliding-window and full-attention layers. Each attention
/// head has one output gate, and each block's output is normalized.
struct LFM3: ModelFamily {
    static let members = [LFM3()]
    static let traits = ["lfm3": ArchitectureTraits { $0.sameAs = "lfm2" }]

    let type = "lfm3"
    let seeingTypes = ["lfm3_vl"]
    let architecture = "lfm3"
    let defaults: ConfigurationFields = [
        "vocab_size": 128_000, "hidden_size": 2_048, "intermediate_size": 7_680,
        "num_hidden_layers": 24, "num_attention_heads": 16, "num_key_value_heads": 4,
        "head_dim": 128, "max_position_embeddings": 128_000, "norm_eps": 1e-5, "conv_L_cache": 7,
        "sliding_window": 256, "tie_word_embeddings": true, "use_sandwich_norm": true,
        "use_attention_gate": true,
    ]
    let names = [
        "embedding_norm.weight": "output_norm.weight", "operator_norm": "attn_norm",
        "post_operator_norm": "post_attention_norm", "ffn_norm": "ffn_norm",
        "post_ffn_norm": "post_ffw_norm", "feed_forward.w1": "ffn_gate",
        "feed_forward.w2": "ffn_down", "feed_forward.w3": "ffn_up", "conv.conv": "shortconv.conv",
        "conv.in_proj": "shortconv.in_proj", "conv.out_proj": "shortconv.out_proj",
        "self_attn.g_proj": "attn_gate", "self_attn.gate_proj": "attn_gate",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        let heads = Int64(try configuration.size("num_key_value_heads"))
        let count = try configuration.layerCount()
        let attending =
            json["layer_types"]?.array?.map { $0.string != "conv" }
            ?? (0..<count).map { $0 > 0 && $0 % 2 == 0 }
        configuration.metadata.add(
            .integers(attending.map { $0 ? heads : 0 }),
            for: architecture + ".attention.head_count_kv")
        configuration.add(try configuration.integer("conv_L_cache"), for: "shortconv.l_cache")
        configuration.add(json["norm_eps"]?.number, for: "attention.layer_norm_rms_epsilon")
        try configuration.addWindow()
        try configuration.addLayers(
            "attention.sliding_window_pattern", of: "sliding_attention",
            absent: { $0 > 0 && $0 % 4 == 0 })
        try configuration.readLocalRotation()
        if configuration.usualRotation == .null {
            configuration.rotation = .object(Self.usualRotation)
        }
        if configuration.rotation?["rope_type"]?.string == "proportional" {
            configuration.turnedCount = try configuration.size("head_dim")
        }
    }

    private static var usualRotation: JSONObject {
        var parameters = JSONObject()
        parameters.add(.string("proportional"), for: "rope_type")
        parameters.add(.number(1e6), for: "rope_theta")
        parameters.add(.number(0.5), for: "partial_rotary_factor")
        return parameters
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        tensors.flattenShortConvolutions()
    }
}
