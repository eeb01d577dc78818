import Checkpoints
import Foundation
import Images
import Primitives
import Tensors
import TestModels
import Testing
import Vision

/// A tiny model from `Scripts/reference/reference_vision.py`, in one of the two file formats.
struct VisionModel: CustomTestStringConvertible {
    static let names = [
        "smolvlm", "smolvlm2", "qwen3vl", "qwen3vlmoe", "qwen35", "qwen35moe", "mistral3", "gemma3",
        "gemma4", "gemma4-e", "glmocr",
    ]
    static let all = names.flatMap { [VisionModel($0), VisionModel($0, isGGUF: true)] }

    let name: String
    let isGGUF: Bool

    init(_ name: String, isGGUF: Bool = false) { (self.name, self.isGGUF) = (name, isGGUF) }

    var testDescription: String { name + (isGGUF ? " as GGUF" : "") }

    func bytes(_ path: String) throws -> [UInt8] {
        try ReferenceModels.bytes("vision/\(name)/\(path)")
    }

    func checkpoint() throws -> Checkpoint {
        try ReferenceModels.checkpoint("vision/\(name)/" + (isGGUF ? "gguf/model.gguf" : "hf"))
    }

    /// Builds the model's vision piece, optionally from other parts than its own.
    func piece(text: Checkpoint? = nil, projector: [UInt8]? = nil) throws -> [UInt8] {
        let file = isGGUF ? try projector ?? bytes("gguf/mmproj-model.gguf") : nil
        let builder = try VisionPieceBuilder(
            text ?? checkpoint(),
            projector: file.map { NamedRegion(name: "mmproj.gguf", region: Region($0)) })
        var piece: [UInt8] = []
        try builder.write { piece += $0 }
        #expect(piece.count == builder.byteCount)
        return piece
    }

    func encoder() throws -> VisionEncoder { try VisionEncoder(WeightBytes(copying: piece())) }

    func reference() throws -> Reference {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try decoder.decode(Reference.self, from: Data(bytes("reference.json")))
    }
}

/// What transformers computes for a model that accepts images.
struct Reference: Decodable {
    struct Plan: Decodable {
        let width: Int
        let height: Int
        let tokenLimit: Int?
        let tokenCount: Int
        let tileSize: [Int]
        let text: String
    }

    struct Case: Decodable {
        let pictures: [String]
        let tokenLimit: Int?
        let rendered: String
        let ids: [Int]
        let featuresF32LeBase64: Data
        let logits: [Float]

        var features: [Float] {
            var buffer = FloatBuffer(count: featuresF32LeBase64.count / 4)
            buffer.write(littleEndian: Array(featuresF32LeBase64))
            return buffer.array()
        }
    }

    let imageTokenId: Int
    let plans: [Plan]
    let cases: [Case]
}

func picture(_ name: String) throws -> Bitmap {
    Bitmap(
        size: name == "wide" ? ImageSize(width: 100, height: 61) : ImageSize(width: 23, height: 50),
        pixels: try ReferenceModels.bytes("vision/pictures/\(name).rgb"))
}

extension VisionEncoder {
    /// Resizes an image and encodes all its tiles.
    func features(
        of image: Bitmap, tokenLimit: Int?, level: KernelLevel = .detected,
        pool: any ParallelFor = SerialFor()
    ) -> (plan: ImagePlan, tiles: [[Float]]) {
        let plan = plan(for: image.size, tokenLimit: tokenLimit)
        let kernels = Kernels(level: level)
        return (
            plan, tiles(of: image, plan).compactMap { encode($0, kernels: kernels, pool: pool) }
        )
    }
}

/// The largest difference between two vectors, relative to the largest element of the second.
func error(_ actual: [Float], _ expected: [Float]) -> Float {
    guard actual.count == expected.count else { return .infinity }
    var (difference, largest): (Float, Float) = (0, 0)
    for index in actual.indices {
        let own = abs(actual[index] - expected[index])
        difference = own.isNaN ? .infinity : max(difference, own)
        largest = max(largest, abs(expected[index]))
    }
    return difference / largest
}

extension [UInt8] {
    /// Replaces every occurrence of a text in a file with another.
    func replacing(text: String, with other: String) -> [UInt8] {
        var data = Data(self)
        var start = 0
        while let range = data.range(of: Data(text.utf8), in: start..<data.count) {
            data.replaceSubrange(range, with: Data(other.utf8))
            start = range.lowerBound + other.utf8.count
        }
        return Array(data)
    }
}
