import Adapters
import Checkpoints
import Tensors
import TestModels
import Testing
import Transformers
import Vision

/// Compares merged vision encoders with those that PEFT's `merge_and_unload()` gives.
@Suite(.reference) struct EncoderTests {
    private func encoder(_ path: String) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try VisionPieceBuilder(ReferenceModels.checkpoint(path), projector: nil).write {
            bytes += $0
        }
        return bytes
    }

    private func merge(_ adapter: AdapterFile, into name: String) throws -> AdapterMerge {
        let shape = try ModelShape(ReferenceModels.checkpoint("vision/\(name)/hf"))
        let piece = WeightBytes(copying: try encoder("vision/\(name)/hf"))
        return try AdapterMerge(
            adapter, into: shape, layouts: (0...shape.layerCount).map { .piece($0, of: shape) },
            encoder: (shape.layerCount + 1, { piece }))
    }

    private func files(_ name: String) throws -> PEFTFiles {
        try PEFTFiles(
            configuration: ReferenceModels.bytes("adapters/\(name)/adapter_config.json"),
            safetensors: ReferenceModels.bytes("adapters/\(name)/adapter_model.safetensors"))
    }

    /// The largest difference between the Float16 numbers of two pieces.
    private func distance(_ one: [UInt8], _ other: [UInt8]) -> Float {
        func number(_ bytes: [UInt8], _ index: Int) -> Float {
            Float(Float16(bitPattern: UInt16(bytes[index]) | UInt16(bytes[index + 1]) << 8))
        }
        return stride(from: 0, to: one.count, by: 2)
            .filter { one[$0...$0 + 1] != other[$0...$0 + 1] }
            .map { abs(number(one, $0) - number(other, $0)) }.max() ?? 0
    }

    @Test(arguments: ["smolvlm", "gemma3", "gemma4", "mistral3", "qwen35"])
    func `a merged encoder has PEFT's weights`(name: String) throws {
        let merge = try merge(files(name).open(), into: name)
        var merged: [UInt8] = []
        try merge.build(merge.shape.layerCount + 1, base: { _ in }, { merged += $0 })
        let expected = try encoder("adapters/\(name)/merged")
        try #require(merged.count == expected.count)
        #expect(distance(merged, expected) < 0.002)
        #expect(distance(try encoder("vision/\(name)/hf"), expected) > 0.02)
    }

    @Test func `a change to another part of an encoder is refused`() throws {
        var files = try files("smolvlm")
        files.add("model.vision_model.post_layernorm.weight", [8])
        let error = #expect(throws: AdapterError.self) { try merge(files.open(), into: "smolvlm") }
        #expect(error?.description.contains("post_layernorm") == true)
    }
}
