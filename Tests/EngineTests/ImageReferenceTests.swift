import Checkpoints
import Foundation
import Tensors
import TestModels
import Testing
import Transformers

/// Compares the language models with transformers, given its image features as input.
@Suite(.reference) struct ImageReferenceTests {
    private struct Reference: Decodable {
        struct Case: Decodable {
            enum CodingKeys: String, CodingKey {
                case ids, logits
                case width = "feature_width"
                case features = "features_f32le_base64"
            }

            let ids: [Int]
            let width: Int
            let features: Data
            let logits: [Float]
        }

        enum CodingKeys: String, CodingKey {
            case cases
            case imageID = "image_token_id"
        }

        let imageID: Int
        let cases: [Case]
    }

    /// Treats each run of image tokens as an image. The tall picture has 72 tokens or 18.
    private func images(of sample: Reference.Case, imageID: Int) -> [PromptImage] {
        var features = FloatBuffer(count: sample.features.count / 4)
        features.write(littleEndian: Array(sample.features))
        var start = 0
        return sample.ids.indices.split { sample.ids[$0] != imageID }.map { run in
            let values = features.array(start..<start + run.count * sample.width)
            start += values.count
            return PromptImage(
                positions: Array(run),
                embedding: ImageEmbedding(
                    columnCount: [72: 6, 18: 3][run.count] ?? 12, width: sample.width,
                    values: values))
        }
    }

    @Test(
        arguments: [
            "smolvlm", "mistral3", "qwen3vl", "qwen3vlmoe", "qwen35", "qwen35moe", "gemma3",
            "gemma4", "gemma4-e", "qwen4", "glmocr",
        ], ["hf", "gguf/model.gguf"])
    func `logits after images are those of transformers`(name: String, file: String) throws {
        var checkpoint = try ReferenceModels.checkpoint("vision/\(name)/\(file)")
        let text = try PieceBuilder(checkpoint, tokenizerBytes: [])
        checkpoint.includesVision = true
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        let isPlain = ["smolvlm", "mistral3", "gemma4-e"].contains(name)
        #expect(isPlain ? builder.shape == text.shape : builder.shape.images != .init())
        #expect(try builder.pieceCount == text.pieceCount && builder.build(1) == text.build(1))
        let model = try LocalModel(builder)
        let reference = try ReferenceModels.decode(Reference.self, "vision/\(name)/reference.json")
        for sample in reference.cases {
            let images = try ImageTokens(
                images(of: sample, imageID: reference.imageID), promptCount: sample.ids.count,
                shape: model.shape)
            var run = LocalRun(
                model, kernels: Kernels(level: .detected), positionCount: sample.ids.count,
                rowCountMaximum: 1)
            run.append(sample.ids[...], images: images, outputRowCount: 1)
            let error = zip(run.logits(row: 0), sample.logits).map { abs($0 - $1) }.max() ?? 1
            #expect(error < 0.0005)
        }
    }
}
