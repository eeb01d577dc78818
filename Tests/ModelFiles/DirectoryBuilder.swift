public import Checkpoints

/// Builds an in-memory Hugging Face model directory for a tiny Llama model.
public struct DirectoryBuilder {
    public var configuration = """
        {"model_type": "llama", "vocab_size": 4, "hidden_size": 8, "num_hidden_layers": 1,
         "num_attention_heads": 2, "num_key_value_heads": 1, "intermediate_size": 12,
         "max_position_embeddings": 64, "rms_norm_eps": 1e-05, "tie_word_embeddings": true,
         "torch_dtype": "float32", "rope_theta": 10000.0, "bos_token_id": 1,
         "eos_token_id": [2, 3]}
        """
    public var tensors: [(name: String, shape: [Int])] = [
        ("model.embed_tokens.weight", [4, 8]), ("model.layers.0.self_attn.q_proj.weight", [8, 8]),
        ("model.layers.0.self_attn.k_proj.weight", [4, 8]), ("model.norm.weight", [8]),
    ]

    public var others: [(name: String, text: String)] = []

    public init() {}

    public static func safetensors(_ tensors: [(name: String, shape: [Int])]) -> [UInt8] {
        var (parts, data): ([String], [UInt8]) = ([], [])
        for (name, shape) in tensors {
            let start = data.count
            for index in 0..<shape.reduce(1, *) {
                data += GGUFBuilder.integer((Float(index % 31) / 8 - 1).bitPattern)
            }
            parts.append(
                "\"\(name)\":{\"dtype\":\"F32\",\"shape\":\(shape),"
                    + "\"data_offsets\":[\(start),\(data.count)]}")
        }
        return file(header: "{" + parts.joined(separator: ",") + "}", data)
    }

    public static func file(header: String, _ data: [UInt8]) -> [UInt8] {
        GGUFBuilder.integer(UInt64(header.utf8.count)) + Array(header.utf8) + data
    }

    public func files() -> [NamedRegion] {
        [
            NamedRegion(name: "config.json", region: Region(Array(configuration.utf8))),
            NamedRegion(name: "model.safetensors", region: Region(Self.safetensors(tensors))),
        ]
            + others.map { NamedRegion(name: $0.name, region: Region(Array($0.text.utf8))) }
    }

    public func open() throws(CheckpointError) -> Checkpoint {
        try SafetensorsDirectory.open(files(), name: "made")
    }
}
