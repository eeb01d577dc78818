import JSON

/// DeepSeek V4: compressed attention, balanced hyper-connections, and experts in every layer, the
/// first few of which are routed by token ID. Checkpoints keep the tensor names of DeepSeek's own
/// inference code.
struct DeepSeek4: ModelFamily {
    static let members = [DeepSeek4()]
    let type = "deepseek_v4"
    let architecture = "deepseek4"
    static let traits = ["deepseek4": ArchitectureTraits { $0.rotatesNeighbours = true }]
    let defaults: ConfigurationFields =
        [
            "vocab_size": 129_280, "hidden_size": 4_096, "moe_intermediate_size": 2_048,
            "num_hidden_layers": 43, "num_attention_heads": 64, "head_dim": 512,
            "max_position_embeddings": 1_048_576, "rms_norm_eps": 1e-6, "q_lora_rank": 1_024,
            "partial_rotary_factor": 0.125, "compress_rope_theta": 160_000, "sliding_window": 128,
            "o_groups": 8, "o_lora_rank": 1_024, "index_n_heads": 64, "index_head_dim": 128,
            "index_topk": 512, "n_routed_experts": 256, "num_experts_per_tok": 6,
            "scoring_func": "sqrtsoftplus", "routed_scaling_factor": 1.5, "num_hash_layers": 3,
        ] + BalancedConnections.defaults
    let names = BalancedConnections.names.merging(Self.ownNames) { $1 }

    private static var ownNames: [String: String] {
        var names = [
            "embed.weight": "token_embd.weight", "head.weight": "output.weight",
            "attn_norm": "attn_norm", "ffn_norm": "ffn_norm", "attn.attn_sink": "attn_sinks.weight",
            "attn.wq_a": "attn_q_a", "attn.wq_b": "attn_q_b", "attn.q_norm": "attn_q_a_norm",
            "attn.wkv": "attn_kv", "attn.kv_norm": "attn_kv_a_norm", "attn.wo_a": "attn_output_a",
            "attn.wo_b": "attn_output_b", "attn.indexer.wq_b": "indexer.attn_q_b",
            "attn.indexer.weights_proj": "indexer.proj", "mlp.gate.bias": "exp_probs_b.bias",
            "mlp.gate.bias_vl": "exp_probs_b_vl.bias",
            "mlp.gate.tid2eid": "ffn_gate_tid2eid.weight",
            "mlp.shared_experts.w1": "ffn_gate_shexp", "mlp.shared_experts.w2": "ffn_down_shexp",
            "mlp.shared_experts.w3": "ffn_up_shexp",
        ]
        // transformers saves these under other names.
        names["attn.norm"] = names["attn.kv_norm"]
        for part in ["fn", "base", "scale"] {
            names["hc_head.hc_" + part] = "output_hc_\(part).weight"
        }
        for (own, usual) in [
            ("ape", "ape.weight"), ("wkv", "kv"), ("wgate", "gate"), ("norm", "norm"),
        ] {
            names["attn.compressor." + own] = "attn_compressor_" + usual
            names["attn.indexer.compressor." + own] = "indexer_compressor_" + usual
        }
        return names
    }

    /// Numbers the first MTP layer, and drops the parts for images.
    func plainName(_ name: String, layerCount: Int) -> String? {
        if ["vision.", "aligner.", "image_"].contains(where: name.hasPrefix) { return nil }
        let plain = name.replacing(".ffn.", with: ".mlp.")
        guard name.hasPrefix("mtp.") else { return plain }
        guard name.hasPrefix("mtp.0.") else { return nil }
        let rest = plain.without("mtp.0.")
        return "layers.\(layerCount)." + (rest == "norm.weight" ? "shared_head." + rest : rest)
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        for (field, key) in [
            ("q_lora_rank", "q_lora_rank"), ("sliding_window", "sliding_window"),
            ("o_groups", "output_group_count"), ("o_lora_rank", "output_lora_rank"),
        ] { configuration.add(try configuration.size(field), for: "attention." + key) }
        configuration.add(try groupSizes(configuration), for: "attention.compress_ratios")
        try configuration.readIndexer()
        try BalancedConnections.read(&configuration)
        try configuration.readExperts()
        configuration.add(try hashedLayerCount(configuration), for: "hash_layer_count")
        // Layers with entries have their own RoPE base, and any scaling applies only to them.
        let usual = configuration.usualRotation
        let plain = usual["main"]?["rope_theta"] ?? json["rope_theta"]
        let compressed = usual["compress"]?["rope_theta"] ?? json["compress_rope_theta"]
        for (base, key) in [
            (plain?.number ?? 10_000, "rope.freq_base"),
            (compressed?.number, "attention.compress_rope_freq_base"),
        ] { configuration.add(try configuration.rotationBase(base, among: usual), for: key) }
        configuration.rotation = usual["compress"] ?? usual
        configuration.turnedCount = try configuration.integer("qk_rope_head_dim")
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        let count = try hashedLayerCount(tensors.configuration)
        tensors.entries.removeAll { $0.name.hasSuffix(".exp_probs_b.bias") && !$0.isBehind(count) }
    }

    /// Returns the number of positions that each layer pools into an entry, or 0 for none.
    private func groupSizes(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) -> [Int] {
        let json = configuration.json
        guard let types = json["layer_types"]?.array else {
            guard let ratios = json["compress_ratios"]?.array else {
                throw configuration.wrong("compress_ratios", "an array", json["compress_ratios"])
            }
            return ratios.map { $0.integer ?? -1 }
        }
        let usual = [
            "sliding_attention": 0, "compressed_sparse_attention": 4,
            "heavily_compressed_attention": 128,
        ]
        return types.map { type in
            type.string.flatMap { json["compress_rates"]?[$0]?.integer ?? usual[$0] } ?? -1
        }
    }

    private func hashedLayerCount(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) -> Int {
        let types = configuration.json["mlp_layer_types"]?.array
        if let types { return types.prefix { $0.string == "hash_moe" }.count }
        return try configuration.integer("num_hash_layers") ?? 0
    }
}
