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
        var files = Mutator(
            corpus: corpus.compactMap(Base64.bytes(ofCanonical:)), random: SeededRandom(seed: seed))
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
}
