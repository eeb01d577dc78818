import Checkpoints
import Foundation
import Primitives
import TestFigures
import TestModels
import Testing
import Transformers

/// The outputs that transformers computed for one generated model.
private struct MadeReference: Decodable {
    /// One input and its expected outputs.
    struct Case: Decodable {
        var ids: [Int]
        var logits: [[Float]]?
        var embedding: [Float]?
        var greedy: [Int]?
        var safeSteps: Int?

        enum CodingKeys: String, CodingKey {
            case ids, logits, embedding, greedy
            case safeSteps = "safe_steps"
        }
    }
    var cases: [Case]
}

@Suite(
    .slow(
        requiring: !ReferenceModels.architectures.isEmpty,
        "needs a model of each architecture: make reference-models"))
struct `a model of any architecture` {
    @Test(arguments: ReferenceModels.architectures) func `computes what transformers computes`(
        path: String
    )
        throws
    {
        for checkpoint in try MadeModels.checkpoints(path) {
            try compare(checkpoint, path)
        }
    }

    private func compare(_ checkpoint: Checkpoint, _ path: String) throws {
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        let data = try Data(contentsOf: URL(filePath: path + "/reference.json"))
        let reference = try JSONDecoder().decode(MadeReference.self, from: data)
        #expect(!reference.cases.isEmpty)
        let model =
            builder.shape.pooling != nil ? nil : try LocalModel(builder)
        for one in reference.cases {
            if let embedding = one.embedding {
                let vector = try Encoder(builder, kernels: fastestKernels).embed(one.ids)
                for (number, expected) in zip(vector, embedding) {
                    #expect(abs(number - expected) < 0.003)
                }
            }
            if let logits = one.logits, let model {
                // Selecting other positions changes a logit by about 0.1.
                let attention = model.shape.attention
                let limit: Float =
                    attention.indexer == nil && attention.compressed == nil ? 0.06 : 0.001
                #expect(distance(model, one.ids, logits) < limit, "\(path), \(one.ids.count) ids")
            }
            if let greedy = one.greedy, let model {
                let count = one.safeSteps ?? 0
                #expect(try continuation(model, one.ids, count) == Array(greedy.prefix(count)))
            }
        }
    }

    private func distance(_ model: LocalModel, _ ids: [Int], _ logits: [[Float]]) -> Float {
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: ids.count, rowCountMaximum: ids.count)
        run.append(ids[...])
        var largest: Float = 0
        for (row, expected) in logits.enumerated() {
            for (logit, other) in zip(run.logits(row: row), expected) {
                largest = max(largest, abs(logit - other))
            }
        }
        return largest
    }

    private func continuation(_ model: LocalModel, _ ids: [Int], _ count: Int) throws -> [Int] {
        guard count > 0 else { return [] }
        var generation = try Generation(
            promptIDs: ids, settings: GenerationSettings(maximumTokenCount: count),
            vocabularySize: model.shape.vocabularySize, contextLength: model.shape.contextLength)
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: generation.positionCountMaximum,
            rowCountMaximum: 64)
        run.run(&generation)
        return Array(generation.answerIDs)
    }
}
