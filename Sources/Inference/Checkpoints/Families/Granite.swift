import JSON

/// Granite 3 and 4: Llama with multipliers for embeddings, residuals, attention scores and logits.
/// Some have experts, and Granite 4's hybrids have Mamba-2 in most layers and no RoPE.
///
/// Dense Granite 4 models also use the hybrids' model type. Without experts, the feed-forward
/// network is named as a shared expert.
struct Granite: ModelFamily {
    static let members = ["granite", "granitemoe", "granitemoeshared", hybrid].map(Granite.init)
    private static let hybrid = "granitemoehybrid"
    let type: String
    let architecture = "granite"
    static let traits = [
        "granite": ArchitectureTraits {
            $0.rotatesNeighbours = true
            $0.dividesLogits = true
            $0.mayHaveMamba = true
        },
        "granitemoe": ArchitectureTraits { $0.sameAs = "granite" },
        "granitehybrid": ArchitectureTraits { $0.sameAs = "granite" },
    ]
    let defaults: ConfigurationFields = [
        "vocab_size": 32_000, "hidden_size": 4_096, "intermediate_size": 11_008,
        "num_hidden_layers": 32, "num_attention_heads": 32, "max_position_embeddings": 2_048,
        "rms_norm_eps": 1e-6, "embedding_multiplier": 1, "logits_scaling": 1,
        "residual_multiplier": 1, "attention_multiplier": 1, "mamba_n_heads": 128,
        "mamba_n_groups": 1, "mamba_d_state": 256, "mamba_d_conv": 4, "mamba_expand": 2,
    ]

    let names = Mamba2.names(in: "mamba").merging([
        "shared_mlp.input_linear": "ffn_up", "shared_mlp.output_linear": "ffn_down",
        "block_sparse_moe.input_linear": "ffn_gate_up_exps",
        "block_sparse_moe.output_linear": "ffn_down_exps",
        "block_sparse_moe.router.layer": "ffn_gate_inp", "block_sparse_moe.router": "ffn_gate_inp",
    ]) { $1 }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        if try hasExperts(configuration) {
            try configuration.readExperts()
        } else {
            configuration.add(
                try configuration.integer("shared_intermediate_size"), for: "feed_forward_length")
        }
        for (field, key) in [
            ("attention_multiplier", "attention.scale"),
            ("embedding_multiplier", "embedding_scale"),
            ("residual_multiplier", "residual_scale"), ("logits_scaling", "logit_scale"),
        ] { configuration.add(json[field]?.number, for: key) }
        guard type == Self.hybrid else { return }
        if json["position_embedding_type"]?.string != "rope" { configuration.turnedCount = 0 }
        // With several groups, transformers and llama.cpp normalize the results differently.
        guard try configuration.size("mamba_n_groups") == 1 else {
            throw configuration.wrong("mamba_n_groups", "1", json["mamba_n_groups"])
        }
        let size = try configuration.size("mamba_expand") * configuration.size("hidden_size")
        try Mamba2.read(&configuration, innerSize: size)
    }

    private func hasExperts(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) -> Bool {
        try configuration.integer("num_local_experts") ?? 0 > 0
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try tensors.pairHalves()
        tensors.exponentiateDecays()
        guard try hasExperts(tensors.configuration) else { return }
        tensors.entries = tensors.entries.flatMap { entry in
            var entry = entry
            entry.name = entry.name.replacingEnd(".ffn_down.weight", by: ".ffn_down_shexp.weight")
            guard entry.name.hasSuffix(".ffn_up.weight"), entry.shape.count == 2,
                entry.rowCount % 2 == 0
            else { return [entry] }
            return ["ffn_gate_shexp", "ffn_up_shexp"].enumerated().map { index, name in
                var half = entry
                half.name = entry.name.replacing("ffn_up", with: name)
                half.shape[0] /= 2
                half.reorder(Places(start: index * half.rowCount))
                return half
            }
        }
    }
}
