/// Maps Hugging Face tensor names to GGUF names, following llama.cpp's converter.
enum TensorNames {
    /// Returns a tensor's GGUF name, the unchanged name if it is unknown, or nil if the forward
    /// pass does not use the tensor. `layerCount` excludes MTP layers.
    static func canonical(
        _ name: String, family: any ModelFamily, layerCount: Int
    ) -> String? {
        // Old checkpoints include this table, which follows from the RoPE base.
        guard !name.hasSuffix("rotary_emb.inv_freq"),
            var plain = family.plainName(name, layerCount: layerCount)?.without("model."),
            !notText.contains(where: { plain.hasPrefix($0) })
        else { return nil }
        plain = plain.without("language_model.").without("model.")
        if let end = family.names[plain] ?? ends[plain] { return end }
        let parts = plain.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == "layers", let layer = Int(parts[1]), layer >= 0 else {
            return name
        }
        let rest = String(parts[2])
        if let whole = family.names[rest] ?? modules[rest] { return "blk.\(layer).\(whole)" }
        guard let dot = rest.lastIndex(of: ".") else { return name }
        let (module, suffix) = (String(rest[..<dot]), rest[rest.index(after: dot)...])
        if let own = family.names[module] ?? modules[module] {
            return "blk.\(layer).\(own).\(suffix)"
        }
        return expert(module, layer: layer, suffix: suffix) ?? name
    }

    /// Returns a Hugging Face tensor without the leading `model.` of its name if it belongs to a
    /// vision encoder, and nil otherwise.
    static func visionTensor(_ tensor: TensorEntry) -> TensorEntry? {
        var tensor = tensor
        tensor.name = tensor.name.without("model.")
        return vision.contains(where: tensor.name.hasPrefix) ? tensor : nil
    }

    /// The tensor name prefixes of a multimodal model's vision encoder, including its projection to
    /// the text model's width.
    private static let vision = [
        "vision_tower.", "multi_modal_projector.", "visual.", "embed_vision.", "vision_adapter.",
        "vision_projection.", "vision_model.", "connector.", "vision_embedder.", "mm_projector.",
        "patch_merge_mlp.",
    ]

    /// The tensor name prefixes of a multimodal model's vision and audio components.
    private static let notText = vision + ["audio_tower.", "embed_audio."]

    private static let ends = [
        "embed_tokens.weight": "token_embd.weight", "norm.weight": "output_norm.weight",
        "final_layernorm.weight": "output_norm.weight",
        "final_layernorm.bias": "output_norm.bias", "lm_head.weight": "output.weight",
        "lm_head.bias": "output.bias",
    ]

    private static let modules = [
        "input_layernorm": "attn_norm", "post_attention_layernorm": "ffn_norm",
        "self_attn.q_proj": "attn_q", "self_attn.k_proj": "attn_k", "self_attn.v_proj": "attn_v",
        "self_attn.qkv_proj": "attn_qkv", "self_attn.o_proj": "attn_output",
        "self_attn.dense": "attn_output", "self_attn.q_norm": "attn_q_norm",
        "self_attn.k_norm": "attn_k_norm", "self_attn.q_layernorm": "attn_q_norm",
        "self_attn.k_layernorm": "attn_k_norm", "mlp.gate_proj": "ffn_gate",
        "mlp.up_proj": "ffn_up", "mlp.down_proj": "ffn_down", "mlp.gate_up_proj": "ffn_up",
        "mlp.fc1": "ffn_up", "mlp.fc2": "ffn_down", "block_sparse_moe.gate": "ffn_gate_inp",
        "mlp.gate": "ffn_gate_inp", "mlp.gate.e_score_correction_bias": "exp_probs_b.bias",
        // The shared expert.
        "mlp.shared_experts.gate_proj": "ffn_gate_shexp",
        "mlp.shared_experts.up_proj": "ffn_up_shexp",
        "mlp.shared_experts.down_proj": "ffn_down_shexp",
        // MTP layers.
        "eh_proj": "nextn.eh_proj", "enorm": "nextn.enorm", "hnorm": "nextn.hnorm",
        "e_proj": "nextn.e_proj", "h_proj": "nextn.h_proj",
        "embed_tokens": "nextn.embed_tokens", "shared_head.head": "nextn.shared_head_head",
        "shared_head.norm": "nextn.shared_head_norm",
    ]

    /// Returns the GGUF name of a Hugging Face expert tensor: `block_sparse_moe.experts.E.w1` in
    /// Mixtral, or `mlp.experts.E.gate_proj` in Qwen. Either may instead stack all experts, with
    /// the gate rows before the up rows.
    private static func expert(_ module: String, layer: Int, suffix: Substring) -> String? {
        // Gemma 4's experts have no parent module.
        let parents: [Substring] = ["block_sparse_moe", "mlp", "feed_forward"]
        let parts = Array(module.split(separator: ".").drop(while: parents.contains))
        guard parts.first == "experts" else { return nil }
        if parts.count == 1 {
            let stacked = ["gate_up_proj": "ffn_gate_up_exps", "down_proj": "ffn_down_exps"]
            return stacked[String(suffix)].map { "blk.\(layer).\($0).weight" }
        }
        let names = [
            "w1": "ffn_gate", "w2": "ffn_down", "w3": "ffn_up", "gate_proj": "ffn_gate",
            "down_proj": "ffn_down", "up_proj": "ffn_up",
        ]
        guard parts.count == 3, let index = Int(parts[1]), index >= 0,
            let name = names[String(parts[2])]
        else { return nil }
        return "blk.\(layer).\(name).\(index).\(suffix)"
    }
}

extension String {
    func without(_ start: String) -> String {
        hasPrefix(start) ? String(dropFirst(start.utf8.count)) : self
    }

    func replacingEnd(_ end: String, by other: String) -> String {
        hasSuffix(end) ? String(dropLast(end.utf8.count)) + other : self
    }
}
