import Adapters
import Checkpoints
import Tensors
import TestFigures
import TestModels
import Testing
import Training
import Transformers

/// Compares losses, gradients and optimizer steps with those of PEFT and PyTorch.
@Suite(.reference) struct PEFTTests {
    private struct Reference: Decodable {
        struct Example: Decodable {
            let ids: [Int]
            let targets: [[Int]]
        }

        let model: String
        let rank: Int
        let alpha: Float
        let targets: [String]
        let examples: [Example]
        let loss: Double
        let parameters: [Float]
        let gradient: [Float]
    }

    /// Puts the rows of queries and keys in the stored model's order. RoPE pairs the two halves of
    /// a head in transformers, and neighboring rows in a stored Llama.
    private static func reordered(_ numbers: [Float], _ layout: AdapterLayout, _ shape: ModelShape)
        -> [Float]
    {
        guard shape.rotation.style == .neighbouringPairs else { return numbers }
        let (size, rank) = (shape.attention.headSize, layout.rank)
        var result = numbers
        for pair in layout.pairs where [.query, .key].contains(pair.target) {
            for row in 0..<pair.outputCount {
                let source = row / size * size + row % 2 * (size / 2) + row % size / 2
                for index in 0..<rank {
                    result[pair.b.lowerBound + row * rank + index] =
                        numbers[pair.b.lowerBound + source * rank + index]
                }
            }
        }
        return result
    }

    @Test(arguments: 0..<19) func `every matrix has the gradient that PEFT computes`(number: Int)
        throws
    {
        let expected = try ReferenceModels.decode(Reference.self, "gradients/\(number).json")
        let model = try TrainableModel(ReferenceModels.checkpoint(expected.model))
        let targets = AdapterTarget.allCases.filter { expected.targets.contains($0.moduleName) }
        let layout = AdapterLayout(shape: model.shape, rank: expected.rank, targets: Set(targets))
        let adapter = Adapter(
            layout: layout, alpha: expected.alpha,
            parameters: Self.reordered(expected.parameters, layout, model.shape))
        let wanted = Self.reordered(expected.gradient, layout, model.shape)
        let work = TrainingWork.gradient(
            expected.examples.map {
                TrainingExample(ids: $0.ids, targets: $0.targets.map { $0[0]..<$0[1] })
            })
        let (loss, gradient) = try model.result(of: work, adapter)
        let errors = layout.pairs.flatMap { [$0.a, $0.b] }.map {
            relativeError(gradient[$0], wanted[$0])
        }
        show("\(expected.model): loss \(loss) for \(expected.loss), error \(errors.max() ?? 1)")
        #expect(abs(loss / expected.loss - 1) < 1e-4, "\(expected.model)")
        #expect(errors.allSatisfy { $0 < 0.002 }, "\(expected.model)")
    }

    @Test func `the optimizer takes the steps of PyTorch's AdamW with clipping`() throws {
        struct Steps: Decodable {
            let start: [Float]
            let gradients: [[Float]]
            let rate: Float
            let end: [Float]
        }
        let expected = try ReferenceModels.decode(Steps.self, "reference/adamw.json")
        var (parameters, optimizer) = (expected.start, AdamW(parameterCount: expected.start.count))
        for gradient in expected.gradients {
            optimizer.update(
                &parameters, gradient: gradient.map { 7 * $0 }, tokenCount: 7,
                learningRate: expected.rate)
        }
        #expect(relativeError(parameters, expected.end) < 1e-6)
    }
}
