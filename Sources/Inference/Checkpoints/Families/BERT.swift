import JSON

/// The BERT, RoBERTa and DistilBERT encoders, as published for sentence-transformers.
struct BERT: ModelFamily {
    static let members = [
        BERT(type: "bert", vocabularySize: 30_522),
        BERT(type: "roberta", vocabularySize: 50_265, countsBehindPadding: true),
        BERT(type: "xlm-roberta", vocabularySize: 30_522, countsBehindPadding: true),
        BERT(type: "camembert", vocabularySize: 30_522, countsBehindPadding: true),
        BERT(type: "distilbert", vocabularySize: 30_522, layerCount: 6),
    ]

    let type: String
    let architecture = "bert"
    static let traits = [
        "bert": ArchitectureTraits {
            ($0.isEncoder, $0.normsSums, $0.learnsPositions) = (true, true, true)
            $0.activation = .geluErf
        }
    ]
    let activation: String? = nil
    let hasLayerNorm = true
    let isRotated = false
    let defaults: ConfigurationFields
    /// Whether position IDs start just after the padding token's ID (RoBERTa).
    let countsBehindPadding: Bool
    /// Maps DistilBERT's `config.json` field names to their standard equivalents.
    let synonyms = [
        (own: "dim", usual: "hidden_size"), (own: "hidden_dim", usual: "intermediate_size"),
        (own: "n_layers", usual: "num_hidden_layers"),
        (own: "n_heads", usual: "num_attention_heads"), (own: "activation", usual: "hidden_act"),
    ]

    init(
        type: String, vocabularySize: Int64, layerCount: Int64 = 12,
        countsBehindPadding: Bool = false
    ) {
        self.type = type
        self.countsBehindPadding = countsBehindPadding
        defaults = [
            "vocab_size": .init(integerLiteral: vocabularySize), "hidden_size": 768,
            "intermediate_size": 3_072, "num_hidden_layers": .init(integerLiteral: layerCount),
            "num_attention_heads": 12, "max_position_embeddings": 512, "layer_norm_eps": 1e-12,
        ]
    }

    let names = [
        "embeddings.word_embeddings.weight": "token_embd.weight",
        "embeddings.position_embeddings.weight": "position_embd.weight",
        "embeddings.token_type_embeddings.weight": "token_types.weight",
        "embeddings.LayerNorm.weight": "token_embd_norm.weight",
        "embeddings.LayerNorm.bias": "token_embd_norm.bias",
        "attention.self.query": "attn_q", "attention.self.key": "attn_k",
        "attention.self.value": "attn_v", "attention.output.dense": "attn_output",
        "attention.output.LayerNorm": "attn_output_norm", "intermediate.dense": "ffn_up",
        "output.dense": "ffn_down", "output.LayerNorm": "layer_output_norm",
        // DistilBERT's tensor names.
        "attention.q_lin": "attn_q", "attention.k_lin": "attn_k", "attention.v_lin": "attn_v",
        "attention.out_lin": "attn_output", "sa_layer_norm": "attn_output_norm",
        "ffn.lin1": "ffn_up", "ffn.lin2": "ffn_down", "output_layer_norm": "layer_output_norm",
    ]

    func plainName(_ name: String, layerCount: Int) -> String? {
        let plain = name.without("bert.").without("roberta.").without("distilbert.")
        let unread = [
            "pooler.", "cls.", "lm_head.", "classifier.", "embeddings.position_ids", "vocab_",
            "pre_classifier.",
        ]
        if unread.contains(where: { plain.hasPrefix($0) }) { return nil }
        // Checkpoints from 2019 call a norm's weight gamma and its bias beta.
        let modern = plain.replacingEnd(".gamma", by: ".weight").replacingEnd(".beta", by: ".bias")
        let below = modern.without("encoder.").without("transformer.")
        return below.hasPrefix("layer.") ? "layers." + below.without("layer.") : below
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        for (field, usual) in [("is_decoder", "false"), ("position_embedding_type", "absolute")] {
            let found = json[field]?.bool.map { "\($0)" } ?? json[field]?.string ?? usual
            guard found == usual else {
                throw .unsupported(
                    file: "config.json", what: field, found: found, supported: [usual])
            }
        }
        try configuration.addEqualHeads()
        if let positions = try positions(configuration) {
            configuration.add(positions.count, for: "context_length")
        }
    }

    /// Returns the rows of the position embedding table that inputs can use, or nil if the
    /// configuration omits the table's size.
    private func positions(
        _ configuration: HuggingFaceConfiguration
    ) throws(CheckpointError) -> Range<Int>? {
        let field = "max_position_embeddings"
        guard let count = try configuration.integer(field) else { return nil }
        let start = countsBehindPadding ? 1 + (try configuration.integer("pad_token_id") ?? 1) : 0
        guard count > start else {
            throw configuration.wrong(field, "more than \(start)", configuration.json[field])
        }
        return start..<start + min(count - start, try configuration.textLimit() ?? count)
    }

    /// Trims a BERT-style model's position embedding table to the rows that inputs can use.
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        guard let positions = try positions(tensors.configuration),
            let index = tensors.entries.firstIndex(where: { $0.name == "position_embd.weight" })
        else { return }
        let table = tensors.entries[index]
        guard table.shape.count == 2, positions.lowerBound <= table.rowCount else {
            throw tensors.wrong(table, "a matrix of at least \(positions.lowerBound) rows")
        }
        let read = positions.clamped(to: 0..<table.rowCount)
        let start = table.byteRange.lowerBound
        tensors.entries[index].byteRange =
            start + read.lowerBound * table.rowByteCount..<start
            + read.upperBound * table.rowByteCount
        tensors.entries[index].shape[0] = read.count
    }
}
