import Checkpoints
import Foundation
import ModelFiles
import TestFigures
import TestModels
import Testing
import Tokenizers
import Transformers

private func gguf(
    _ architecture: String, _ numbers: KeyValuePairs<String, Float>, contextLength: Int = 64
) -> GGUFBuilder {
    var builder = GGUFBuilder.llama(named: architecture, contextLength: contextLength)
    for (key, value) in numbers { builder.add(architecture + "." + key, value) }
    return builder
}

private func directory(_ type: String, _ fields: String) -> DirectoryBuilder {
    var builder = DirectoryBuilder()
    builder.configuration = """
        {"model_type": "\(type)", "hidden_size": 8, "num_attention_heads": 2,
         "num_key_value_heads": 1, "tie_word_embeddings": true, \(fields)}
        """
    builder.tensors = [("model.embed_tokens.weight", [4, 8])]
    return builder
}

private func message(_ body: @autoclosure () throws -> Any) -> String {
    do { _ = try body() } catch ModelError.checkpoint(let error) { return "\(error)" } catch {
        return "\(error)"
    }
    return "no error"
}

@Suite struct `a published form` {
    @Test func `may declare an MTP layer that it lacks`() throws {
        let checkpoint = try gguf("llama", ["nextn_predict_layers": 1]).open()
        #expect(try ModelShape(checkpoint).layerCount == 1)
        #expect(CheckpointSummary(checkpoint).layerCount == 1)
    }

    @Test func `may pad the numbers of its layers`() throws {
        let fields = #""per_layer_config": {"05": {"head_dim": 64}}"#
        #expect(try ModelShape(directory("gemma4_text", fields).open()).attention.headSize == 64)
    }

    @Test(.slow) func `opens in linear time with separate experts`() throws {
        let times = try [1_000, 16_000].map { count in
            var builder = directory("qwen3_5_moe_text", #""num_experts": \#(count)"#)
            builder.tensors += (0..<count).map { ("layers.0.mlp.experts.\($0).w1.weight", [1]) }
            return try cpuTime { _ = try builder.open() }
        }
        #expect(times[1] < times[0] * 48)
    }

    @Test func `may have another name for its family`() throws {
        #expect(try gguf("glm5next", [:]).open().traits.architecture == "glm5-next")
        let fields = #""text_config": {"model_type": "kimi_k2"}"#
        #expect(try directory("kimi_k25", fields).open().architecture == "deepseek2")
    }

    @Test(arguments: [
        ("qwen3", "nvfp4-pack-quantized", "no error"),
        ("qwen3", "pack-quantized", "(pack-quantized)"),
        ("other", "pack-quantized", "architecture 'other'"),
    ])
    func `is judged by its family, then by each quantized group`(
        type: String, format: String, word: String
    ) {
        let fields = """
            "quantization_config": {"quant_method": "compressed-tensors", "config_groups":
            {"a": {"format": "float-quantized"}, "b": {"format": "\(format)"}},
            "format": "mixed-precision"}
            """
        let text = message(try ModelShape(directory(type, fields).open()))
        #expect(text.contains(word), "\(text)")
    }
}

@Suite struct `a file from Ollama` {
    private func yarn(_ builder: GGUFBuilder, _ architecture: String) throws -> ModelShape {
        var builder = builder
        builder.add(architecture + ".rope.scaling.type", "yarn")
        builder.add(architecture + ".rope.scaling.factor", 4)
        builder.add(architecture + ".rope.scaling.original_context_length", 16)
        return try ModelShape(builder.open())
    }

    @Test func `has Gemma's RoPE bases, and an import without them is reported`() throws {
        var builder = gguf("gemma3", ["attention.sliding_window": 512], contextLength: 32_768)
        #expect(try ModelShape(builder.open()).importFault?.contains("RoPE base") == true)
        builder.add("gemma3.rope.global.freq_base", Float(1e6))
        builder.add("gemma3.rope.local.freq_base", Float(500))
        let shape = try ModelShape(builder.open())
        #expect(shape.rotation.base == 1e6 && shape.rotation.localBase == 500)
        #expect(shape.importFault == nil)
    }

    @Test func `has Mistral's and OLMo's YaRN`() throws {
        let keys: KeyValuePairs<String, Float> = [
            "rope.scaling.mscale": 1, "rope.scaling.mscale_all_dim": 1, "rope.scaling_beta": 0.1,
        ]
        let mistral = try yarn(gguf("mistral3", keys), "mistral3")
        #expect(mistral.rotation.scale == 1)
        #expect(mistral.attention.growth == .init(weight: 0.1, period: 16))
        let others: KeyValuePairs<String, Float> = [
            "rope.freq_base": 500, "rope.scaling.attn_factor": 1.25, "attention.sliding_window": 8,
        ]
        let olmo = try yarn(gguf("olmo3", others), "olmo3")
        #expect(olmo.rotation.scale == 1.25 && olmo.rotation.localBase == 500)
    }

    @Test func `gets the usual names and its family's pre-tokenizer`() throws {
        var builder = gguf("gptoss", [:])
        builder.add("general.file_type", 1)
        builder.add("tokenizer.ggml.pre", "default")
        for name in ["blk.0.ssm_dt", "v.blk.0.attn_q.weight"] { builder.addFloats(name, [2]) }
        let checkpoint = try builder.open()
        #expect(checkpoint.architecture == "gpt-oss")
        #expect(checkpoint.tensors.last?.name == "blk.0.ssm_dt.bias")
        #expect(checkpoint.metadata["tokenizer.ggml.pre"] == .string("gpt-4o"))
        builder.add("gptoss.rope.freq_base", Float(0))
        let text = message(try builder.open())
        #expect(text.contains("Ollama's converter, which lost the RoPE base"))
    }

    @Test func `of SmolLM gets its pre-tokenizer by its vocabulary`() throws {
        var builder = GGUFBuilder()
        builder.add("general.architecture", "llama")
        builder.add("general.file_type", 1)
        builder.add("tokenizer.ggml.pre", "default")
        builder.addFloats("output_norm.weight", [8])
        #expect(try builder.open().metadata["tokenizer.ggml.pre"] == .string("default"))
        builder.add(
            "tokenizer.ggml.tokens", ["<|endoftext|>", "<|im_start|>", "<|im_end|>", "<repo_name>"])
        #expect(try builder.open().metadata["tokenizer.ggml.pre"] == .string("smollm"))
    }
}

@Suite struct `an earlier import` {
    @Test(arguments: [42, 43]) func `of DeepSeek V4 is reported if it lacks a layer`(count: Int)
        throws
    {
        let shape = try makeShape(layerCount: count, hiddenSize: 4_096) {
            $0.architecture = .deepseek4
        }
        #expect((shape.importFault != nil) == (count == 42))
    }

    @Test(arguments: [2, 16] as [Float]) func `of Ministral is told from other uses of YaRN`(
        factor: Float
    ) throws {
        let shape = try makeShape(headSize: 4, rotaryDivisors: [1, factor]) {
            ($0.vocabularySize, $0.contextLength, $0.rotation.scale) = (131_072, 262_144, 1.2)
        }
        #expect((shape.importFault != nil) == (factor == 16))
    }
}

@Suite struct `an unused part of a model` {
    @Test(arguments: [
        ("rope.scaling.alpha", 2, true), ("attention.clamp_kqv", 8, true),
        ("attention.clamp_kqv", 0, false), ("rope.scaling.mscale", 2, true),
        ("vocab_size", 4, false), ("expert_used_count", 2, false),
    ])
    func `is a key`(key: String, value: Int, isRefused: Bool) {
        let text = message(try ModelShape(gguf("llama", [key: Float(value)]).open()))
        #expect(text.contains(isRefused ? "'llama.\(key)'" : "no error"), "\(text)")
    }

    @Test(arguments: [
        ("gpt_oss", #""swiglu_limit": 7.0"#, "no error"),
        ("gpt_oss", #""swiglu_limit": 5"#, "'swiglu_limit'"),
        ("deepseek_v2", #""topk_method": "group_limited_greedy""#, "'topk_method'"),
        ("llama", #""rope_scaling": {"type": "dynamic", "alpha": 9}"#, "'alpha'"),
        ("llama", #""per_layer_config": {"0": {"rms_norm_eps": 1}}"#, "'rms_norm_eps'"),
    ])
    func `is a field`(type: String, fields: String, word: String) {
        let text = message(try directory(type, fields).open())
        #expect(text.contains(word), "\(text)")
    }

    @Test(arguments: [
        "output.scale", "token_embd_norm.weight", "blk.2.attn_norm.weight",
        "blk.0.indexer.k_norm.weight", "v_head.weight",
    ])
    func `is a tensor`(name: String) {
        let text = message(try PieceBuilder(TinyCheckpoint(extra: name).open(), tokenizerBytes: []))
        #expect(text.contains(name == "v_head.weight" ? "no error" : "'\(name)'"), "\(text)")
    }

    @Test func `is named in a note if no implementation reads it`() throws {
        var builder = directory("qwen3", #""flavor": 1, "use_cache": true"#)
        builder.tensors.append(("v_head.weight", [8]))
        let notes = try TokenizerModel(withoutTexts: 4, eosIDs: [])
            .importWarnings(from: builder.open())
        try #require(notes.count == 2)
        #expect(notes[0].contains("field 'flavor':") && notes[1].contains("'v_head.weight'"))
    }

    /// transformers saves every field that it reads, so a new one fails this test.
    @Test(.reference) func `is in no reference model`() throws {
        let random = ReferenceModels.folder + "/random/"
        let families = try FileManager.default.contentsOfDirectory(atPath: random)
            .map { random + $0 + "/hf" }.filter { FileManager.default.fileExists(atPath: $0) }
        for path in ReferenceModels.architectures + families {
            let checkpoint = try SafetensorsDirectory.open(MadeModels.files(path), name: "made")
            let unknown =
                checkpoint.unknownFields + checkpoint.tensors.filter(\.isForeign).map(\.name)
            #expect(unknown.isEmpty, "\(path)")
            #expect(try ModelShape(checkpoint).importFault == nil)
        }
    }
}
