import Adapters
import Checkpoints
import Primitives
import Tensors
import TestVectors
import Testing
import Training
import Transformers

/// Compares with `Scripts/conformance/exact_training.py`, which follows docs/specs/training.md.
@Suite struct SpecificationTests {
    private struct Vectors: Decodable {
        /// An example's token IDs, and the position from which all of them are targets.
        struct Example: Decodable {
            let ids: String
            let first: Int
        }

        let config: String
        let safetensors: String
        let rank: Int
        let alpha: Float
        let adapter: String
        let examples: [Example]
        let loss: String
        let gradient: String
        let rate: Float
        let change: String
    }

    private func floats(_ text: String) -> [Float] {
        text.split(separator: " ").compactMap { UInt32($0, radix: 16) }.map(Float.init(bitPattern:))
    }

    @Test(
        arguments: KernelLevel.allCases.filter(\.isSupported),
        ["qwen3", "granite", "gemma2", "gemma4_text"])
    func `the loss, the gradient and local steps have the specified bits`(
        level: KernelLevel, type: String
    ) throws {
        let expected = try #require(VectorFiles.load([String: Vectors].self, "training.json")[type])
        let files = [
            ("config.json", Array(expected.config.utf8)),
            ("model.safetensors", try #require(bytes(hexadecimal: expected.safetensors))),
        ]
        let model = try TrainableModel(
            SafetensorsDirectory.open(
                files.map { NamedRegion(name: $0, region: Region($1)) }, name: "tiny"))
        let layout = AdapterLayout(
            shape: model.shape, rank: expected.rank, targets: Set(AdapterTarget.allCases))
        let adapter = Adapter(
            layout: layout, alpha: expected.alpha, parameters: floats(expected.adapter))
        let examples = expected.examples.map { example in
            let ids = example.ids.split(separator: " ").compactMap { Int($0) }
            return TrainingExample(ids: ids, targets: [example.first..<ids.count])
        }
        let (loss, gradient) = try model.result(of: .gradient(examples), adapter, level: level)
        #expect(loss.bitPattern == UInt64(expected.loss, radix: 16))
        #expect(gradient == floats(expected.gradient))
        let steps = examples.map { TrainingWork.Step(examples: [$0], learningRate: expected.rate) }
        let change = try model.result(of: .localSteps(steps), adapter, level: level).numbers
        #expect(change == floats(expected.change))
    }
}
