import Foundation
import Identity
import Images
import Primitives
import TestVectors
import Testing

/// The image files and Pillow's results in Tests/Vectors/images.json.
struct ImageVectors: Decodable {
    /// An image file, with the width, height and hash of its decoded pixels.
    struct Decoded: Decodable {
        var name: String
        var file: Data
        var size: [Int]
        var hash: String
    }

    /// A file that is not usable as an image, with a part of the expected error message.
    struct Refused: Decodable {
        var error: String
        var file: Data
    }

    /// An image's dimensions before and after resizing, and the result's hash for each filter.
    struct Resized: Decodable {
        var from: [Int]
        var to: [Int]
        var hashes: [String]
    }

    var decoded: [Decoded]
    var refused: [Refused]
    var resized: [Resized]

    static func load() throws -> Self { try VectorFiles.load(Self.self, "images.json") }

    func file(_ name: String) throws -> [UInt8] {
        Array(try #require(decoded.first { $0.name == name }).file)
    }
}

extension ImageSize {
    init(_ pair: [Int]) { self.init(width: pair[0], height: pair[1]) }
}

extension Bitmap {
    var hash: String { hexadecimal(SHA256.hash(pixels)) }
}
