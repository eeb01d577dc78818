import JSON

/// Gemma 3: like Gemma 2, but with QK norms instead of soft caps. Five of every six layers use a
/// sliding window and their own RoPE base. EmbeddingGemma has the same layers with bidirectional
/// attention.
struct Gemma3: ModelFamily {
    static let members = [Gemma3()]
    let type = "gemma3_text"
    let seeingTypes = ["gemma3"]
    let architecture = "gemma3"
    static let traits = [
        "gemma3": ArchitectureTraits {
            $0.activation = .geluTanh
            $0.scalesEmbedding = true
            ($0.windowPeriod, $0.hasLocalBase) = (6, true)
            $0.largestLayerCount = 62
            $0.imageAttention = .allLayers
        },
        "gemma-embedding": ArchitectureTraits {
            $0.sameAs = "gemma3"
            $0.isEncoder = true
        },
    ]
    let activationField = "hidden_activation"
    let activation: String? = nil
    let defaults: ConfigurationFields =
        ["vocab_size": 262_208, "max_position_embeddings": 131_072, "rope_theta": 1_000_000]
        + Gemma.laterDefaults
    let names = Gemma.laterNames

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        if json["use_bidirectional_attention"]?.bool == true {
            configuration.metadata.add(.bool(false), for: architecture + ".attention.causal")
            try configuration.addTextLimit()
        }
        // Multimodal models do not soft-cap their logits, whatever their text configuration says.
        if !configuration.isPart {
            configuration.add(
                json["final_logit_softcapping"]?.number, for: "final_logit_softcapping")
        }
        try Gemma.readScale(&configuration)
        try configuration.readLocalRotation()
        guard let window = try configuration.integer("sliding_window"), window > 0 else { return }
        configuration.add(window, for: "attention.sliding_window")
        if let layers = configuration.windowedLayers {
            configuration.addWindowedLayers(layers)
        } else {
            let period = try configuration.integer("sliding_window_pattern")
            configuration.add(period, for: "attention.sliding_window_pattern")
        }
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        tensors.addOneToNorms()
    }
}
