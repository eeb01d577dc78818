import JSON
import Primitives

/// SmolLM3: Llama without RoPE in every fourth layer.
struct SmolLM3: ModelFamily {
    static let members = [SmolLM3()]
    let type = "smollm3"
    let architecture = "smollm3"
    static let traits = [
        "smollm3": ArchitectureTraits {
            $0.rotatesNeighbours = true
            $0.unrotatedPeriod = 4
        }
    ]
    let defaults: ConfigurationFields = [
        "vocab_size": 128_256, "hidden_size": 2_048, "intermediate_size": 11_008,
        "num_hidden_layers": 36, "num_attention_heads": 16, "max_position_embeddings": 32_768,
        "num_key_value_heads": 4, "rms_norm_eps": 1e-6, "rope_theta": 2_000_000,
        "tie_word_embeddings": true,
    ]

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        guard configuration.json["use_sliding_window"]?.bool != true else {
            throw .unsupported(
                file: "config.json", what: "use_sliding_window", found: "true",
                supported: ["false"])
        }
        let count = try configuration.layerCount()
        let interval = max(1, try configuration.integer("no_rope_layer_interval") ?? 4)
        // Despite the field's name, 1 marks a layer that uses RoPE.
        let given = configuration.json["no_rope_layers"]?.array?.map { $0.integer != 0 }
        let layers = given ?? (0..<count).map { ($0 + 1) % interval != 0 }
        configuration.metadata.add(.bools(layers), for: architecture + ".attention.rope_pattern")
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try tensors.pairHalves()
    }
}
