import JSON

/// GLM-4-0414 and the text model of GLM-OCR: dense layers with norms before and after each block.
/// GLM-OCR has multi-axis RoPE and an MTP layer.
struct GLM4: ModelFamily {
    static let members = [
        GLM4(
            type: "glm4",
            defaults: [
                "vocab_size": 151_552, "hidden_size": 4_096, "intermediate_size": 13_696,
                "num_hidden_layers": 40, "num_attention_heads": 32, "num_key_value_heads": 2,
                "head_dim": 128, "max_position_embeddings": 131_072, "rms_norm_eps": 1.5625e-7,
                "partial_rotary_factor": 0.5,
            ]),
        GLM4(
            type: "glm_ocr_text", seeingTypes: ["glm_ocr"],
            defaults: [
                "vocab_size": 59_392, "hidden_size": 1_024, "intermediate_size": 4_096,
                "num_hidden_layers": 16, "num_attention_heads": 16, "num_key_value_heads": 8,
                "max_position_embeddings": 131_072, "rms_norm_eps": 1e-5,
            ]),
    ]
    static let traits = [
        "glm4": ArchitectureTraits { ($0.rotatesNeighbours, $0.hasConsecutiveAxes) = (true, true) }
    ]

    let type: String
    var seeingTypes: [String] = []
    let defaults: ConfigurationFields
    let architecture = "glm4"
    let names = [
        "post_self_attn_layernorm": "post_attention_norm", "post_mlp_layernorm": "post_ffw_norm",
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try configuration.addMTPLayers(configuration.integer("num_nextn_predict_layers"))
        guard !seeingTypes.isEmpty else { return }
        let sections = configuration.usualRotation["mrope_section"]?.array?.compactMap(\.integer)
        configuration.add(sections ?? [8, 12, 12], for: "rope.dimension_sections")
    }

    /// With multi-axis RoPE, GGUF files pair the halves of a head instead of adjacent dimensions.
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        guard !seeingTypes.isEmpty else { return }
        let (size, metadata) = (tensors.configuration.headSize, tensors.configuration.metadata)
        guard try metadata.integer(architecture + ".rope.dimension_count") == size else {
            throw .unused(file: "config.json", what: "value of", name: "partial_rotary_factor")
        }
        try tensors.reorderHeads(
            Places(digits: [
                .init(count: size / 2, step: 2), .init(count: 2, step: 1), .init(step: size),
            ]))
    }
}
