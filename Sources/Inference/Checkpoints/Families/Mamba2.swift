import JSON

/// The Mamba-2 layers that Nemotron-H and Granite's hybrids share.
enum Mamba2 {
    /// Maps the Hugging Face names of a Mamba-2 module's tensors to GGUF names.
    static func names(in module: String) -> [String: String] {
        let names = [
            "in_proj": "ssm_in", "conv1d": "ssm_conv1d", "dt_bias": "ssm_dt.bias", "A_log": "ssm_a",
            "D": "ssm_d", "norm": "ssm_norm", "out_proj": "ssm_out",
        ]
        return Dictionary(uniqueKeysWithValues: names.map { (module + "." + $0, $1) })
    }

    /// Translates the layers' sizes to GGUF metadata. The fields must have Granite's names.
    static func read(
        _ configuration: inout HuggingFaceConfiguration, innerSize: Int
    ) throws(CheckpointError) {
        for (field, key) in [
            ("mamba_d_conv", "conv_kernel"), ("mamba_d_state", "state_size"),
            ("mamba_n_groups", "group_count"), ("mamba_n_heads", "time_step_rank"),
        ] { configuration.add(try configuration.size(field), for: "ssm." + key) }
        configuration.add(innerSize, for: "ssm.inner_size")
        let limits = configuration.json["time_step_limit"]?.array?.map(\.number) ?? []
        if limits.count == 2, limits[0] ?? 0 > 0 || limits[1] ?? .infinity < 1e30 {
            throw .unsupported(
                file: "config.json", what: "time_step_limit", found: "a finite range",
                supported: ["0 to infinity"])
        }
    }
}
