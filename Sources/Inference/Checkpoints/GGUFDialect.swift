/// Translates the GGUF files of Ollama's converter, and early ones of llama.cpp's, to llama.cpp's
/// present conventions. No key names a file's converter, so each rule has its own evidence.
struct GGUFDialect {
    private(set) var architecture: String
    private(set) var metadata: Metadata
    private(set) var tensors: [TensorEntry]

    init(_ architecture: String, _ metadata: Metadata, _ tensors: [TensorEntry])
        throws(CheckpointError)
    {
        (self.architecture, self.metadata, self.tensors) = (architecture, metadata, tensors)
        guard architecture != "clip", !tensors.isEmpty else { return }
        if let loss { throw .converted(file: metadata.file, fault: loss) }
        translateFamily()
        translateKeys()
        translateTensors()
        if isOllamas { translateTokenizer() }
    }

    /// llama.cpp's converter always names the model, and Ollama's never does.
    private var isOllamas: Bool {
        metadata["general.name"] == nil && metadata["general.file_type"] != nil
    }

    /// The value of one of the architecture's keys.
    private subscript(key: String) -> MetadataValue? {
        get { metadata[architecture + "." + key] }
        set { metadata[architecture + "." + key] = newValue }
    }

    private mutating func supply(_ value: MetadataValue?, for key: String) {
        if self[key] == nil { self[key] = value }
    }

    private func tensor(_ end: String) -> TensorEntry? { tensors.first { $0.name.hasSuffix(end) } }

    /// The number of outputs of the first matrix whose name has this end.
    private func outputCount(_ end: String) -> MetadataValue? {
        tensor(end)?.shape.dropLast().last.map { .integer(Int64($0)) }
    }

    /// What Ollama's converter did to the model that cannot be undone, if anything.
    private var loss: String? {
        guard isOllamas else { return nil }
        // It overlooks the fields that transformers 5 has moved.
        let needsBase =
            self["attention.head_dim"] != nil || ["olmo3", "nomic-bert"].contains(architecture)
        if self["rope.freq_base"].map({ $0 == .double(0) }) ?? needsBase {
            return "lost the RoPE base"
        }
        if self["attention.key_length"] == .integer(0) { return "lost the head size" }
        if tensor("blks.0.norm1.weight") != nil { return "misnamed the tensors" }
        if architecture == "gptoss", tensor(".ffn_gate_up_exps.weight") != nil {
            return "stored the experts in a layout of its own"
        }
        if case .strings = metadata["tokenizer.ggml.precompiled_charsmap"] {
            return "stored the tokenizer's normalization table as text"
        }
        if metadata["tokenizer.ggml.model"] == .string("gpt2"),
            case .strings(let tokens) = metadata["tokenizer.ggml.tokens"], tokens.contains("<0x00>")
        {
            return "stored a SentencePiece vocabulary as a byte-level one"
        }
        return nil
    }

    // MARK: families

    private mutating func translateFamily() {
        switch architecture {
        case "gemma3": translateGemma3()
        case "gptoss":
            supply(.string("yarn"), for: "rope.scaling.type")
            supply(.bool(false), for: "rope.scaling.yarn_truncate")
            rename(to: "gpt-oss")
        case "glm4moelite":
            for key in ["attention.key_length", "attention.value_length"] {
                self[key + "_mla"] = self[key]
            }
            rename(to: "deepseek2")
        case "glmocr":
            if self["rope.partial_rotary_factor"] == .double(1) {
                self["rope.partial_rotary_factor"] = nil
            }
            rename(to: "glm4")
        case "lfm2" where isOllamas:
            self["feed_forward_length"] = outputCount("blk.0.ffn_gate.weight")
        case "llama":
            // Ollama derives the RoPE size from the hidden size, even if the heads are wider.
            if let size = self["attention.head_dim"] { self["rope.dimension_count"] = size }
        case "nemotron_h_omni": rename(to: "nemotron_h")
        case "olmo2", "olmo3":
            // YaRN skips the sliding-window layers, and its attention factor replaces the default.
            if self["rope.scaling.type"] == .string("yarn") {
                supply(self["rope.freq_base"], for: "rope.freq_base_swa")
                move("rope.scaling.attn_factor", to: "rope.scaling.yarn_attn_factor")
            }
            rename(to: "olmo2")
        case "qwen25vl": rename(to: "qwen2vl")
        case "qwen3vlmoe":
            // The router always normalizes.
            self["norm_top_k_prob"] = nil
            supply(outputCount(".ffn_gate_exps.weight"), for: "expert_feed_forward_length")
        case "qwen35", "qwen35moe":
            // Ollama files Qwen3-Next under these names, with the value heads in their first order.
            let isNext = isOllamas && tensor(".ssm_ba.weight") != nil
            let isReordered = self["ssm.v_head_reordered"] ?? .bool(!isNext)
            self["ssm.v_head_reordered"] = nil
            if isNext { metadata["tokenizer.ggml.pre"] = .string("qwen2") }
            if isReordered == .bool(false) { rename(to: "qwen3next") }
        default: break
        }
    }

    /// Supplies what Ollama knows about Gemma 3 without its files, by the models' layer counts.
    private mutating func translateGemma3() {
        move("rope.global.freq_base", to: "rope.freq_base")
        if tensor("dense.0.weight") != nil { rename(to: "gemma-embedding") }
        guard isOllamas, case .integer(let layerCount) = self["block_count"] else { return }
        supply(.double(1e6), for: "rope.freq_base")
        supply(.double(1e-6), for: "attention.layer_norm_rms_epsilon")
        // The 1B model's file has Gemma 2's cap by mistake.
        if layerCount == 26 { self["final_logit_softcapping"] = nil }
        if [34, 48, 62].contains(layerCount) { supply(.double(8), for: "rope.scaling.factor") }
    }

    private mutating func rename(to name: String) {
        var renamed = Metadata(file: metadata.file)
        for key in metadata.keys {
            let isOwn = key.hasPrefix(architecture + ".")
            renamed[isOwn ? name + key.without(architecture) : key] = metadata[key]
        }
        renamed["general.architecture"] = .string(name)
        (architecture, metadata) = (name, renamed)
    }

    // MARK: names

    /// Renames a key. Ollama writes 0 for a field that `config.json` omits.
    private mutating func move(_ own: String, to usual: String) {
        if self[own] != .double(0) { supply(self[own], for: usual) }
        self[own] = nil
    }

    private mutating func translateKeys() {
        for (own, usual) in [
            ("rope.local.freq_base", "rope.freq_base_swa"),
            ("rope.scaling.beta_fast", "rope.scaling.yarn_beta_fast"),
            ("rope.scaling.beta_slow", "rope.scaling.yarn_beta_slow"),
            ("rope.scaling.extrapolation_factor", "rope.scaling.yarn_ext_factor"),
            ("rope.scaling.mscale_all_dim", "rope.scaling.yarn_log_multiplier"),
            ("rope.scaling_beta", "attention.temperature_scale"),
            ("rope.mrope_section", "rope.dimension_sections"),
            ("mrope_sections", "rope.dimension_sections"),
            ("attention.head_dim", "attention.key_length"),
            ("norm_top_k_prob", "expert_weights_norm"),
        ] { move(own, to: usual) }
        if [.string(""), .string("default")].contains(self["rope.scaling.type"]) {
            self["rope.scaling.type"] = .string("none")
        }
        supply(outputCount(".ffn_latent_in.weight"), for: "moe_latent_size")
    }

    private mutating func translateTensors() {
        // Ollama embeds vision and audio encoders, and writes LongRoPE's tables even if empty.
        tensors.removeAll {
            ["v.", "mm.", "a."].contains(where: $0.name.hasPrefix)
                || TensorNames.visionTensor($0) != nil
                || $0.name.hasPrefix("rope_factors_") && $0.shape == [0]
        }
        var names = [
            "dense.0.weight": "dense_2.weight", "dense.1.weight": "dense_3.weight",
            "norm.weight": "output_norm.weight", "ssm_dt": "ssm_dt.bias",
            "attn_out.weight": "attn_output.weight", "attn_out.bias": "attn_output.bias",
            "attn_sinks": "attn_sinks.weight", "ffn_latent_in.weight": "ffn_latent_down.weight",
            "ffn_latent_out.weight": "ffn_latent_up.weight",
            "ffn_gate_inp.per_expert_scale": "ffn_down_exps.scale",
            "post_attn_norm.weight": "post_attention_norm.weight",
            "post_ffn_norm.weight": "post_ffw_norm.weight",
        ]
        // It swaps the names of two of Mixtral's projections.
        let (up, down) = ("ffn_up_exps.weight", "ffn_down_exps.weight")
        if isOllamas, let gate = tensor(".ffn_gate_exps.weight")?.shape,
            tensor(down)?.shape == gate, tensor(up)?.shape != gate
        {
            (names[up], names[down]) = (down, up)
        }
        for index in tensors.indices {
            let own = tensors[index].nameInLayer?.name ?? tensors[index].name
            guard let usual = names[own] else { continue }
            tensors[index].name = tensors[index].name.replacingEnd(own, by: usual)
        }
    }

    /// Supplies the tokenizer settings that Ollama takes from the architecture.
    private mutating func translateTokenizer() {
        let key = "tokenizer.ggml."
        if architecture.hasPrefix("gemma") {
            metadata.add(.bool(false), for: key + "add_space_prefix")
        }
        if metadata[key + "pre"] == .string("gemma4") {
            metadata[key + "model"] = .string("gemma4")
        }
        let usual = [
            ("glm4", "glm4"), ("gpt-oss", "gpt-4o"), ("lfm2", "lfm2"), ("mistral3", "tekken"),
            ("nemotron_h", "tekken"), ("olmo2", "dbrx"), ("qwen35", "qwen35"), ("qwen", "qwen2"),
        ].first { architecture.hasPrefix($0.0) }
        guard metadata[key + "pre"] == .string("default") else { return }
        if let usual {
            metadata[key + "pre"] = .string(usual.1)
        } else if case .strings(let tokens) = metadata[key + "tokens"],
            tokens.starts(with: ["<|endoftext|>", "<|im_start|>", "<|im_end|>", "<repo_name>"])
        {
            // SmolLM has Llama's architecture, and only its vocabulary tells it apart.
            metadata[key + "pre"] = .string("smollm")
        }
    }
}
