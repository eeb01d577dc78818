import JSON

/// The ways in which the text model of Qwen3-VL differs from Qwen 3, whose layers it has.
enum Qwen3VL {
    static func isDescribed(by configuration: HuggingFaceConfiguration) -> Bool {
        configuration.multimodal?["model_type"]?.string?.hasPrefix("qwen3_vl") == true
    }

    /// Adds the GGUF metadata that Qwen3-VL has beyond that of Qwen 3, or in place of its defaults.
    static func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let (rotation, prefix) = (configuration.usualRotation, configuration.architecture + ".")
        if (rotation["rope_theta"] ?? configuration.json["rope_theta"])?.number == nil {
            configuration.add(500_000.0, for: "rope.freq_base")
        }
        let sections = rotation["mrope_section"]?.array?.compactMap(\.integer) ?? [24, 20, 20]
        configuration.metadata.add(
            .integers((sections + [0, 0, 0, 0]).prefix(4).map { Int64($0) }),
            for: prefix + "rope.dimension_sections")
        let depths = configuration.multimodal?["vision_config"]?["deepstack_visual_indexes"]?.array
        configuration.add(depths?.count ?? 3, for: "n_deepstack_layers")
        // The router always normalizes, so transformers 5 no longer saves `norm_topk_prob`.
        configuration.metadata.add(.bool(true), for: prefix + "expert_weights_norm")
    }

    /// Transposes the stacked experts of checkpoints that store them as (experts, inputs, outputs),
    /// as the published ones do. Like transformers, it tells the two layouts apart by their shape.
    static func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        let hiddenSize = try tensors.configuration.size("hidden_size")
        for (index, entry) in tensors.entries.enumerated() where entry.shape.count == 3 {
            let isTransposed =
                entry.name.hasSuffix("ffn_gate_up_exps.weight") && entry.shape[2] != hiddenSize
                || entry.name.hasSuffix("ffn_down_exps.weight") && entry.shape[1] != hiddenSize
            if isTransposed { tensors.entries[index].transposeExperts() }
        }
    }
}
