import JSON

/// Qwen4 and its preview, Qwen3.8-Flash-Next: Qwen 3.5 with hyper-connections, sparse attention
/// and, in the mixture-of-experts models, hashed n-gram embeddings.
struct Qwen4: ModelFamily {
    static let members = [
        Qwen4(
            type: "qwen4_text", architecture: "qwen4", seeingTypes: ["qwen4"],
            defaults: ["intermediate_size": 12_288, "indexer_n_heads": 16] + common),
        Qwen4(
            type: "qwen4_moe_text", architecture: "qwen4", seeingTypes: ["qwen4_moe"],
            defaults: experts + common),
        Qwen4(
            type: "qwen4_exp_text", architecture: "qwen4exp", seeingTypes: ["qwen4_exp"],
            defaults: experts + common),
    ]

    static let traits = [
        "qwen4": ArchitectureTraits {
            $0.gatesWithSigmoid = true
            $0.indexerGroupSize = 4
        },
        "qwen4exp": ArchitectureTraits { $0.sameAs = "qwen4" },
    ]

    private static let common: ConfigurationFields =
        [
            "vocab_size": 248_320, "hidden_size": 2_048, "num_hidden_layers": 40,
            "num_attention_heads": 16, "num_key_value_heads": 2, "max_position_embeddings": 32_768,
            "hc_count": 4, "hc_lowrank": 320, "indexer_head_dim": 256, "indexer_budget": 2_048,
            "indexer_compress_ratio": 4,
        ] + GatedDeltaNet.defaults

    private static let experts: ConfigurationFields = [
        "moe_intermediate_size": 512, "shared_expert_intermediate_size": 512,
        "num_experts_per_tok": 10, "num_experts": 512, "indexer_n_heads": 4, "ngram_size": 3,
        "heads_per_ngram": 8, "ple_conv_kernel_size": 4, "ngram_vocab_size_base": 20_000_000,
        "seed": 1_234,
    ]

    let type: String
    let architecture: String
    let seeingTypes: [String]
    let defaults: ConfigurationFields
    let names = Qwen35.names.merging(Self.ownNames) { $1 }

    private static var ownNames: [String: String] {
        var names = [
            "self_attn.indexer.index_qk_proj": "indexer.qk_proj",
            "self_attn.indexer.q_layernorm": "indexer.q_norm",
            "self_attn.indexer.k_layernorm": "indexer.k_norm", "ple.key_proj": "ple_key",
            "ple.value_proj": "ple_value", "ple.norm_key": "ple_norm_key",
            "ple.norm_query": "ple_norm_query", "ple.norm_conv": "ple_norm_conv",
            "ple.conv1d": "ple_conv1d",
        ]
        for (own, usual) in [
            ("hc_norm", "norm"), ("input_mix_weight_down", "down"), ("input_mix_weight_up", "up"),
            ("block_inject_weight", "inject"),
        ] {
            names["attn_hyper_connection." + own] = "hc_attn_" + usual
            names["mlp_hyper_connection." + own] = "hc_ffn_" + usual
            names["hyper_connection_mixer.\(own).weight"] = "output_hc_\(usual).weight"
        }
        return names
    }

    /// Drops the offsets of the n-gram heads, which follow from their sizes.
    func plainName(_ name: String, layerCount: Int) -> String? {
        name.hasSuffix(".ngram_heads_offsets")
            ? nil : Qwen35.numberingMTPLayers(name, layerCount: layerCount)
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try Qwen35.readLayers(&configuration)
        for (field, key) in [
            ("hc_count", "hyper_connection.count"), ("hc_lowrank", "hyper_connection.low_rank"),
            ("indexer_n_heads", "attention.indexer.head_count"),
            ("indexer_head_dim", "attention.indexer.key_length"),
            ("indexer_budget", "attention.indexer.top_k"),
        ] { configuration.add(try configuration.size(field), for: key) }
        let ratio = try configuration.size("indexer_compress_ratio")
        configuration.add(
            configuration.layers("attention.recurrent_layers").map { $0 ? 0 : ratio },
            for: "attention.compress_ratios")
        let gate = configuration.json["output_gate_type"]?.string ?? "silu"
        guard ["sigmoid", "silu"].contains(gate) else {
            throw .unsupported(
                file: "config.json", what: "output_gate_type", found: gate,
                supported: ["sigmoid", "silu"])
        }
        configuration.metadata.add(
            .bool(gate == "sigmoid"), for: architecture + ".ssm.sigmoid_gate")
        try NgramHashing(configuration)?.addMetadata(to: &configuration)
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        try Qwen35.arrangeLayers(&tensors)
        let keySize = try tensors.configuration.size("indexer_head_dim")
        var arranged: [TensorEntry] = []
        for var entry in tensors.entries {
            if entry.name.contains(".ple_norm_") { entry.change = .plusOne }
            if entry.name.hasSuffix(".ple_conv1d.weight") { entry.dropMiddleDimension() }
            entry.name = NgramHashing.name(of: entry.name)
            guard entry.name.hasSuffix(".qk_proj.weight") else {
                arranged.append(entry)
                continue
            }
            // The indexer's queries and its one key share a matrix.
            guard entry.shape.count == 2, entry.rowCount > keySize else {
                throw tensors.wrong(entry, "a matrix of more than \(keySize) rows")
            }
            let split = entry.rowCount - keySize
            for (name, rows) in [("q_proj", 0..<split), ("k_proj", split..<entry.rowCount)] {
                var part = entry
                part.name = entry.name.replacingEnd("qk_proj.weight", by: name + ".weight")
                part.shape[0] = rows.count
                part.reorder(Places(start: rows.lowerBound))
                arranged.append(part)
            }
        }
        tensors.entries = arranged
    }
}

/// The constants with which Qwen4 hashes n-grams. They are derived from `config.json`, because a
/// model's shape must be known before any tensor is downloaded.
private struct NgramHashing {
    private let layers: [Int]
    private let length: Int
    private let headCount: Int

    init?(_ configuration: HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        // `config.json` numbers these layers from 1.
        layers = Set(json["ple_layer_ids"]?.array?.compactMap(\.integer) ?? []).sorted()
            .map { $0 &- 1 }
        guard !layers.isEmpty else { return nil }
        length = try configuration.size("ngram_size")
        headCount = try (length - 1) * configuration.size("heads_per_ngram")
        guard (1...1_024).contains(headCount) else {
            throw configuration.wrong(
                "heads_per_ngram", "1 to 1024 heads over all n-gram sizes", json["heads_per_ngram"])
        }
    }

    func addMetadata(to configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        let field = "ngram_vocab_size_base"
        guard let base = try configuration.integer(field), base < 1 << 31 else {
            throw configuration.wrong(field, "an integer below 2^31", json[field])
        }
        let hiddenSize = try configuration.size("hidden_size")
        let width = try configuration.integer("ple_embed_dim") ?? hiddenSize
        let end = json["eos_token_id"]
        configuration.add(layers, for: "ple.layers")
        configuration.add(length, for: "ple.ngram_size")
        configuration.add(headCount / (length - 1), for: "ple.heads_per_ngram")
        configuration.add(try configuration.size("ple_conv_kernel_size"), for: "ple.conv_kernel")
        configuration.add(end?.integer ?? end?.array?.first?.integer, for: "ple.eos_token_id")
        configuration.add(width / headCount, for: "embedding_length_per_layer_input")
        configuration.addNgramHeads(count: headCount, rowCountMinimum: base)
        configuration.add(try multipliers(configuration), for: "ple.layer_multipliers")
    }

    /// Returns odd numbers, drawn with SplitMix64, whose products with any token ID fit in 63 bits.
    private func multipliers(_ configuration: HuggingFaceConfiguration) throws(CheckpointError)
        -> [Int]
    {
        let bound = UInt64(Int.max / (try configuration.size("vocab_size")) / 2)
        let seed = UInt64(try configuration.integer("seed") ?? 0)
        return (0..<length).map { index in
            var z = seed &+ UInt64(index + 2) &* 0x9E37_79B9_7F4A_7C15
            z = (z ^ z >> 30) &* 0xBF58_476D_1CE4_E5B9
            z = (z ^ z >> 27) &* 0x94D0_49BB_1331_11EB
            return 2 * Int((z ^ z >> 31) % bound) + 1
        }
    }

    /// Names the table, its shards and the stored hash constants. Other names stay as they are.
    static func name(of name: String) -> String {
        let parts = name.split(separator: ".ple.ple_embedding.")
        guard parts.count == 2 else { return name }
        switch parts[1] {
        case "layer_multipliers": return "ple_multipliers"
        case "ngram_heads_vocab_sizes": return "ple_head_vocab_sizes"
        case let rest where rest.hasPrefix("ngram_embedding.") && rest.hasSuffix(".weight"):
            return "per_layer_token_embd."
                + String(rest).without("ngram_embedding.").without("shard_")
        default: return name
        }
    }
}
