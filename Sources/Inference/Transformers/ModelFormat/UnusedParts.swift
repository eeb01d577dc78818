import Checkpoints

// Stops an import that would ignore a key or a tensor without a reason.

extension ShapeReader {
    /// Throws if a GGUF file has a key of its architecture that was not read. A value of 0 turns a
    /// feature off. Keys outside the architecture describe the tokenizer or the file's origin.
    func requireUseOfKeys() throws(CheckpointError) {
        guard checkpoint.format == .gguf else { return }
        let isYarn = metadata["rope.scaling.type"] == .string("yarn")
        let absentParts: [(isAbsent: Bool, keys: String)] = [
            (shape.rotation == .absent, "rope.*"),
            (!isYarn, "rope.scaling.yarn_*"),
            (!shape.rotation.longDivisors.isEmpty, "rope.scaling.factor"),
            (shape.attention.window == nil, "attention.sliding_window_pattern *_swa"),
            (shape.attention.indexer == nil, "attention.indexer.*"),
            (shape.feedForward.experts.count == 0, "expert_* moe_latent_size"),
            (shape.recurrence == nil, "ssm.*"),
        ]
        let harmless = [Self.harmlessKeys] + absentParts.filter(\.0).map { NamePatterns($0.keys) }
        for key in metadata.unreadKeys where !harmless.contains(where: { $0.contains(key) }) {
            guard ![.integer(0), .double(0), .string("")].contains(metadata[key]) else { continue }
            let isNeutral = metadata[key] == .double(1) || metadata[key] == .bool(true)
            if isNeutral, Self.neutralKeys.contains(key) { continue }
            throw .unused(
                file: metadata.file, what: "key", name: checkpoint.architecture + "." + key)
        }
    }

    /// The keys that describe what is implemented if they are 1 or true.
    private static let neutralKeys = NamePatterns(
        "rope.scaling.yarn_ext_factor rope.scaling.yarn_attn_factor rope.scaling.mscale",
        "kda.safe_gate")

    private static let harmlessKeys = NamePatterns(
        // What the tensors show.
        "vocab_size embedding_length_out feed_forward_length leading_dense_block_count",
        "expert_shared_count expert_shared_feed_forward_length full_attention_interval",
        "attention.head_count_kv attention.key_length attention.value_length attention.q_lora_rank",
        "attention.value_length_swa dense_2_feat_* dense_3_feat_*",
        // What converters write where llama.cpp does not read it.
        "attention.layer_norm_epsilon use_parallel_residual",
        // Descriptions.
        "rope.scaling.finetuned tensor_data_layout classifier.* normalize_embeddings",
        // Images and audio.
        "rope.dimension_sections n_deepstack_layers vision.* audio.* mm.* *_token_id",
        "rope.mrope_interleaved image_token_index spatial_merge_size")
}

extension TensorSources {
    /// Throws if an import would leave out a tensor that may affect the output.
    func requireUse(of used: Set<String>) throws(CheckpointError) {
        // Blocks past the last layer draft tokens. transformers skips any others too.
        let mayHaveMore =
            checkpoint.format == .safetensors
            || checkpoint.tensors.contains(where: \.isOnlyInMTPLayers)
        for tensor in checkpoint.tensors where !used.contains(tensor.name) && !tensor.isForeign {
            let isHarmless =
                tensor.nameInLayer.map {
                    $0.layer < shape.layerCount ? isSpare($0.name, in: $0.layer) : mayHaveMore
                } ?? isSpare(tensor.name)
            guard !isHarmless else { continue }
            throw .unused(
                file: checkpoint.files[tensor.fileIndex].name, what: "tensor", name: tensor.name)
        }
    }

    /// Whether a tensor outside the layers needs no section: tables that become a part of the
    /// shape, MTP modules, and the heads for other tasks.
    private func isSpare(_ name: String) -> Bool {
        NamePatterns("rope_freqs.weight rope_factors_* ple_multipliers ple_head_vocab_sizes")
            .contains(name) || name.split(separator: ".").prefix(2).contains("mtp")
            || shape.pooling != nil && NamePatterns("output.* cls.*").contains(name)
    }

    /// Whether a layer's tensor needs no section: copies of RoPE tables, the routing of images, an
    /// optional indexer, and the projections of keys and values that come from another layer.
    private func isSpare(_ name: String, in layer: Int) -> Bool {
        ["attn_rot_embd.weight", "rope_freqs.weight", "exp_probs_b_vl.bias"].contains(name)
            || shape.attention.latent != nil && shape.indexer(ofLayer: layer) == nil
                && name.hasPrefix("indexer.")
            || !shape.computesKeys(inLayer: layer)
                && ["attn_k.weight", "attn_v.weight", "attn_k_norm.weight"].contains(name)
    }
}
