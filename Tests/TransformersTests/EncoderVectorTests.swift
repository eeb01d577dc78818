import Checkpoints
import Foundation
import JSON
import ModelFiles
import TestVectors
import Testing
import Transformers

/// Compares small encoders of each kind with the embeddings that transformers computes
/// (Tests/Vectors/encoders.py).
struct EncoderVectorTests {
    private static let vectors: JSONValue? = {
        let url = VectorFiles.url("encoders.json")
        return (try? Data(contentsOf: url)).flatMap { try? JSONValue(parsing: Array($0)) }
    }()
    private static var models: [JSONValue] { vectors?["models"]?.array ?? [] }

    @Test(arguments: ["bert", "modernbert", "nomic-embed-text", "embeddinggemma"])
    func `an encoder's vector is that of transformers`(name: String) throws {
        let model = try #require(Self.models.first { $0["name"]?.string == name })
        let ids = (Self.vectors?["ids"]?.array ?? []).compactMap(\.integer)
        let expected = (model["vector"]?.array ?? []).compactMap(\.number)
        let builder = try PieceBuilder(Self.checkpoint(of: model), tokenizerBytes: [])
        #expect(try ModelShape(decoding: builder.shape.encoded) == builder.shape)
        let vector = try Encoder(builder, kernels: fastestKernels).embed(ids)
        #expect(vector.count == expected.count && ids.count > 10)
        for (number, other) in zip(vector, expected) {
            #expect(abs(Double(number) - other) < 0.002)
        }
    }

    private static func checkpoint(of model: JSONValue) throws -> Checkpoint {
        let files = try #require(model["files"]?.object)
        let text = JSONText.of(try #require(model["config"]))
        var regions = [region("config.json", text)]
        for (name, tensors) in zip(files.keys, files.values) {
            let bytes = try safetensors(try #require(tensors.array))
            regions.append(NamedRegion(name: name, region: Region(bytes)))
        }
        if files.keys.count > 1 {
            let types = [("Pooling", "1_Pooling"), ("Dense", "2_Dense"), ("Dense", "3_Dense")]
            let modules = types.map { "{\"type\": \"a.\($0)\", \"path\": \"\($1)\"}" }
            regions.append(region("modules.json", "[" + modules.joined(separator: ",") + "]"))
        }
        return try SafetensorsDirectory.open(regions, name: "made")
    }

    private static func region(_ name: String, _ text: String) -> NamedRegion {
        NamedRegion(name: name, region: Region(Array(text.utf8)))
    }

    private static func safetensors(_ tensors: [JSONValue]) throws -> [UInt8] {
        var (parts, data): ([String], [UInt8]) = ([], [])
        for tensor in tensors {
            let name = try #require(tensor["name"]?.string)
            let shape = (tensor["shape"]?.array ?? []).compactMap(\.integer)
            let seed = try #require(tensor["seed"]?.integer)
            let base = Float(try #require(tensor["base"]?.number))
            let scale = Float(try #require(tensor["scale"]?.number))
            let start = data.count
            for index in 0..<shape.reduce(1, *) {
                let number = base + scale * Float((37 * index + seed) % 61 - 30) / 32
                data += GGUFBuilder.integer(number.bitPattern)
            }
            parts.append(
                "\"\(name)\":{\"dtype\":\"F32\",\"shape\":\(shape),"
                    + "\"data_offsets\":[\(start),\(data.count)]}")
        }
        return DirectoryBuilder.file(header: "{" + parts.joined(separator: ",") + "}", data)
    }
}
