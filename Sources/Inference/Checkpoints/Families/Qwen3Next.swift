import JSON

/// Qwen3-Next and Qwen3-Coder-Next: like Qwen 3.5, but with queries, keys, values and gates fused
/// into one matrix and grouped by key head. GGUF stores the gates separately, and puts the queries
/// of all heads before the keys and values.
struct Qwen3Next: ModelFamily {
    static let members = [Qwen3Next()]
    let type = "qwen3_next"
    let architecture = "qwen3next"
    static let traits = ["qwen3next": ArchitectureTraits { $0.takesKeysInTurn = false }]
    let defaults: ConfigurationFields =
        [
            "vocab_size": 151_936, "hidden_size": 2_048, "intermediate_size": 5_632,
            "num_hidden_layers": 48, "num_attention_heads": 16, "num_key_value_heads": 2,
            "max_position_embeddings": 32_768, "moe_intermediate_size": 512,
            "shared_expert_intermediate_size": 512, "num_experts_per_tok": 10,
            "num_experts": 512, "norm_topk_prob": true,
        ] + GatedDeltaNet.defaults
    let names = GatedDeltaNet.names.merging([
        "linear_attn.in_proj_qkvz": "attn_qkvz", "linear_attn.in_proj_ba": "ssm_ba",
    ]) { $1 }

    func plainName(_ name: String, layerCount: Int) -> String? {
        Qwen35.numberingMTPLayers(name, layerCount: layerCount)
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        // `config.json` does not mention the MTP layer. Without its tensors, the import has none.
        try configuration.addMTPLayers(1)
        try GatedDeltaNet(configuration).addMetadata(to: &configuration)
        try configuration.readExperts()
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        GatedDeltaNet.changeNumbers(of: &tensors)
        let net = try GatedDeltaNet(tensors.configuration)
        var arranged: [TensorEntry] = []
        for entry in tensors.entries {
            guard entry.name.hasSuffix("attn_qkvz.weight") else {
                arranged.append(entry)
                continue
            }
            arranged += try split(entry, net, tensors)
        }
        tensors.entries = arranged
    }

    private func split(
        _ all: TensorEntry, _ net: GatedDeltaNet, _ tensors: FolderTensors
    ) throws(CheckpointError) -> [TensorEntry] {
        let (keys, values) = (net.keySize, net.innerSize / net.keyCount)
        let rowCount = 2 * (keys + values)
        guard all.shape.count == 2, all.rowCount == net.keyCount * rowCount else {
            throw tensors.wrong(all, "\(net.keyCount * rowCount) rows")
        }
        /// Selects `size` rows at offset `start` within each key head's group of rows in
        /// Qwen3-Next's fused query, key, value and gate matrix.
        func section(_ start: Int, _ size: Int, isLast: Bool = false) -> Places.Section {
            Places.Section(
                count: isLast ? .max : net.keyCount * size, start: start,
                digits: [.init(count: size, step: 1), .init(step: rowCount)])
        }
        let mixed = Places([
            section(0, keys), section(keys, keys), section(2 * keys, values, isLast: true),
        ])
        let gates = Places([section(2 * keys + values, values, isLast: true)])
        return [
            ("attn_qkv", mixed, net.keyCount * (2 * keys + values)),
            ("attn_gate", gates, net.innerSize),
        ].map { name, places, count in
            var entry = all
            entry.name = all.name.replacingEnd("attn_qkvz.weight", by: name + ".weight")
            entry.reorder(places)
            entry.shape[0] = count
            return entry
        }
    }
}
