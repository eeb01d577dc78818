/// MiniMax M2 to M2.7: experts in every layer, and a query norm that spans all heads.
struct MiniMaxM2: ModelFamily {
    static let members = [MiniMaxM2()]
    let type = "minimax_m2"
    let architecture = "minimax-m2"
    let defaults: ConfigurationFields = [
        "vocab_size": 200_064, "hidden_size": 3_072, "intermediate_size": 1_536,
        "num_hidden_layers": 62, "num_attention_heads": 48, "max_position_embeddings": 196_608,
        "num_key_value_heads": 8, "head_dim": 128, "rms_norm_eps": 1e-6, "rope_theta": 5_000_000,
        "num_experts_per_tok": 8, "num_local_experts": 256,
    ]
    let names = ["block_sparse_moe.e_score_correction_bias": "exp_probs_b.bias"]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        configuration.turnedCount = try configuration.integer("rotary_dim")
        configuration.add(ExpertGating.sigmoid.rawValue, for: "expert_gating_func")
        // The configuration gives the expert size under the dense field name.
        let size = try configuration.integer("intermediate_size")
        configuration.add(size, for: "expert_feed_forward_length")
        try configuration.readExperts()
    }
}
