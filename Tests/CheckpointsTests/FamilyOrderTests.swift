import Checkpoints
import ModelFiles
import Testing

/// Tests the element orders that no reference file covers.
struct FamilyOrderTests {
    private static func open(
        _ type: String, _ fields: String, _ tensors: [(name: String, shape: [Int])]
    ) throws(CheckpointError) -> Checkpoint {
        var builder = DirectoryBuilder()
        builder.configuration = "{\"model_type\": \"\(type)\", \"num_hidden_layers\": 1\(fields)}"
        builder.tensors = tensors
        return try builder.open()
    }

    /// Recovers the file offset of each element of a tensor. The builder writes (offset mod 31) / 8
    /// - 1.
    private static func places(_ checkpoint: Checkpoint, _ name: String) throws -> [Int] {
        try checkpoint.floats(name).map { Int(8 * ($0 + 1)) }
    }

    @Test func `Qwen3-Next has queries, keys, values and gates of each key head side by side`()
        throws
    {
        let checkpoint = try Self.open(
            "qwen3_next",
            ", \"linear_num_key_heads\": 2, \"linear_key_head_dim\": 1"
                + ", \"linear_num_value_heads\": 4, \"linear_value_head_dim\": 2",
            [
                ("model.layers.0.linear_attn.in_proj_qkvz.weight", [20, 1]),
                ("model.layers.0.linear_attn.in_proj_ba.weight", [8, 1]),
                ("mtp.fc.weight", [1, 2]),
            ])
        #expect(
            try Self.places(checkpoint, "blk.0.attn_qkv.weight")
                == [0, 10, 1, 11, 2, 3, 4, 5, 12, 13, 14, 15])
        #expect(
            try Self.places(checkpoint, "blk.0.attn_gate.weight") == [6, 7, 8, 9, 16, 17, 18, 19])
        #expect(checkpoint.tensors.count == 4)
        #expect(checkpoint.tensor("blk.1.nextn.eh_proj.weight") != nil)
        #expect(checkpoint.metadata["qwen3next.nextn_predict_layers"] == .integer(1))
        #expect(
            checkpoint.metadata["qwen3next.attention.recurrent_layers"] == .bools([true, false]))
    }

    @Test func `gpt-oss without MXFP4 has rows and columns changed over`() throws {
        let experts = "model.layers.0.mlp.experts."
        let checkpoint = try Self.open(
            "gpt_oss", "",
            [(experts + "gate_up_proj", [2, 3, 4]), (experts + "down_proj", [2, 2, 3])])
        let gate = [0, 4, 8, 2, 6, 10, 12, 16, 20, 14, 18, 22]
        #expect(try Self.places(checkpoint, "blk.0.ffn_gate_exps.weight") == gate)
        #expect(try Self.places(checkpoint, "blk.0.ffn_up_exps.weight") == gate.map { $0 + 1 })
        #expect(checkpoint.tensor("blk.0.ffn_up_exps.weight")?.shape == [2, 2, 3])
        #expect(
            try Self.places(checkpoint, "blk.0.ffn_down_exps.weight")
                == [0, 3, 1, 4, 2, 5, 6, 9, 7, 10, 8, 11])
    }

    @Test func `norms of Muse Glimmer's queries hold a factor`() throws {
        let checkpoint = try Self.open(
            "muse_glimmer",
            ", \"text_config\": {\"num_hidden_layers\": 2, \"head_dim\": 4}",
            [
                ("model.language_model.layers.0.post_attention_layernorm.weight", [2]),
                ("model.language_model.layers.1.self_attn.q_proj.weight", [4, 1]),
                ("model.language_model.norm.weight", [2]), ("model.vision_adapter.fc1.weight", [2]),
            ])
        #expect(checkpoint.architecture == "muse-glimmer")
        #expect(
            try checkpoint.floats("blk.1.attn_q_norm.weight") == Array(repeating: 3.87, count: 4))
        #expect(try checkpoint.floats("blk.0.attn_k_norm.weight") == [1, 1, 1, 1])
        #expect(try Self.places(checkpoint, "blk.1.attn_q.weight") == [0, 2, 1, 3])
        #expect(try checkpoint.floats("blk.0.post_attention_norm.weight") == [0, 0.125])
        #expect(try checkpoint.floats("output_norm.weight") == [-1, -0.875])
        #expect(checkpoint.tensors.count == 7)
        #expect(
            checkpoint.metadata["muse-glimmer.attention.sliding_window_pattern"]
                == .bools([true, false]))
    }

    @Test func `Granite 4's dense models call their network a shared expert`() throws {
        let checkpoint = try Self.open(
            "granitemoehybrid",
            ", \"layer_types\": [\"attention\"], \"num_local_experts\": 0"
                + ", \"intermediate_size\": 9, \"shared_intermediate_size\": 3",
            [
                ("model.layers.0.shared_mlp.input_linear.weight", [6, 2]),
                ("model.layers.0.shared_mlp.output_linear.weight", [2, 3]),
            ])
        #expect(checkpoint.architecture == "granite")
        #expect(checkpoint.tensor("blk.0.ffn_up.weight")?.shape == [6, 2])
        #expect(checkpoint.tensor("blk.0.ffn_down.weight")?.shape == [2, 3])
        #expect(try checkpoint.metadata.integer("granite.feed_forward_length") == 3)
    }

    @Test(arguments: [
        ("granitemoehybrid", ", \"mamba_n_groups\": 2", "mamba_n_groups"),
        ("granitemoehybrid", ", \"time_step_limit\": [0, 0.5]", "time_step_limit"),
        ("nemotron_h", "", "layers_block_type"), ("deepseek_v4", "", "compress_ratios"),
        ("glm5_next_text", ", \"qk_rope_head_dim\": 64", "qk_rope_head_dim"),
        ("olmo2", ", \"hidden_act\": \"gelu\"", "hidden_act"),
        ("deepseek_v3", ", \"rope_interleave\": false", "rope_interleave"),
        ("smollm3", ", \"use_sliding_window\": true", "use_sliding_window"),
        ("qwen3_5_text", ", \"linear_num_value_heads\": 17", "linear_num_value_heads"),
        ("qwen3_5_text", ", \"layer_types\": [\"a\", \"b\"]", "layer_types"),
        ("gemma4_text", ", \"use_bidirectional_attention\": \"all\"", "use_bidirectional"),
    ])
    func `what a family can't be is refused by its name`(
        type: String, fields: String, word: String
    ) {
        let error = failure { () throws(CheckpointError) in try Self.open(type, fields, []) }
        #expect(error.map { "\($0)" }?.contains(word) == true, "\(String(describing: error))")
    }

    @Test(arguments: [
        "deepseek_v2", "deepseek_v3", "gemma4_text", "gemma4_unified_text", "glm4_moe",
        "glm4_moe_lite", "gpt_oss",
        "granite", "granitemoehybrid", "kimi_k2", "lfm2", "minimax_m2", "ministral3",
        "muse_glimmer_text", "olmo2",
        "olmo3", "qwen3_5_moe_text", "qwen3_5_text", "qwen3_next", "smollm3",
        "qwen4_text", "qwen4_moe_text", "qwen4_exp_text", "glm5_next_text", "granitemoe", "lfm3",
    ])
    func `a file that says only its type is of the usual size`(type: String) throws {
        let checkpoint = try Self.open(type, "", [("model.embed_tokens.weight", [4, 8])])
        for key in ["embedding_length", "attention.head_count", "context_length"] {
            let value = try checkpoint.metadata.integer(checkpoint.architecture + "." + key)
            #expect(value ?? 0 > 0, "\(key)")
        }
        #expect(checkpoint.tensor("token_embd.weight") != nil)
    }
}
