public import Foundation
public import Primitives
import Testing

/// The JSON files in Tests/Vectors: published test vectors and other implementations' results.
public enum VectorFiles {
    /// The location of a file in Tests/Vectors.
    public static func url(_ name: String) -> URL {
        URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .appending(path: "Vectors/" + name)
    }

    /// Decodes a JSON file in Tests/Vectors.
    public static func load<Value: Decodable>(_ type: Value.Type, _ name: String) throws -> Value {
        try JSONDecoder().decode(type, from: Data(contentsOf: url(name)))
    }
}

/// The byte strings of a file in Tests/Vectors that maps names to hexadecimal text.
public struct ByteVectors {
    /// The bytes of each test vector, by name.
    public let table: [String: [UInt8]]

    /// Reads the byte strings of a file in Tests/Vectors.
    public init(_ file: String) throws {
        table = try VectorFiles.load([String: String].self, file)
            .compactMapValues { bytes(hexadecimal: $0) }
    }

    /// The bytes of a test vector. The test fails if there is none with this name.
    public subscript(name: String) -> [UInt8] {
        get throws { try #require(table[name], "no vector \(name)") }
    }

    /// A test vector of 32 bytes, such as a key or a hash.
    public func raw(_ name: String) throws -> Bytes32 { Bytes32(try self[name]) }
}
