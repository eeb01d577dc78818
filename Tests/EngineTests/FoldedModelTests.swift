import Primitives
import Tensors
import TestModels
import Testing
import Transformers

/// NumPy has folded a Hadamard transform into these models, whose originals match transformers.
@Suite(.reference) struct `a model with a Hadamard transform` {
    private func logits(_ model: LocalModel, level: KernelLevel = .detected) -> [Float] {
        let ids = (0..<40).map { 3 + $0 * $0 % 211 }
        var run = LocalRun(
            model, kernels: Kernels(level: level), positionCount: ids.count,
            rowCountMaximum: ids.count)
        run.append(ids[...])
        return run.logits(row: ids.count - 1)
    }

    @Test(arguments: ["qwen3", "qwen35"]) func `computes what its original does`(name: String)
        throws
    {
        let folded = try ReferenceModels.random(name + "-folded").model
        let (own, original) = (logits(folded), logits(try ReferenceModels.random(name).model))
        // The folded weights were rounded to Float16 once more. Logits spread over about 10.
        #expect(zip(own, original).allSatisfy { abs($0 - $1) < 0.05 })
        #expect(own == logits(folded, level: .scalar))
        #expect(try ModelShape(decoding: folded.shape.encoded) == folded.shape)
    }

    @Test func `is hidden from nodes that would skip the transform`() throws {
        #expect(try PieceBuilder(ReferenceModels.gguf("folded/qwen3.gguf")).manifestVersion == 8)
    }
}
