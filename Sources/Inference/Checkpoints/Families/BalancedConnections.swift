import JSON

/// What GLM-5.3-Flash takes over from DeepSeek V4: balanced hyper-connections, and a limit on the
/// inputs of the feed-forward activation.
enum BalancedConnections {
    static let defaults: ConfigurationFields = [
        "hc_mult": 4, "hc_sinkhorn_iters": 20, "hc_eps": 1e-6, "swiglu_limit": 10,
    ]

    static let names: [String: String] = ["fn", "base", "scale"].reduce(into: [:]) { names, part in
        for stem in ["hc_attn_", "hc_ffn_"] { names[stem + part] = stem + part + ".weight" }
        names["hc_head_" + part] = "output_hc_\(part).weight"
    }

    static func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let (json, key) = (configuration.json, "hyper_connection.")
        configuration.add(try configuration.size("hc_mult"), for: key + "count")
        configuration.add(
            try configuration.size("hc_sinkhorn_iters"), for: key + "sinkhorn_iterations")
        configuration.add(json["hc_eps"]?.number, for: key + "epsilon")
        configuration.add(json["swiglu_limit"]?.number, for: "swiglu_clamp_exp")
    }
}
