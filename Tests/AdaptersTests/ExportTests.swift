import Adapters
import Checkpoints
import JSON
import Testing
import Transformers

/// Compares exported adapters with the files of PEFT and of llama.cpp's converter.
struct ExportTests {
    private static let modules = [
        "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down",
    ]

    /// Exports the values of a GGUF adapter, whose rows are in a stored model's order.
    private func export(_ gguf: Checkpoint, for shape: ModelShape) throws -> AdapterExport {
        let layout = AdapterLayout(shape: shape, rank: 2, targets: Set(AdapterTarget.allCases))
        let parameters = try layout.pairs.flatMap { pair in
            let name = "blk.\(pair.layer).\(Self.modules[pair.target.rawValue]).weight"
            return try gguf.floats(name + ".lora_a") + gguf.floats(name + ".lora_b")
        }
        return AdapterExport(
            Adapter(layout: layout, alpha: 3, parameters: parameters), shape: shape,
            baseName: "a\"b"
        )
    }

    @Test(arguments: wholeAdapters)
    func `an export has PEFT's tensors and settings`(name: String) throws {
        let gguf = try GGUF.open(vector(name).file("adapter.gguf"))
        let export = try export(gguf, for: ModelPieces.named(name).shape)
        let ours = try PEFTFiles(
            configuration: export.configuration(), safetensors: export.safetensors())
        let theirs = try PEFTFiles(name)
        // PEFT's files are of Ministral 3's text model alone.
        let isInVisionModel = name == "ministral3"
        let root = isInVisionModel ? ".language_model.layers." : ".layers."
        #expect(ours.tensors.count == theirs.tensors.count)
        for (key, tensor) in theirs.tensors {
            #expect(ours.tensors[key.replacing(".layers.", with: root)] == tensor, "\(key)")
        }
        for key in ["peft_type", "task_type", "r", "lora_alpha", "bias"] {
            #expect(ours.configuration[key] == theirs.configuration[key])
        }
        let targets = [ours, theirs].map { Set($0.configuration["target_modules"]?.array ?? []) }
        let pattern = #".*\.language_model\..*\.(q_proj|k_proj|v_proj|o_proj|gate_proj|up_proj|"#
        #expect(
            isInVisionModel
                ? ours.configuration["target_modules"]?.string == pattern + "down_proj)"
                : targets[0] == targets[1])
        #expect(try ours.open().baseName == "a\"b")
    }

    @Test(arguments: wholeAdapters)
    func `PEFT's adapter and an export load as llama.cpp's values`(name: String) throws {
        let shape = try ModelPieces.named(name).shape
        let export = try export(GGUF.open(vector(name).file("adapter.gguf")), for: shape)
        let files = [
            try PEFTFiles(name).open(), try AdapterFile(gguf: region(export.gguf())),
            try PEFTFiles(configuration: export.configuration(), safetensors: export.safetensors())
                .open(),
        ]
        for file in files {
            let loaded = try Adapter(file, for: shape)
            #expect(AdapterExport(loaded, shape: shape, baseName: "a\"b").gguf() == export.gguf())
        }
    }

    @Test(
        arguments: [[.gate, .up, .down, .query], [.up, .value], [.gate]] as [Set<AdapterTarget>])
    func `Granite 4's gate and up updates become one for its fused module`(
        targets: Set<AdapterTarget>
    ) throws {
        let base = try ModelPieces.named("granitemoehybrid")
        let layout = AdapterLayout(shape: base.shape, rank: 3, targets: targets)
        let values = (0..<layout.parameterCount).map { Float($0 * 37 % 101 - 50) / 100 }
        let export = AdapterExport(
            Adapter(layout: layout, alpha: 5, parameters: values), shape: base.shape,
            baseName: "granite", modelType: "granitemoehybrid")
        let ours = try PEFTFiles(
            configuration: export.configuration(), safetensors: export.safetensors())
        #expect(Set(ours.tensors.keys).isSubset(of: try PEFTFiles("granite 4").tensors.keys))
        let expected = try base.merging(AdapterFile(gguf: region(export.gguf())))
        #expect(try base.merging(ours.open()) == expected)
        let loaded = try Adapter(ours.open(), for: base.shape)
        let again = AdapterExport(loaded, shape: base.shape, baseName: "").gguf()
        #expect(loaded.layout.rank == 3)
        #expect(try base.merging(AdapterFile(gguf: region(again))) == expected)
    }

    @Test(arguments: [
        ("mistral", "mistral3", "model.language_model"), ("ministral3", "ministral3", "model"),
        ("gemma3_text", "gemma3", "model.language_model"), ("llama", "smolvlm", "model.text_model"),
    ])
    func `an export has the names of the files that the model came from`(
        name: String, type: String, root: String
    ) throws {
        let shape = try ModelPieces.named(name).shape
        let adapter = try Adapter(PEFTFiles(name).open(), for: shape)
        let export = AdapterExport(adapter, shape: shape, baseName: "", modelType: type)
        let ours = try PEFTFiles(
            configuration: export.configuration(), safetensors: export.safetensors())
        #expect(ours.tensors.keys.allSatisfy { $0.hasPrefix("base_model.model.\(root).layers.") })
    }

    @Test(arguments: wholeAdapters)
    func `an export has llama.cpp's tensors and metadata`(name: String) throws {
        let theirs = try GGUF.open(vector(name).file("adapter.gguf"))
        let bytes = try export(theirs, for: ModelPieces.named(name).shape).gguf()
        let ours = try GGUF.open(region(bytes))
        for key in theirs.metadata.keys { #expect(ours.metadata[key] == theirs.metadata[key]) }
        #expect(ours.tensors.count == theirs.tensors.count)
        for tensor in theirs.tensors {
            #expect(ours.tensor(tensor.name)?.shape == tensor.shape)
            #expect(try ours.floats(tensor.name) == theirs.floats(tensor.name))
        }
    }
}
