import JSON

/// The Gated DeltaNet (linear attention) layers that Qwen 3.5 and Qwen3-Next share. Such a layer
/// has a few key heads, each with several value heads.
struct GatedDeltaNet {
    let keyCount: Int
    let keySize: Int
    let valueCount: Int
    let valueSize: Int

    init(_ configuration: HuggingFaceConfiguration) throws(CheckpointError) {
        keyCount = try configuration.size("linear_num_key_heads")
        keySize = try configuration.size("linear_key_head_dim")
        valueCount = try configuration.size("linear_num_value_heads")
        valueSize = try configuration.size("linear_value_head_dim")
        guard valueCount % keyCount == 0 else {
            throw configuration.wrong(
                "linear_num_value_heads", "a multiple of \(keyCount)",
                configuration.json["linear_num_value_heads"])
        }
    }

    /// The total size of a Gated DeltaNet layer's value heads.
    var innerSize: Int { valueCount * valueSize }

    /// The `config.json` defaults that Qwen 3.5 and Qwen3-Next share.
    static let defaults: ConfigurationFields = [
        "head_dim": 256, "rms_norm_eps": 1e-6, "partial_rotary_factor": 0.25,
        "linear_conv_kernel_dim": 4, "linear_key_head_dim": 128, "linear_value_head_dim": 128,
        "linear_num_key_heads": 16, "linear_num_value_heads": 32,
    ]

    /// Maps the Hugging Face tensor names that Qwen 3.5 and Qwen3-Next share to GGUF names.
    static let names = [
        "post_attention_layernorm": "post_attention_norm", "linear_attn.A_log": "ssm_a",
        "linear_attn.dt_bias": "ssm_dt.bias", "linear_attn.conv1d": "ssm_conv1d",
        "linear_attn.norm": "ssm_norm", "linear_attn.out_proj": "ssm_out",
        "mlp.shared_expert.gate_proj": "ffn_gate_shexp",
        "mlp.shared_expert.up_proj": "ffn_up_shexp",
        "mlp.shared_expert.down_proj": "ffn_down_shexp",
        "mlp.shared_expert_gate": "ffn_gate_inp_shexp",
    ]

    func addMetadata(
        to configuration: inout HuggingFaceConfiguration
    ) throws(CheckpointError) {
        let kernel = try configuration.integer("linear_conv_kernel_dim")
        configuration.add(kernel, for: "ssm.conv_kernel")
        configuration.add(keySize, for: "ssm.state_size")
        configuration.add(keyCount, for: "ssm.group_count")
        configuration.add(valueCount, for: "ssm.time_step_rank")
        configuration.add(innerSize, for: "ssm.inner_size")
        let interval = try configuration.integer("full_attention_interval") ?? 4
        configuration.add(interval, for: "full_attention_interval")
        try configuration.addLayers(
            "attention.recurrent_layers", of: "linear_attention",
            absent: { interval == 0 || ($0 + 1) % interval != 0 })
    }

    /// Converts a Gated DeltaNet model's tensors to GGUF's conventions. Hugging Face stores norm
    /// weights zero-centered, except for the value heads' norm, and decay rates as logarithms.
    static func changeNumbers(of tensors: inout FolderTensors) {
        tensors.addOneToNorms(except: ["ssm_norm.weight"])
        tensors.exponentiateDecays()
        for index in tensors.entries.indices
        where tensors.entries[index].name.hasSuffix("ssm_conv1d.weight") {
            tensors.entries[index].dropMiddleDimension()
        }
    }
}
