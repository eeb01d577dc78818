import ImageDecoding
import Images
import JSON
import Platform
import Primitives

/// A fuzzer that decodes mutated image files. Each must give an error, or the same pixels twice.
enum ImageFuzz {
    /// Mutates the image files in `Tests/Vectors`, and returns the faults that it finds.
    static func run(caseCount: Int, seed: UInt64) -> [String] {
        let document = try? JSONValue(parsing: FileBytes.read("Tests/Vectors/images.json"))
        let corpus = (document?["decoded"]?.array ?? []).compactMap { $0["file"]?.string }
        guard !corpus.isEmpty else { return [] }
        var files = Mutator(corpus: corpus.map(bytes(base64:)), random: SeededRandom(seed: seed))
        var decodedCount = 0
        var faults: [String] = []
        for _ in 0..<caseCount {
            guard let file = try? ImageFile(files.next()), file.size.pixelCount < 100_000,
                let bitmap = try? ImageDecoder.decode(file)
            else { continue }
            decodedCount += 1
            if (try? ImageDecoder.decode(file)) != bitmap {
                faults.append("an image has two results: \(hexadecimal(file.bytes))")
            }
        }
        report("images", "\(caseCount) files (\(decodedCount) were decoded)")
        return faults
    }

    private static func bytes(base64 text: String) -> [UInt8] {
        let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
        let values = text.utf8.compactMap { digits.firstIndex(of: $0) }
        return (0..<values.count * 6 / 8).map { index in
            let (digit, offset) = (8 * index).quotientAndRemainder(dividingBy: 6)
            let pair: Int = values[digit] << 6 | values[digit + 1]
            return UInt8(truncatingIfNeeded: pair >> (4 - offset))
        }
    }
}
