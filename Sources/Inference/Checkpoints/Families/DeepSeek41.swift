import JSON

/// DeepSeek V4.1: V4 with entries that several layers share, hyper-connections that compute their
/// weights one block ahead, and Engram's n-gram embeddings in place of hash routing.
struct DeepSeek41: ModelFamily {
    static let members = [DeepSeek41()]
    static let traits = [
        "deepseek41": ArchitectureTraits {
            ($0.rotatesNeighbours, $0.delaysStreamWeights) = (true, true)
        }
    ]

    let type = "deepseek_v41_text"
    let seeingTypes = ["deepseek_v41"]
    let architecture = "deepseek41"
    let fixedFields: ConfigurationFields = ["gate_temp": 1]
    let defaults: ConfigurationFields =
        ["scoring_func": "sqrtsoftplus"] + BalancedConnections.defaults
    let names = DeepSeek4().names.merging([
        "attn.indexer.wk": "indexer.attn_k", "attn.indexer.k_norm": "indexer.k_norm",
        "engram.wkv": "engram_kv", "engram.q_weight": "engram_gate.weight",
        "engram.k_weight": "engram_key_gate.weight", "engram.embed": "engram_table",
    ]) { $1 }

    /// Drops the parts for images, and the layers that draft whole blocks of tokens.
    func plainName(_ name: String, layerCount: Int) -> String? {
        name.hasPrefix("mtp.") ? nil : DeepSeek4().plainName(name, layerCount: layerCount)
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        try DeepSeek4().read(&configuration)
        let (json, key) = (configuration.json, "attention.indexer.")
        configuration.add(
            try configuration.list("kv_source_layer_ids"), for: "attention.kv_source_layers")
        configuration.add(
            try configuration.list("index_source_layer_ids"), for: key + "source_layers")
        for (field, own) in [
            ("source_layer_id", "source_layer"), ("topk_blocks", "top_k_blocks"),
            ("block_size", "block_size"),
        ] { configuration.add(json["candidate_" + field]?.integer, for: key + "candidate_" + own) }
        if json["engram_layer_ids"]?.array?.isEmpty == false { try readEngram(&configuration) }
    }

    /// Derives the hash constants. Each head's row count is a prime of its own, and a layer's
    /// multipliers are odd numbers whose products with any token's class fit in 63 bits.
    private func readEngram(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError)
    {
        let (json, layers) = (configuration.json, try configuration.list("engram_layer_ids"))
        let length = try configuration.size("engram_max_ngram_size")
        let headCount = try configuration.size("engram_n_heads")
        let classCount = try configuration.size("engram_compressed_vocab_size")
        let count = layers.count * (length - 1) * headCount
        guard (1...1_024).contains(count) else {
            throw configuration.wrong(
                "engram_n_heads", "1 to 1024 heads in all", json["engram_n_heads"])
        }
        guard let base = try configuration.integer("engram_vocab_size"), base < 1 << 31 else {
            throw configuration.wrong(
                "engram_vocab_size", "an integer below 2^31", json["engram_vocab_size"])
        }
        configuration.addNgramHeads(count: count, rowCountMinimum: base)
        configuration.add(layers, for: "ple.layers")
        configuration.add(length, for: "ple.ngram_size")
        configuration.add(headCount, for: "ple.heads_per_ngram")
        configuration.add(
            try configuration.size("engram_head_dim"), for: "embedding_length_per_layer_input")
        configuration.add(
            try configuration.integer("engram_pad_token_id") ?? 0, for: "engram.pad_token_id")
        configuration.add(classCount, for: "engram.class_count")
        // The tables' own sizes show the same.
        _ = json["engram_num_embeddings"]
        let multipliers = layers.flatMap { layer in
            var random = NumPyGenerator(seed: UInt32(10_007 * layer))
            return (0..<length).map { _ in
                2 * Int(random.below(UInt64(Int.max / classCount / 2))) + 1
            }
        }
        configuration.add(multipliers, for: "ple.layer_multipliers")
    }

    func joinScales(_ tensors: inout FolderTensors) throws(CheckpointError) {
        for scales in tensors.entries.filter({ $0.name.hasSuffix(".engram.embed.scale") }) {
            let name = scales.name.replacingEnd("scale", by: "weight")
            guard
                let index = tensors.entries.firstIndex(where: {
                    $0.name == name && $0.type == .f8e4m3
                })
            else { continue }
            try tensors.joinMXFP8(at: index, scales: scales)
            tensors.entries.removeAll { $0.name == scales.name }
        }
    }

    /// Makes the layers' n-gram tables the shards of one.
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        let layers = tensors.configuration.json["engram_layer_ids"]?.array?.map(\.integer) ?? []
        for index in tensors.entries.indices {
            guard let (layer, name) = tensors.entries[index].nameInLayer,
                name == "engram_table.weight", let shard = layers.firstIndex(of: layer)
            else { continue }
            tensors.entries[index].name = "per_layer_token_embd.\(shard).weight"
        }
    }
}
