import JSON

/// Phi 3, 3.5 and 4: Llama with fused matrices, a sliding window in every layer, and LongRoPE.
struct Phi3: ModelFamily {
    static let members = [Phi3()]
    let type = "phi3"
    let architecture = "phi3"
    let activation: String? = nil
    let defaults: ConfigurationFields = [
        "vocab_size": 32_064, "hidden_size": 3_072, "intermediate_size": 8_192,
        "num_hidden_layers": 32, "num_attention_heads": 32, "max_position_embeddings": 4_096,
        "original_max_position_embeddings": 4_096, "rms_norm_eps": 1e-5,
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addWindow()
        // Early checkpoints label LongRoPE as "yarn".
        guard var rotation = configuration.usualRotation.object else { return }
        for key in ["rope_type", "type"] where rotation[key] == .string("yarn") {
            rotation.set(.string("longrope"), for: key)
        }
        configuration.rotation = .object(rotation)
    }
}
