import JSON

/// The fields of `config.json`, with a record of those that were asked for.
final class TrackedFields {
    private let json: JSONValue
    private var read: Set<String> = []

    init(_ json: JSONValue) { self.json = json }

    subscript(key: String) -> JSONValue? {
        read.insert(key)
        return json[key]
    }

    var unread: [String] { json.object?.keys.filter { !read.contains($0) } ?? [] }
}

/// Accounts for the fields of `config.json` that do not become metadata.
extension HuggingFaceConfiguration {
    /// The fields that are neither read nor known to be harmless. transformers saves every field
    /// that it reads, and a test finds none of those here. These are therefore publishers'
    /// additions, which it ignores too.
    var unknownFields: [String] {
        let known = Set(family.defaults.all.map(\.name) + family.synonyms.map(\.own))
        return json.unread.filter { !known.contains($0) && !Self.harmlessFields.contains($0) }
    }

    /// Throws if a field asks for arithmetic that is not implemented.
    func requireSupportedFields() throws(CheckpointError) {
        for (name, only) in family.fixedFields.all {
            guard let value = json[name], value != .null, value != only,
                value.number == nil || value.number != only.number
            else { continue }
            throw .unused(file: "config.json", what: "value of", name: name)
        }
        let byLayer = json["per_layer_config"]?.object?.values ?? []
        for name in byLayer.flatMap({ $0.object?.keys ?? [] })
        where !family.layerFields.contains(name) {
            throw .unused(file: "config.json", what: "per-layer field", name: name)
        }
        guard family.isRotated, isKnown, let rotation = usualRotation.object else { return }
        // A nested object has the parameters of one type of layer.
        for name in zip(rotation.keys, rotation.values).flatMap({ $1.object?.keys ?? [$0] })
        where rotation[name] != .null && !Self.rotationFields.contains(name) {
            throw .unused(file: "config.json", what: "RoPE parameter", name: name)
        }
    }

    private static let rotationFields = NamePatterns(
        "type rope_type rope_theta partial_rotary_factor factor original_max_position_embeddings",
        "low_freq_factor high_freq_factor short_factor long_factor attention_factor beta_fast",
        "beta_slow mscale mscale_all_dim truncate llama_4_scaling_beta mrope_section",
        // Published, but ignored by transformers.
        "finetuned attn_factor extrapolation_factor max_position_embeddings *interleaved")

    private static let harmlessFields = NamePatterns(
        // Provenance, precision and choices of implementation.
        "_* model_type auto_map *_version unsloth_* *dtype quantization_config use_cache",
        "cache_implementation pretraining_tp ep_size *chunk_size use_mamba_kernels *flash_attn",
        "num_logits_to_keep residual_in_fp32 moe_shared_expert_overlap output_router_logits",
        // Training.
        "*dropout *dropout_prob *pdrop initializer_* router_aux_loss_coef router_jitter_noise",
        "aux_loss_alpha seq_aux gradient_checkpointing rescale_prenorm_residual time_step_*",
        // Tokens, which the tokenizer's files define; other heads; and MTP, which only drafts.
        "*_token_id id2label label2id classifier_* sparse_pred* vision_config mtp* num_mtp_layers",
        "num_nextn_predict_layers dspark_*",
        // What the tensors show.
        "*_bias use_qk_norm qk_norm_type qk_layernorm qk_head_dim add_cross_attention",
        "type_vocab_size sinusoidal_pos_embds relative_attention_num_buckets mlp_layer_types",
        "mlp_only_layers decoder_sparse_step moe_layer_freq num_dense_layers enable_moe_block",
        "shared_intermediate_size moe_shared_expert_intermediate_size vocab_size_per_layer_input",
        "mamba_d_head expand indexer_kv_heads split_ngram_parts make_ngram_vocab_size_divisible_by",
        "attn_output_gate number_of_conv_states indexer_types",
        // Read where transformers applies them. Elsewhere their part is absent, or overridden.
        "layer_types sliding_window rope_theta rope_parameters rope_scaling partial_rotary_factor",
        "rotary_dim hidden_act *_softcapping sliding_window_pattern global_attn_every_n_layers",
        "n_positions mla_use_nope topk_* n_group norm_topk_prob routed_scaling_factor",
        "n_shared_experts num_experts_per_tok moe_latent_size")
}
