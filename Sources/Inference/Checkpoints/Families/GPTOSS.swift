/// gpt-oss: attention sinks, and experts quantized to MXFP4.
///
/// The Hugging Face checkpoint interleaves the gate and up rows of all experts in one tensor, and
/// stores the MXFP4 block scales in a separate tensor. Third-party derivatives store dequantized,
/// transposed weights instead.
struct GPTOSS: ModelFamily {
    static let members = [GPTOSS()]
    let type = "gpt_oss"
    let architecture = "gpt-oss"
    static let traits = [
        "gpt-oss": ArchitectureTraits {
            $0.activation = .clampedSilu
            $0.windowPeriod = 2
        }
    ]
    let fixedFields: ConfigurationFields = ["swiglu_alpha": 1.702, "swiglu_limit": 7]
    let defaults: ConfigurationFields = [
        "vocab_size": 201_088, "hidden_size": 2_880, "intermediate_size": 2_880,
        "num_hidden_layers": 36, "num_attention_heads": 64, "max_position_embeddings": 131_072,
        "num_key_value_heads": 8, "head_dim": 64, "rms_norm_eps": 1e-5, "rope_theta": 150_000,
        "num_experts_per_tok": 4, "num_local_experts": 128, "sliding_window": 128,
    ]
    let quantizations = ["mxfp4"]
    let names = [
        "post_attention_layernorm": "post_attention_norm", "self_attn.sinks": "attn_sinks.weight",
        "mlp.router": "ffn_gate_inp", "mlp.experts.down_proj": "ffn_down_exps.transposed",
        "mlp.experts.down_proj_bias": "ffn_down_exps.bias",
        "mlp.experts.down_proj_blocks": "ffn_down_exps.blocks",
        "mlp.experts.down_proj_scales": "ffn_down_exps.scales",
        "mlp.experts.gate_up_proj": "ffn_gate_up_exps.transposed",
        "mlp.experts.gate_up_proj_bias": "ffn_gate_up_exps.bias",
        "mlp.experts.gate_up_proj_blocks": "ffn_gate_up_exps.blocks",
        "mlp.experts.gate_up_proj_scales": "ffn_gate_up_exps.scales",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addWindow()
        if let layers = configuration.windowedLayers, layers != layers.indices.map({ $0 % 2 == 0 })
        {
            configuration.addWindowedLayers(layers)
        }
        let size = try configuration.integer("intermediate_size")
        configuration.add(size, for: "expert_feed_forward_length")
        try configuration.readExperts()
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        var scales: [String: TensorEntry] = [:]
        for entry in tensors.entries where entry.name.hasSuffix("_exps.scales") {
            scales[entry.name.replacingEnd(".scales", by: ".blocks")] = entry
        }
        var arranged: [TensorEntry] = []
        for var entry in tensors.entries where !entry.name.hasSuffix("_exps.scales") {
            if entry.name.hasSuffix("_exps.blocks") {
                guard let own = scales[entry.name], entry.isMXFP4(scales: own) else {
                    throw tensors.wrong(entry, "one scale per 16-byte block")
                }
                entry.scales = StoredScales(fileIndex: own.fileIndex, byteRange: own.byteRange)
                entry.shape = [entry.shape[0], entry.shape[1], entry.shape[2] * 32]
                entry.type = .mxfp4
                entry.name = entry.name.replacingEnd(".blocks", by: ".weight")
            } else if entry.name.hasSuffix("_exps.transposed") {
                guard entry.shape.count == 3 else { throw tensors.wrong(entry, "3 dimensions") }
                entry.transposeExperts()
                entry.name = entry.name.replacingEnd(".transposed", by: ".weight")
            }
            arranged +=
                entry.name.contains("ffn_gate_up_exps")
                ? try tensors.splitInterleaved(entry) : [entry]
        }
        tensors.entries = arranged
    }
}

extension TensorEntry {
    /// Whether a tensor holds MXFP4 weights: 16-byte blocks, each with one scale byte in `scales`.
    fileprivate func isMXFP4(scales: TensorEntry) -> Bool {
        type == .u8 && scales.type == .u8 && shape.count == 4 && shape[3] == 16
            && Array(shape[..<3]) == scales.shape
    }
}
