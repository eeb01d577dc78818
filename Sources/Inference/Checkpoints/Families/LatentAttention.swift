import JSON

/// The multi-head latent attention that DeepSeek and GLM models share.
///
/// The keys and values of all heads derive from one latent vector. GGUF uses the absorbed form,
/// which projects queries into the latent space instead. It has a single KV head and splits the
/// up-projection into two matrices, with the key part transposed.
struct LatentAttention {
    static let names = [
        "self_attn.q_a_proj": "attn_q_a", "self_attn.q_a_layernorm": "attn_q_a_norm",
        "self_attn.q_b_proj": "attn_q_b", "self_attn.kv_a_proj_with_mqa": "attn_kv_a_mqa",
        "self_attn.kv_a_layernorm": "attn_kv_a_norm", "self_attn.kv_b_proj": "attn_kv_b",
        "self_attn.indexer.wq_b": "indexer.attn_q_b", "self_attn.indexer.wk": "indexer.attn_k",
        "self_attn.indexer.k_norm": "indexer.k_norm",
        "self_attn.indexer.weights_proj": "indexer.proj",
    ]

    let count: Int
    /// The size of latent attention's compressed KV vector, excluding the RoPE dimensions.
    let rank: Int
    /// The number of RoPE dimensions per head.
    let turnedSize: Int
    /// The number of non-RoPE dimensions per key head.
    let keySize: Int
    let valueSize: Int

    init(_ configuration: HuggingFaceConfiguration) throws(CheckpointError) {
        count = try configuration.size("num_attention_heads")
        rank = try configuration.size("kv_lora_rank")
        turnedSize = min(try configuration.integer("qk_rope_head_dim") ?? 0, 1 << 20)
        keySize = try configuration.size("qk_nope_head_dim")
        valueSize = try configuration.size("v_head_dim")
    }

    func addMetadata(to configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        configuration.turnedCount = turnedSize
        configuration.add(1, for: "attention.head_count_kv")
        configuration.add(try configuration.integer("q_lora_rank"), for: "attention.q_lora_rank")
        configuration.add(rank, for: "attention.kv_lora_rank")
        configuration.add(rank + turnedSize, for: "attention.key_length")
        configuration.add(rank, for: "attention.value_length")
        configuration.add(keySize + turnedSize, for: "attention.key_length_mla")
        configuration.add(valueSize, for: "attention.value_length_mla")
        try configuration.readIndexer()
    }

    func splitUpProjections(of tensors: inout FolderTensors) throws(CheckpointError) {
        var arranged: [TensorEntry] = []
        for entry in tensors.entries {
            arranged +=
                entry.name.hasSuffix("attn_kv_b.weight") ? try split(entry, tensors) : [entry]
        }
        tensors.entries = arranged
    }

    /// Splits latent attention's fused up-projection, `attn_kv_b`, into key and value tensors.
    /// In the fused tensor, each head's key rows are followed by its value rows.
    private func split(
        _ both: TensorEntry, _ tensors: FolderTensors
    ) throws(CheckpointError) -> [TensorEntry] {
        let rowCount = keySize + valueSize
        guard both.shape == [count * rowCount, rank] else {
            throw tensors.wrong(both, "shape \([count * rowCount, rank])")
        }
        var (keys, values) = (both, both)
        keys.name = both.name.replacingEnd("attn_kv_b.weight", by: "attn_k_b.weight")
        keys.shape = [count, rank, keySize]
        keys.arrangement = Arrangement(
            rows: Places(digits: [
                .init(count: rank, step: 1), .init(step: rowCount * rank),
            ]), columns: Places(unit: rank))
        values.name = both.name.replacingEnd("attn_kv_b.weight", by: "attn_v_b.weight")
        values.shape = [count, valueSize, rank]
        let places = Places(
            start: keySize,
            digits: [.init(count: valueSize, step: 1), .init(step: rowCount)])
        values.arrangement = .rows(places, columnCount: rank)
        return [keys, values]
    }
}
