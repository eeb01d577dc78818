import JSON

/// LFM2 and LFM2.5: most layers have a short convolution in place of attention. The larger models
/// have experts after a few dense layers.
struct LFM2: ModelFamily {
    static let members = [
        LFM2(
            type: "lfm2", seeingTypes: ["lfm2_vl"], architecture: "lfm2",
            defaults: [
                "hidden_size": 2_560, "intermediate_size": 12_288, "block_multiple_of": 256,
                "block_ffn_dim_multiplier": 1, "block_auto_adjust_ff_dim": true,
            ] + common),
        LFM2(
            type: "lfm2_moe", seeingTypes: [], architecture: "lfm2moe",
            defaults: [
                "hidden_size": 2_048, "intermediate_size": 7_168, "moe_intermediate_size": 1_792,
                "num_experts": 32, "num_experts_per_tok": 4, "scoring_func": "sigmoid",
            ] + common),
    ]

    private static let common: ConfigurationFields = [
        "vocab_size": 65_536, "num_hidden_layers": 32, "num_attention_heads": 32,
        "max_position_embeddings": 128_000, "num_key_value_heads": 8, "norm_eps": 1e-5,
        "rope_theta": 1_000_000, "conv_L_cache": 3, "tie_word_embeddings": true,
    ]

    static let traits = [
        "lfm2": ArchitectureTraits { $0.hasShortConvolutions = true },
        "lfm2moe": ArchitectureTraits { $0.sameAs = "lfm2" },
    ]

    let type: String
    let seeingTypes: [String]
    let architecture: String
    let defaults: ConfigurationFields
    let synonyms = [(own: "tie_embedding", usual: "tie_word_embeddings")]
    let names = [
        "embedding_norm.weight": "token_embd_norm.weight", "operator_norm": "attn_norm",
        "ffn_norm": "ffn_norm", "feed_forward.w1": "ffn_gate", "feed_forward.w2": "ffn_down",
        "feed_forward.w3": "ffn_up", "conv.conv": "shortconv.conv",
        "conv.in_proj": "shortconv.in_proj", "conv.out_proj": "shortconv.out_proj",
        "self_attn.out_proj": "attn_output", "feed_forward.gate": "ffn_gate_inp",
        "feed_forward.expert_bias": "exp_probs_b.bias",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        let heads = Int64(try configuration.size("num_key_value_heads"))
        let count = try configuration.layerCount()
        let attending = json["full_attn_idxs"]?.array?.compactMap(\.integer)
        let types = json["layer_types"]?.array?.map { $0.string != "conv" }
        let layers = types ?? (0..<count).map { attending?.contains($0) ?? true }
        configuration.metadata.add(
            .integers(layers.map { $0 ? heads : 0 }),
            for: architecture + ".attention.head_count_kv")
        configuration.add(try configuration.integer("conv_L_cache"), for: "shortconv.l_cache")
        configuration.add(json["norm_eps"]?.number, for: "attention.layer_norm_rms_epsilon")
        guard type == "lfm2" else { return try configuration.readExperts() }
        configuration.add(try innerSize(configuration), for: "feed_forward_length")
    }

    /// Returns LFM2's feed-forward intermediate size. The size in `config.json` may be that of an
    /// ungated network, in which case the gated network uses two thirds of it.
    private func innerSize(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) -> Int {
        let older = try configuration.integer("block_ff_dim")
        let size = try configuration.size(older == nil ? "intermediate_size" : "block_ff_dim")
        guard configuration.json["block_auto_adjust_ff_dim"]?.bool == true else { return size }
        let factor = configuration.json["block_ffn_dim_multiplier"]?.number ?? 1
        guard size <= 1 << 20, factor > 0, factor < 100 else {
            throw configuration.wrong(
                "block_ffn_dim_multiplier", "a factor below 100",
                configuration.json["block_ffn_dim_multiplier"])
        }
        let multiple = try configuration.size("block_multiple_of")
        let adjusted = Int(factor * Double(2 * size / 3))
        return (adjusted + multiple - 1) / multiple * multiple
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        tensors.flattenShortConvolutions()
    }
}

extension FolderTensors {
    /// Drops the dimension of size 1 that PyTorch gives a depthwise convolution's weights.
    mutating func flattenShortConvolutions() {
        for index in entries.indices where entries[index].name.hasSuffix("shortconv.conv.weight") {
            entries[index].dropMiddleDimension()
        }
    }
}
