import ModelFiles
import Primitives

/// Models of one layer with random weights, which take microseconds per token.
extension GGUFBuilder {
    private static let size: UInt64 = 32
    private static let words =
        ["<unk>", "<s>", "</s>"]
        + (0..<256).map { "<0x\($0 < 16 ? "0" : "")\(String($0, radix: 16, uppercase: true))>" }

    static var tinyDecoder: GGUFBuilder {
        var model = GGUFBuilder("llama", epsilonKey: "layer_norm_rms_epsilon")
        for name in ["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"] {
            model.addRandom(name + ".weight", [size])
        }
        for name in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"]
        {
            model.addRandom("blk.0.\(name).weight", [size, size])
        }
        return model
    }

    static var tinyEncoder: GGUFBuilder {
        var model = GGUFBuilder("bert", epsilonKey: "layer_norm_epsilon")
        model.addRandom("position_embd.weight", [size, 64])
        model.addRandom("token_types.weight", [size, 2])
        for name in ["token_embd_norm", "blk.0.attn_output_norm", "blk.0.layer_output_norm"] {
            for part in [".weight", ".bias"] { model.addRandom(name + part, [size]) }
        }
        for name in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_up", "ffn_down"] {
            model.addRandom("blk.0.\(name).weight", [size, size])
            model.addRandom("blk.0.\(name).bias", [size])
        }
        return model
    }

    private init(_ architecture: String, epsilonKey: String) {
        self.init()
        add("general.architecture", architecture)
        let sizes = [
            ("block_count", 1), ("context_length", 64), ("embedding_length", Int(Self.size)),
            ("feed_forward_length", Int(Self.size)), ("attention.head_count", 2),
            ("attention.head_count_kv", 2),
        ]
        for (key, value) in sizes { add("\(architecture).\(key)", value) }
        add("\(architecture).attention.\(epsilonKey)", Float(1e-5))
        add("tokenizer.ggml.model", "llama")
        add("tokenizer.ggml.tokens", Self.words)
        add("tokenizer.ggml.bos_token_id", 1)
        add("tokenizer.ggml.eos_token_id", 2)
        addArray("tokenizer.ggml.scores", type: 6) { _ in 0 }
        addArray("tokenizer.ggml.token_type", type: 5) { $0 == 0 ? 2 : $0 < 3 ? 3 : 6 }
        addRandom("token_embd.weight", [Self.size, UInt64(Self.words.count)])
    }

    /// Adds an array with 32 bits for each token.
    private mutating func addArray(_ key: String, type: UInt32, _ element: (Int) -> UInt32) {
        let head = Self.integer(type) + Self.integer(UInt64(Self.words.count))
        add(key, type: 9, head + Self.words.indices.flatMap { Self.integer(element($0)) })
    }

    private mutating func addRandom(_ name: String, _ dimensions: [UInt64]) {
        var random = SeededRandom(seed: name.utf8.reduce(0) { $0 &* 31 &+ UInt64($1) })
        let bytes = (0..<dimensions.reduce(1, *)).flatMap { _ in
            let number = Float(random.below(255) - 127) * 0x1p-9
            return Self.integer((dimensions.count > 1 ? number : 1 + number).bitPattern)
        }
        addTensor(name, dimensions, type: 0, bytes)
    }
}
