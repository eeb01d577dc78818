/// Llama 2 and 3, and the many other models whose type is `llama`, such as SmolVLM's text model.
struct Llama: ModelFamily {
    static let members = [Llama()]
    let type = "llama"
    let seeingTypes = ["idefics3", "smolvlm"]
    let architecture = "llama"
    static let traits = ["llama": ArchitectureTraits { $0.rotatesNeighbours = true }]
    let activation: String? = nil
    let defaults: ConfigurationFields = [
        "vocab_size": 32_000, "hidden_size": 4_096, "intermediate_size": 11_008,
        "num_hidden_layers": 32, "num_attention_heads": 32, "max_position_embeddings": 2_048,
        "rms_norm_eps": 1e-6,
    ]
    let prefersProcessorTemplate = true

    func plainName(_ name: String, layerCount: Int) -> String? { name.without("model.text_model.") }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try tensors.pairHalves()
    }
}
