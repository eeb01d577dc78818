import Adapters
import Checkpoints
import ModelFiles
import Testing

/// Tests that an adapter which can't be merged correctly is refused with the cause.
struct RefusalTests {
    private static let query = "model.layers.0.self_attn.q_proj"

    /// Expects that merging into the Llama model fails with an error that contains `words`.
    private func expectRefusal(_ words: String, _ open: () throws -> AdapterFile) throws {
        let base = try ModelPieces.named("llama")
        let error = #expect(throws: (any Error).self) { try base.merging(open()) }
        #expect("\(error as Any)".replacing("\\", with: "").contains(words), "\(error as Any)")
    }

    @Test(arguments: [
        ("peft_type", #""IA3""#, "type is IA3"), ("peft_type", "null", "PEFT did not write it"),
        ("init_lora_weights", #""pissa_niter_4""#, "changes the base model"),
        ("alora_invocation_tokens", "[5]", "aLoRA"), ("use_qalora", "true", "sets 'use_qalora'"),
        ("future_config", #"{"a":1}"#, "sets 'future_config'"),
        ("layer_replication", "[[0,2],[1,2]]", "sets 'layer_replication'"),
        ("target_parameters", #"["experts.down_proj"]"#, "sets 'target_parameters'"),
        ("trainable_token_indices", "[3]", "sets 'trainable_token_indices'"),
        ("r", "16", "doesn't match"), ("use_dora", "true", "doesn't match"),
        ("lora_alpha", #""16""#, "instead of a number"), ("lora_alpha", "1e300", "'lora_alpha'"),
        ("lora_alpha", "1e9", "Float16's range"),
        ("alpha_pattern", #"{"(":1}"#, "not a regular expression"),
        ("alpha_pattern", #"{"(.*.*)*(.*.*)*\\d":1}"#, "takes too long"),
    ])
    func `a setting that can't be honored is named`(key: String, json: String, words: String) throws
    {
        var files = try PEFTFiles("llama")
        try files.set(key, json)
        try expectRefusal(words) { try files.open() }
    }

    @Test(arguments: [
        (query + ".lora_B.weight", [24, 2], "trained on, tiny/llama"),
        (query + ".lora_A.weight", [2, 32], "the model has [16, 16]"),
        (query + ".lora_A.weight", [3, 16], "different ranks"),
        (query + ".lora_A.weight", [0], "ZeRO-3"),
        (query + ".lora_A.other.weight", [2, 16], "several adapters"),
        (query + ".lora_E", [2, 1], "lora_E"), ("lm_head.lora_A.weight", [2, 16], "only one of"),
        ("model.layers.2.input_layernorm.weight", [16], "the model has 2 layers"),
        ("model.layers.0.mlp.up_proj.bias", [12], "no such bias"),
        ("model.layers.0.mlp.experts.0.up_proj.weight", [12, 16], "merge_and_unload"),
        ("model.embed_tokens.weight", [22, 16], "from 20 to 22 tokens"),
        ("score.weight", [2, 16], "'score.weight'"),
    ])
    func `a tensor that doesn't fit is named`(name: String, shape: [Int], words: String) throws {
        var files = try PEFTFiles("llama")
        files.add(name, shape)
        try expectRefusal(words) { try files.open() }
    }

    @Test(arguments: [Float.nan, -.infinity])
    func `a diverged adapter is refused`(value: Float) throws {
        var files = try PEFTFiles("llama")
        files.add(Self.query + ".lora_A.weight", [2, 16], value)
        try expectRefusal("diverged") { try files.open() }
    }

    @Test func `a truncated or empty adapter is refused`() throws {
        var files = try PEFTFiles("llama")
        try expectRefusal("truncated") { try files.open(droppingLast: 5) }
        let gguf = try vector("llama").file("adapter.gguf").region.bytes
        try expectRefusal("truncated") { try AdapterFile(gguf: region(gguf.dropLast(100))) }
        files.tensors = [:]
        try expectRefusal("no LoRA matrices") { try files.open() }
    }

    @Test func `a GGUF file for another architecture or of a whole model is refused`() throws {
        try expectRefusal("architecture is qwen2") {
            try AdapterFile(gguf: vector("qwen2").file("adapter.gguf"))
        }
        try expectRefusal("without --adapter") {
            try AdapterFile(gguf: region(GGUFBuilder.llama().bytes))
        }
    }

    @Test func `a GGUF adapter with any byte of its header changed is merged or refused`() throws {
        let base = try ModelPieces.named("qwen2")
        let gguf = try vector("untied ends").file("adapter.gguf").region.bytes
        var refusedCount = 0
        for index in 0..<400 {
            var bytes = gguf
            bytes[index] ^= UInt8(1 + index % 3)
            if (try? base.merging(AdapterFile(gguf: region(bytes)))) == nil { refusedCount += 1 }
        }
        #expect(refusedCount > 300)
    }
}
