import Adapters
import Tensors
import TestModels
import Testing
import Transformers

/// Compares merged models with the logits that PEFT computes from the unmerged adapter.
struct MergeTests {
    @Test(
        arguments: wholeAdapters + [
            "float16", "bfloat16", "rslora", "patterns", "one layer", "fan_in_fan_out", "dora",
            "biases", "lora_bias", "tied embedding", "tied head", "tied updates", "saved head",
            "saved and tied", "untied ends", "fused", "norms", "gated queries", "delta net",
            "convolutions", "granite 4",
        ])
    func `a merged model computes PEFT's logits`(name: String) throws {
        let vector = try vector(name)
        let base = try ModelPieces.named(vector.model)
        let distance = try base.merging(vector.peft()).distance(to: vector.logits)
        #expect(distance < 0.005)
        #expect(try base.distance(to: vector.logits) > 0.05)
    }

    @Test(arguments: wholeAdapters + ["tied embedding", "untied ends"])
    func `a GGUF adapter gives the same bytes as its PEFT original`(name: String) throws {
        let vector = try vector(name)
        let base = try ModelPieces.named(vector.model)
        let gguf = try AdapterFile(gguf: vector.file("adapter.gguf"))
        #expect(try base.merging(gguf) == base.merging(vector.peft()))
    }

    @Test(arguments: [
        (".weight", ".default.weight"), ("base_model.model.", ""),
        ("base_model.", "module._orig_mod.base_model."), ("model.layers", "layers"),
        ("model.layers", "model.language_model.layers"),
        ("model.layers", "language_model.model.layers"),
        ("model.layers", "model.text_model.layers"),
        (".self_attn", "._checkpoint_wrapped_module.self_attn"),
    ])
    func `tensor names are read as trainers write them`(text: String, other: String) throws {
        let base = try ModelPieces.named("llama")
        var files = try PEFTFiles("llama")
        let plain = try base.merging(files.open())
        files.rename(text, other)
        try files.set("fan_in_fan_out", "true")
        #expect(try base.merging(files.open()) == plain)
    }

    @Test(.reference) func `a model with a Hadamard transform takes no adapter`() throws {
        let shape = try ModelShape(ReferenceModels.gguf("folded/qwen3.gguf"))
        let adapter = try PEFTFiles("llama").open()
        let error = #expect(throws: AdapterError.self) {
            try AdapterMerge(
                adapter, into: shape, layouts: (0...shape.layerCount).map { .piece($0, of: shape) },
                encoder: nil)
        }
        #expect(error.map { "\($0)" }?.contains("Hadamard") == true)
    }

    @Test func `a piece changes only if it has an update that is not zero`() throws {
        let base = try ModelPieces.named("llama")
        var files = try PEFTFiles("one layer")
        files.add("model.layers.0.mlp.up_proj.lora_A.weight", [2, 16])
        files.add("model.layers.0.mlp.up_proj.lora_B.weight", [12, 2], 0)
        let merge = try base.merge(files.open())
        #expect((0...3).map(merge.changes) == [false, false, true, false])
        #expect(merge.changedFormats == [.float16, .float16])
    }

    @Test(arguments: [("tied head", true), ("saved head", true), ("saved and tied", false)])
    func `the output head is untied only if it comes to differ`(name: String, unties: Bool) throws {
        let merge = try ModelPieces.named("llama").merge(vector(name).peft())
        #expect(merge.untiesHead == unties && merge.shape.head.isTied != unties)
    }

    @Test func `a vision encoder's update is left out of a model that has none`() throws {
        let base = try ModelPieces.named("llama")
        let module = "model.vision_tower.encoder.layers.0.self_attn.q_proj"
        var files = try PEFTFiles("llama")
        files.add(module + ".lora_A.weight", [2, 8])
        files.add(module + ".lora_B.weight", [8, 2], 0)
        #expect(try base.merge(files.open()).unusedTensorCount == 0)
        files.add(module + ".lora_B.weight", [8, 2])
        #expect(try base.merge(files.open()).unusedTensorCount == 1)
    }

    /// The update is a twentieth of Q8_0's step, so rounding to nearest would erase it.
    @Test(arguments: [WeightFormat.q8, .q4, .q4K])
    func `a small update to a quantized matrix survives on average`(format: WeightFormat) throws {
        let shape = try ModelShape(
            UncheckedShape(
                architecture: .llama, layerCount: 1, hiddenSize: 256, vocabularySize: 4,
                contextLength: 8, norms: .init(epsilon: 1e-5),
                attention: .init(headCount: 1, keyValueHeadCount: 1, headSize: 2),
                feedForward: .init(size: 200)))
        var formats = WeightFormats()
        (formats[.gate], formats[.up]) = (format, format)
        let base = ModelPieces(
            shape: shape,
            pieces: (0...1).map { RandomModel.piece($0, shape: shape, seed: 1, formats: formats) })
        let update: Float = 4e-5
        var files = try PEFTFiles("llama")
        files.tensors = [:]
        files.add("model.layers.0.mlp.up_proj.lora_A.weight", [2, 256])
        files.add("model.layers.0.mlp.up_proj.lora_B.weight", [200, 2], update / 3)
        let merged = try base.merging(files.open())
        let layout = try merged.layout(1)
        #expect(layout.formats[.up] == .q8 && layout.formats[.gate] == format)
        #expect(try merged.weights(.gate) == base.weights(.gate))
        let changes = zip(try merged.weights(.up), try base.weights(.up)).map { $0 - $1 }
        #expect(abs(changes.reduce(0, +) / Float(changes.count) / update - 1) < 0.15)
        let step = try #require(try base.weights(.up).map(abs).max()) / 127
        #expect(changes.allSatisfy { abs($0 - update) < 1.01 * step })
    }
}

extension ModelPieces {
    /// The dequantized weights of a matrix in the first layer.
    fileprivate func weights(_ role: PieceLayout.Role) throws -> [Float] {
        let layout = try layout(1)
        let section = try #require(layout.section(role))
        let matrix = PanelMatrix(
            bytes: WeightBytes(copying: pieces[1]), byteOffset: section.offset,
            outputCount: section.rowCount, inputCount: section.columnCount,
            format: layout.formats[role])
        var buffer = FloatBuffer(count: section.rowCount * section.columnCount)
        for row in 0..<section.rowCount {
            Kernels(level: .detected).copyRow(
                row, of: matrix, into: &buffer, at: row * section.columnCount)
        }
        return buffer.array()
    }
}
