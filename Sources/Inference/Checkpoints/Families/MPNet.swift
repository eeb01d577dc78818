import JSON

/// MPNet (Song et al. 2020), as in all-mpnet-base-v2: RoBERTa without token type embeddings, and
/// with one table of relative position biases that all layers add to their attention scores.
struct MPNet: ModelFamily {
    static let members = [MPNet()]
    private static let roberta = BERT(
        type: "mpnet", vocabularySize: 30_527, countsBehindPadding: true)

    let type = "mpnet"
    let architecture = "mpnet"
    static let traits = [
        "mpnet": ArchitectureTraits {
            ($0.isEncoder, $0.normsSums, $0.learnsPositions) = (true, true, true)
            $0.hasPositionBias = true
            $0.activation = .geluErf
        }
    ]
    let activation: String? = nil
    let hasLayerNorm = true
    let isRotated = false
    let defaults = roberta.defaults
    let names = roberta.names.merging([
        "relative_attention_bias.weight": "attn_rel_b.weight",
        "attention.attn.q": "attn_q", "attention.attn.k": "attn_k", "attention.attn.v": "attn_v",
        "attention.attn.o": "attn_output", "attention.LayerNorm": "attn_output_norm",
    ]) { _, own in own }

    func plainName(_ name: String, layerCount: Int) -> String? {
        Self.roberta.plainName(name.without("mpnet."), layerCount: layerCount)
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        // transformers ignores this field and always starts MPNet's positions at 2.
        if let id = try configuration.integer("pad_token_id"), id != 1 {
            throw .unsupported(
                file: "config.json", what: "pad_token_id", found: "\(id)", supported: ["1"])
        }
        try Self.roberta.read(&configuration)
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try Self.roberta.arrange(&tensors)
    }
}
