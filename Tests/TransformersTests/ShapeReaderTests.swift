import Checkpoints
import ModelFiles
import Tensors
import Testing
import Transformers

/// Reads a checkpoint's shape, throwing any failure as a `CheckpointError`.
private func shape(_ checkpoint: Checkpoint) throws(CheckpointError) -> ModelShape {
    do throws(ModelError) {
        return try ModelShape(checkpoint)
    } catch {
        guard case .checkpoint(let reason) = error else { preconditionFailure("\(error)") }
        throw reason
    }
}

@Suite struct `the shape of a checkpoint` {
    @Test func `has the sizes that its metadata says`() throws {
        let shape = try shape(GGUFBuilder.llama().open())
        #expect(shape.hiddenSize == 8 && shape.attention.headSize == 4)
        #expect(shape.vocabularySize == 4 && shape.head.isTied)
        #expect(shape.rotation.base == 10_000 && shape.rotation.divisors.isEmpty)
    }

    @Test func `a tied file may name either matrix or both`() throws {
        var head = DirectoryBuilder()
        head.tensors[0].name = "lm_head.weight"
        #expect(try shape(head.open()).head.isTied)
        var both = DirectoryBuilder()
        both.tensors.append(("lm_head.weight", [4, 8]))
        let checkpoint = try both.open()
        #expect(checkpoint.tensor("output.weight") == nil)
        #expect(try shape(checkpoint).head.isTied)
    }

    @Test func `an untied file keeps both matrices and must have both`() throws {
        var builder = DirectoryBuilder()
        builder.configuration = builder.configuration.replacing(
            "\"tie_word_embeddings\": true", with: "\"tie_word_embeddings\": false")
        let partial = try builder.open()
        let error = failure { () throws(CheckpointError) in try shape(partial) }
        #expect("\(error.map { "\($0)" } ?? "")".contains("lm_head.weight"))
        builder.tensors.append(("lm_head.weight", [4, 8]))
        #expect(try !shape(builder.open()).head.isTied)
    }

    /// The two prefixes that transformers uses for a multimodal model's text tensors.
    @Test(arguments: ["language_model.model.", "model.language_model."])
    func `of a model that reads images, the part about text is read`(prefix: String) throws {
        var builder = DirectoryBuilder()
        builder.configuration = """
            {"model_type": "gemma3", "eos_token_id": [1, 2], "vision_config": {"hidden_size": 99},
             "text_config": {"hidden_size": 8, "num_hidden_layers": 3, "intermediate_size": 12,
              "vocab_size": 4, "max_position_embeddings": 64, "bos_token_id": 3,
              "sliding_window": 16, "rope_scaling": {"rope_type": "linear", "factor": 8.0}}}
            """
        builder.tensors = [
            (prefix + "embed_tokens.weight", [4, 8]), (prefix + "norm.weight", [8]),
            (prefix + "layers.2.self_attn.q_norm.weight", [256]),
            ("vision_tower.encoder.layers.0.weight", [3]),
            ("model.multi_modal_projector.mm_soft_emb_norm.weight", [3]),
        ]
        let checkpoint = try builder.open()
        #expect(
            checkpoint.tensors.map(\.name)
                == ["token_embd.weight", "output_norm.weight", "blk.2.attn_q_norm.weight"])
        let shape = try shape(checkpoint)
        #expect(shape.architecture == .gemma3 && shape.head.isTied)
        #expect(shape.attention.headCount == 8 && shape.attention.keyValueHeadCount == 4)
        #expect(shape.attention.headSize == 256 && shape.norms.epsilon == 1e-6)
        // The default scale, 1 / 16.
        #expect(shape.attention.scale == nil && shape.attention.window == 16)
        #expect(shape.rotation.base == 1_000_000 && shape.rotation.localBase == 10_000)
        #expect(shape.rotation.divisors.first == 8)
        #expect(try checkpoint.endTokenIDs(vocabularySize: 4) == [1, 2])
        #expect(try checkpoint.metadata.integer("tokenizer.ggml.bos_token_id") == 3)
    }

    @Test func `other architectures and variants are refused by name`() throws {
        var other = GGUFBuilder()
        other.add("general.architecture", "mamba")
        let checkpoint = try other.open()
        let error = failure { () throws(CheckpointError) in try shape(checkpoint) }
        let start = "made.gguf: the architecture 'mamba' is not supported; supported: llama, "
        #expect(error?.description.hasPrefix(start) == true)
        var experts = GGUFBuilder.llama()
        experts.add("llama.expert_count", 8)
        experts.add("llama.expert_used_count", 9)
        var window = GGUFBuilder.llama()
        window.add("llama.attention.sliding_window", 4)
        window.add("llama.attention.sliding_window_pattern", 0)
        var scaled = GGUFBuilder.llama()
        scaled.add("llama.rope.scaling.type", "spiral")
        for (builder, word) in [
            (experts, "expert_used_count"), (window, "sliding_window_pattern"), (scaled, "spiral"),
        ] {
            let checkpoint = try builder.open()
            let error = failure { () throws(CheckpointError) in try shape(checkpoint) }
            #expect("\(error.map { "\($0)" } ?? "accepted")".contains(word))
        }
    }

    @Test func `a family that is another by its blocks is read as that`() throws {
        func read(_ keys: [(String, Float)]) throws -> ModelShape {
            var builder = GGUFBuilder.llama(named: "mistral3", contextLength: 256)
            builder.add("mistral3.rope.scaling.type", "yarn")
            builder.add("mistral3.rope.scaling.factor", Float(4))
            builder.add("mistral3.rope.scaling.original_context_length", 64)
            for (key, value) in keys { builder.add("mistral3." + key, value) }
            return try shape(builder.open())
        }
        let plain = try read([])
        #expect(plain.architecture == .llama && plain.rotation.style == .neighbouringPairs)
        #expect(plain.contextLength == 256 && plain.rotation.scale > 1.1)
        // Query scaling steps up every 64 positions, and the log multiplier cancels the default
        // YaRN scale.
        let growing = try read([("attention.temperature_scale", 0.1)])
        #expect(growing.attention.growth == .init(weight: 0.1, period: 64))
        #expect(growing.contextLength == 256)
        #expect(try read([("rope.scaling.yarn_log_multiplier", 1)]).rotation.scale == 1)
    }

    @Test(arguments: [
        ("gemma", Architecture.gemma3), ("qwen2vl", .qwen2), ("qwen3vl", .qwen3),
    ])
    func `names of the same blocks mean the same`(name: String, architecture: Architecture) throws {
        let shape = try shape(GGUFBuilder.llama(named: name).open())
        #expect(shape.architecture == architecture && shape.rotation.style == .halves)
        #expect(shape.rotation.base == 10_000 && shape.attention.window == nil)
        #expect(shape.embeddingScale == (name == "gemma" ? Float(8).squareRoot() : 1))
        #expect(shape.feedForward.activation == (name == "gemma" ? .geluTanh : .silu))
    }

    @Test(arguments: [true, false])
    func `of Qwen's models that read images, the part about text is read`(isNested: Bool) throws {
        let sizes = """
            "hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "vocab_size": 4,
            "num_key_value_heads": 1, "intermediate_size": 12, "max_position_embeddings": 64,
            "rope_scaling": {"type": "mrope", "mrope_section": [1, 1]}
            """
        var builder = DirectoryBuilder()
        builder.configuration =
            isNested
            ? "{\"model_type\": \"qwen3_vl\", \"text_config\": {\"model_type\": "
                + "\"qwen3_vl_text\", \"head_dim\": 4, \(sizes)}}"
            : "{\"model_type\": \"qwen2_5_vl\", \(sizes)}"
        let prefix = isNested ? "model.language_model." : "model."
        builder.tensors = [
            (prefix + "embed_tokens.weight", [4, 8]), (prefix + "norm.weight", [8]),
            ("model.visual.blocks.0.attn.qkv.weight", [3]), ("visual.merger.mlp.0.weight", [3]),
        ]
        let checkpoint = try builder.open()
        #expect(checkpoint.tensors.map(\.name) == ["token_embd.weight", "output_norm.weight"])
        #expect(try shape(checkpoint).architecture == (isNested ? .qwen3 : .qwen2))
    }

    @Test func `weights and attention that mean something else are refused`() throws {
        var folded = GGUFBuilder.llama()
        folded.add("prism.hadamard.version", 1)
        var encoder = GGUFBuilder.llama()
        encoder.add("llama.attention.causal", type: 7, [0])
        for (builder, word) in [(folded, "prism.hadamard"), (encoder, "'bidirectional'")] {
            let checkpoint = try builder.open()
            let error = failure { () throws(CheckpointError) in try shape(checkpoint) }
            #expect(error.map { "\($0)" }?.contains(word) == true)
        }
    }

    @Test func `values of the wrong kind or size are named by their key`() throws {
        let wrong: [(String, UInt32, [UInt8])] = [
            ("llama.rope.dimension_count", 4, GGUFBuilder.integer(UInt32(3))),
            ("llama.rope.freq_base", 6, GGUFBuilder.integer(Float.nan.bitPattern)),
            ("llama.attention.key_length", 4, GGUFBuilder.integer(UInt32.max)),
            ("llama.attention.value_length", 4, GGUFBuilder.integer(UInt32(8))),
            ("llama.expert_count", 8, GGUFBuilder.string("many")),
        ]
        for (key, type, value) in wrong {
            var builder = GGUFBuilder.llama()
            builder.add(key, type: type, value)
            let checkpoint = try builder.open()
            let error = failure { () throws(CheckpointError) in try shape(checkpoint) }
            #expect("\(error.map { "\($0)" } ?? "accepted")".contains(key))
        }
    }

    @Test func `ids that the vocabulary has not are never met`() throws {
        var builder = GGUFBuilder.llama()
        builder.add("tokenizer.ggml.eos_token_id", type: 4, GGUFBuilder.integer(UInt32(5_000)))
        let checkpoint = try builder.open()
        #expect(try checkpoint.endTokenIDs(vocabularySize: 4) == [])
    }

    @Test(arguments: [
        (["rope.scaling.factor"], 4), (["rope.scale_linear"], 4), ([], 0),
        (["rope.scaling.factor", "rope.scale_linear"], 4),
    ])
    func `a factor without a type stretches positions evenly`(keys: [String], factor: Int) throws {
        var builder = GGUFBuilder.llama()
        for key in keys {
            builder.add("llama." + key, type: 6, GGUFBuilder.integer(Float(4).bitPattern))
        }
        let divisors = try shape(builder.open()).rotation.divisors
        #expect(Set(divisors) == (factor == 0 ? [] : [Float(factor)]))
    }

    @Test(arguments: [
        ("yarn", 40, 128), ("yarn", 200, 200), ("yarn", 31, 31), ("linear", 40, 40),
    ])
    func `YaRN makes the context as long as it stretches the original one`(
        type: String, declared: Int, context: Int
    ) throws {
        var builder = GGUFBuilder.llama(contextLength: declared)
        builder.add("llama.rope.scaling.type", type)
        builder.add("llama.rope.scaling.factor", Float(4))
        builder.add("llama.rope.scaling.original_context_length", 32)
        #expect(try shape(builder.open()).contextLength == context)
    }

    @Test func `divisors of a file and a factor act together, and so does a scale`() throws {
        var builder = GGUFBuilder.llama()
        let own = [Float(1), 8].flatMap { GGUFBuilder.integer($0.bitPattern) }
        builder.addTensor("rope_freqs.weight", [2], type: 0, own)
        builder.add("llama.rope.scaling.factor", Float(4))
        builder.add("llama.rope.scaling.attn_factor", Float(0.5))
        let rotation = try shape(builder.open()).rotation
        #expect(rotation.divisors == [4, 32])
        #expect(rotation.scale == 0.5)
    }

    @Test func `Gemma 2 has a window where its file says nothing of one`() throws {
        for (value, window) in [(nil, 4_096), (0, nil), (9, 9)] as [(Int?, Int?)] {
            var builder = GGUFBuilder.llama(named: "gemma2", contextLength: 8_192)
            if let value { builder.add("gemma2.attention.sliding_window", value) }
            #expect(try shape(builder.open()).attention.window == window)
        }
    }

    @Test func `configurations of transformers 4 and 5 mean the same`() throws {
        let old = DirectoryBuilder()
        var new = DirectoryBuilder()
        new.configuration = old.configuration.replacing("\"torch_dtype\"", with: "\"dtype\"")
            .replacing(
                "\"rope_theta\": 10000.0",
                with: "\"rope_parameters\": {\"rope_theta\": 10000.0, \"rope_type\": \"default\"}")
        #expect(new.configuration != old.configuration)
        let checkpoint = try old.open()
        #expect(try shape(checkpoint) == shape(new.open()))
        #expect(try shape(checkpoint).norms.epsilon == 1e-5)
        #expect(try checkpoint.endTokenIDs(vocabularySize: 4) == [2, 3])
        #expect(try checkpoint.metadata.integer("tokenizer.ggml.bos_token_id") == 1)
        #expect(try checkpoint.metadata.string("general.name") == "made")
    }

    @Test func `llama3 scaling keeps short wavelengths and stretches long ones`() throws {
        var builder = DirectoryBuilder()
        builder.configuration = builder.configuration.replacing(
            "\"rope_theta\": 10000.0",
            with: """
                "rope_theta": 500000.0, "head_dim": 16, "rope_scaling": {"rope_type": "llama3",
                "factor": 8.0, "low_freq_factor": 1.0, "high_freq_factor": 4.0,
                "original_max_position_embeddings": 64}
                """)
        builder.tensors[1].shape = [32, 8]
        builder.tensors[2].shape = [16, 8]
        let divisors = try shape(builder.open()).rotation.divisors
        #expect(divisors.count == 8)
        #expect(divisors[0] == 1 && divisors[7] == 8)
        #expect(zip(divisors, divisors.dropFirst()).allSatisfy { $0 <= $1 })
    }

    @Test func `linear scaling divides every frequency, and unknown scaling is refused`() throws {
        var builder = DirectoryBuilder()
        let plain = builder.configuration
        builder.configuration = plain.replacing(
            "\"rope_theta\"",
            with: "\"rope_scaling\":{\"type\":\"linear\",\"factor\":4},\"rope_theta\"")
        #expect(try shape(builder.open()).rotation.divisors == [4, 4])
        builder.configuration = plain.replacing(
            "\"rope_theta\"",
            with: "\"rope_scaling\":{\"type\":\"spiral\",\"factor\":4},\"rope_theta\"")
        #expect("\(failure(builder.open).map { "\($0)" } ?? "")".contains("spiral"))
    }
}
