import Checkpoints
import TestModels
import Testing

/// Tests that safetensors directories read the same as the GGUF files that llama.cpp converts them
/// to.
@Suite(.reference)
struct FamilyFilesTests {
    static let models = [
        "glm4moe", "minimax2", "qwen35", "qwen35moe", "gptoss", "glmflash", "deepseek3", "gemma4",
        "gemma4-e", "gemma4-moe", "ministral3", "mistral3", "granite", "olmo2", "olmo3", "smollm3",
        "lfm2",
    ]

    @Test(arguments: models)
    func `a folder gives the metadata of its GGUF file`(model: String) throws {
        let (gguf, folder) = try Self.checkpoints(model)
        try #require(folder.architecture == gguf.architecture)
        // The converter drops DeepSeek V3's MTP layer, which counts as a block.
        let dropped =
            model == "deepseek3" ? ["deepseek2.block_count", "deepseek2.nextn_predict_layers"] : []
        for key in gguf.metadata.keys
        where Self.isNeeded(key, gguf.architecture) && !dropped.contains(key) {
            let (wanted, found) = (gguf.metadata[key], folder.metadata[key])
            #expect(found.map(Self.plain) == wanted.map(Self.plain), "\(key)")
        }
        let known = Set(gguf.metadata.keys + Self.extra.map { gguf.architecture + "." + $0 })
        for key in folder.metadata.keys where key.hasPrefix(gguf.architecture + ".") {
            #expect(known.contains(key) || dropped.contains(key), "\(key) is only in the folder")
        }
    }

    @Test(arguments: models)
    func `a folder gives the tensors of its GGUF file`(model: String) throws {
        let (gguf, folder) = try Self.checkpoints(model)
        var names = Set(folder.tensors.map(\.name))
        for tensor in gguf.tensors {
            if folder.tensor(tensor.name) != nil {
                let other = try folder.tensor(tensor.name, shape: tensor.shape)
                let (wanted, found) = try (gguf.floats(tensor.name), folder.floats(tensor.name))
                // PyTorch rounds exponentials differently.
                let error: Float = tensor.name.hasSuffix("ssm_a") ? 0x1p-23 : 0
                try #require(found.count == wanted.count)
                #expect(
                    zip(found, wanted).allSatisfy { abs($0 - $1) <= error * abs($1) }, "\(other)")
                names.remove(tensor.name)
            } else {
                try Self.compareExperts(tensor, gguf, folder, &names)
            }
        }
        #expect(names.isEmpty, "\(names.sorted().prefix(5)) are only in the folder")
    }

    @Test func `blocks of MXFP4 are those of a GGUF file`() throws {
        let gguf = try ReferenceModels.gguf("random/rand-gptoss/rand-gptoss-MXFP4.gguf")
        let folder = try ReferenceModels.directory("random/rand-gptoss/hf")
        let tensors = gguf.tensors.filter { $0.type == .mxfp4 }
        #expect(tensors.count == 9)
        for tensor in tensors {
            let other = try folder.tensor(tensor.name, shape: tensor.shape)
            #expect(other.type == .mxfp4 && other.rowByteCount == tensor.rowByteCount)
            let rows = 1..<tensor.rowCount
            #expect(
                try folder.bytes(tensor.name, rows: rows) == gguf.bytes(tensor.name, rows: rows))
        }
    }

    /// Compares a stacked GGUF tensor with a directory that stores each expert separately, as older
    /// GGUF files do.
    private static func compareExperts(
        _ tensor: TensorEntry, _ gguf: Checkpoint, _ folder: Checkpoint, _ names: inout Set<String>
    ) throws {
        try #require(tensor.shape.count == 3, "\(tensor.name) is only in the GGUF file")
        let parts = tensor.name.split(separator: "_exps")
        for expert in 0..<tensor.shape[0] {
            let name = "\(parts[0]).\(expert)\(parts[1])"
            let rows = expert * tensor.shape[1]..<(expert + 1) * tensor.shape[1]
            _ = try folder.tensor(name, shape: Array(tensor.shape.dropFirst()))
            #expect(try folder.floats(name) == gguf.floats(tensor.name, rows: rows), "\(name)")
            names.remove(name)
        }
    }

    private static func checkpoints(_ model: String) throws -> (Checkpoint, Checkpoint) {
        let path = "random/rand-\(model)"
        return (
            try ReferenceModels.gguf("\(path)/rand-\(model)-F16.gguf"),
            try ReferenceModels.directory(path + "/hf")
        )
    }

    /// Whether a key affects the forward pass or the start and end of a sequence.
    private static func isNeeded(_ key: String, _ architecture: String) -> Bool {
        key.hasPrefix(architecture + ".")
            || ["tokenizer.ggml.bos_token_id", "tokenizer.ggml.eos_token_id"].contains(key)
    }

    /// The keys that GGUF omits and leaves its readers to infer.
    private static let extra = [
        "vocab_size", "tied_embeddings", "attention.key_length", "attention.value_length",
        "rope.dimension_count", "rope.scaling.yarn_attn_factor", "attention.within_images",
    ]

    /// Rounds numbers to Float32, as GGUF does.
    private static func plain(_ value: MetadataValue) -> MetadataValue {
        switch value {
        case .integer(let number): .double(Double(number))
        case .double(let number): .double(Double(Float(number)))
        case .integers(let numbers): .doubles(numbers.map { Double($0) })
        case .doubles(let numbers): .doubles(numbers.map { Double(Float($0)) })
        default: value
        }
    }
}
