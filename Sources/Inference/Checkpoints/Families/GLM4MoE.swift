/// GLM-4.5, GLM-4.5-Air, GLM-4.6 and GLM-4.7: a few dense layers, then mixture-of-experts layers,
/// then MTP layers.
struct GLM4MoE: ModelFamily {
    static let members = [GLM4MoE()]
    let type = "glm4_moe"
    let architecture = "glm4moe"
    let defaults: ConfigurationFields = [
        "vocab_size": 151_552, "hidden_size": 4_096, "intermediate_size": 10_944,
        "num_hidden_layers": 46, "num_attention_heads": 96, "max_position_embeddings": 131_072,
        "num_key_value_heads": 8, "partial_rotary_factor": 0.5, "rms_norm_eps": 1e-5,
        "moe_intermediate_size": 1_408, "num_experts_per_tok": 8, "n_shared_experts": 1,
        "n_routed_experts": 128, "routed_scaling_factor": 1, "n_group": 1, "topk_group": 1,
        "first_k_dense_replace": 1, "norm_topk_prob": true,
    ]
    let names = ["post_attention_layernorm": "post_attention_norm"]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addMTPLayers(configuration.integer("num_nextn_predict_layers"))
        configuration.add(ExpertGating.sigmoid.rawValue, for: "expert_gating_func")
        try configuration.readExperts()
    }
}
