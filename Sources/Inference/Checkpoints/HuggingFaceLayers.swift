import JSON
import Primitives

/// The function that turns router logits into routing weights. The raw values are GGUF's.
enum ExpertGating: Int {
    case softmax = 1
    case sigmoid = 2
    case rootSoftplus = 4
}

/// Readers for the `config.json` settings that model families have in common: layer types, sliding
/// windows, experts and MTP layers.
extension HuggingFaceConfiguration {
    /// Translates the mixture-of-experts fields of `config.json` to GGUF metadata. Each model
    /// family uses a subset of them.
    mutating func readExperts() throws(CheckpointError) {
        let sizes = [
            ("n_group", "expert_group_count"), ("topk_group", "expert_group_used_count"),
            ("num_local_experts", "expert_count"), ("num_experts", "expert_count"),
            ("n_routed_experts", "expert_count"), ("num_experts_per_tok", "expert_used_count"),
            ("top_k_experts", "expert_used_count"),
            ("moe_intermediate_size", "expert_feed_forward_length"),
            ("shared_expert_intermediate_size", "expert_shared_feed_forward_length"),
            ("n_shared_experts", "expert_shared_count"),
            ("first_k_dense_replace", "leading_dense_block_count"),
        ]
        for (field, key) in sizes { add(try integer(field), for: key) }
        add(json["routed_scaling_factor"]?.number, for: "expert_weights_scale")
        if let isNormalised = json["norm_topk_prob"]?.bool {
            metadata.add(.bool(isNormalised), for: architecture + ".expert_weights_norm")
        }
        switch json["scoring_func"]?.string {
        case nil: break
        case "softmax": add(ExpertGating.softmax.rawValue, for: "expert_gating_func")
        case "sigmoid": add(ExpertGating.sigmoid.rawValue, for: "expert_gating_func")
        case "sqrtsoftplus": add(ExpertGating.rootSoftplus.rawValue, for: "expert_gating_func")
        case .some(let other):
            throw .unsupported(
                file: "config.json", what: "scoring_func", found: other,
                supported: ["softmax", "sigmoid", "sqrtsoftplus"])
        }
    }

    /// Translates any fields of DeepSeek's sparse attention indexer to GGUF metadata.
    mutating func readIndexer() throws(CheckpointError) {
        for (field, key) in [
            ("index_n_heads", "head_count"), ("index_head_dim", "key_length"),
            ("index_topk", "top_k"),
        ] { add(try integer(field), for: "attention.indexer." + key) }
    }

    /// Records the number of multi-token prediction layers in the GGUF metadata, which counts them
    /// as extra blocks after the last layer.
    mutating func addMTPLayers(_ count: Int?) throws(CheckpointError) {
        guard let count, count > 0 else { return }
        add(count, for: "nextn_predict_layers")
        add((try integer("num_hidden_layers") ?? 0) + count, for: "block_count")
    }

    /// Derives the head size from the hidden size and the head count, ignoring other fields, as
    /// BERT-style models do.
    mutating func addEqualHeads() throws(CheckpointError) {
        guard let heads = try integer("num_attention_heads"), heads > 0 else { return }
        let size = try integer("hidden_size").map { $0 / heads }
        add(heads, for: "attention.head_count_kv")
        add(size, for: "attention.key_length")
        add(size, for: "attention.value_length")
    }

    /// Reads a required, positive model dimension from `config.json`.
    func size(_ key: String) throws(CheckpointError) -> Int {
        guard let value = try integer(key), value > 0, value <= 1 << 20 else {
            throw wrong(key, "an integer from 1 to 1048576", json[key])
        }
        return value
    }

    /// Reads a required list of layers from `config.json`.
    func list(_ key: String) throws(CheckpointError) -> [Int] {
        guard let layers = json[key]?.array?.map({ $0.integer ?? -1 }),
            layers.count <= Limits.layerCount, layers.allSatisfy((0..<Limits.layerCount).contains)
        else { throw wrong(key, "an array of layer numbers", json[key]) }
        return layers
    }

    /// Records the heads of an n-gram table, whose row counts are consecutive primes.
    mutating func addNgramHeads(count: Int, rowCountMinimum: Int) {
        let primes = (max(2, rowCountMinimum)...).lazy.filter { number in
            !(2...).lazy.prefix { $0 * $0 <= number }.contains { number % $0 == 0 }
        }
        let sizes = Array(primes.prefix(count))
        add(sizes, for: "ple.head_vocab_sizes")
        add(sizes.indices.map { sizes[..<$0].reduce(0, +) }, for: "ple.head_offsets")
    }

    /// Reads the number of layers from `config.json`, excluding multi-token prediction layers.
    func layerCount() throws(CheckpointError) -> Int {
        let count = try size("num_hidden_layers")
        guard count <= Limits.layerCount else {
            throw wrong(
                "num_hidden_layers", "at most \(Limits.layerCount)", json["num_hidden_layers"])
        }
        return count
    }

    /// Returns the per-layer flags under a GGUF metadata key, such as which layers use a sliding
    /// window. Empty if the key is absent.
    func layers(_ key: String) -> [Bool] {
        guard case .bools(let layers) = metadata[architecture + "." + key] else { return [] }
        return layers
    }

    /// Copies the sliding attention window's size from `config.json` to the GGUF metadata, if it is
    /// set.
    mutating func addWindow() throws(CheckpointError) {
        guard let window = try integer("sliding_window"), window > 0 else { return }
        add(window, for: "attention.sliding_window")
    }

    /// Whether each layer uses sliding-window attention, or nil if `config.json` has no
    /// `layer_types`.
    var windowedLayers: [Bool]? {
        json["layer_types"]?.array?.map { $0.string == "sliding_attention" }
    }

    mutating func addWindowedLayers(_ layers: [Bool]) {
        metadata.add(.bools(layers), for: architecture + ".attention.sliding_window_pattern")
    }

    /// Records in the GGUF metadata whether each layer has a given type in the `layer_types` of
    /// `config.json`. If that field is missing, `absent` decides. MTP layers are recorded as false.
    mutating func addLayers(
        _ key: String, of type: String, absent: (Int) -> Bool
    ) throws(CheckpointError) {
        let count = try layerCount()
        var layers = (0..<count).map(absent)
        if let types = json["layer_types"]?.array {
            guard types.count == count else {
                throw wrong("layer_types", "an array of \(count) strings", json["layer_types"])
            }
            layers = types.map { $0.string == type }
        }
        let all = try metadata.integer(architecture + ".block_count") ?? count
        layers += Array(repeating: false, count: max(0, all - count))
        metadata.add(.bools(layers), for: architecture + "." + key)
    }
}
