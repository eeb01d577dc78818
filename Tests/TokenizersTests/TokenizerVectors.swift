import Foundation
import JSON
import Primitives
import Testing
import Tokenizers

/// Tokenizer files, with the output of other implementations for sample texts.
enum TokenizerVectors {
    /// The cases in `Tests/Vectors/NAME.json`, or an empty list if it can't be read.
    static func cases(_ name: String) -> [JSONValue] {
        let path =
            URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent().path + "/Vectors/\(name).json"
        let bytes = (try? Data(contentsOf: URL(fileURLWithPath: path))).map { Array($0) } ?? []
        return (try? JSONValue(parsing: bytes))?["cases"]?.array ?? []
    }

    /// Checks each row's IDs in three modes: special tokens as text, special tokens parsed, and
    /// with prefix and suffix tokens added.
    static func check(_ model: TokenizerModel, of example: JSONValue, rowCount: Int) throws {
        let name = example["name"]?.string ?? ""
        let tokenizer = try Tokenizer(model)
        let rows = try #require(example["rows"]?.array)
        #expect(rows.count >= rowCount)
        for row in rows {
            let text = try #require(row["text"]?.string)
            for (key, parses, adds) in [
                ("plain", false, false), ("special", true, false), ("whole", true, true),
            ] {
                let ids = tokenizer.encode(text, addSpecial: adds, parseSpecial: parses)
                #expect(
                    ids == row[key]?.array?.compactMap(\.integer),
                    "\(name), \(key) of \(text.debugDescription)")
            }
        }
        #expect(try TokenizerModel(decoding: model.encode()) == model)
    }

    /// Checks that a text with special tokens encodes to valid IDs, and that they decode.
    static func checkRange(_ model: TokenizerModel, round: Int) throws {
        let tokenizer = try Tokenizer(model)
        let text = " Été <tool>日本 <left> <|turn|> 12 ab"
        let ids = tokenizer.encode(text, addSpecial: true, parseSpecial: true)
        #expect(ids.allSatisfy { model.tokens.indices.contains($0) }, "round \(round)")
        _ = tokenizer.decode(ids, skipSpecial: false)
    }

    /// Counts the mutated files that are rejected with a message. The rest must be usable
    /// tokenizers.
    static func refusedCount<File>(
        of count: Int, seed: UInt64, file: (inout SeededRandom) throws -> File,
        read: (File) throws -> TokenizerModel
    ) throws -> Int {
        var random = SeededRandom(seed: seed)
        var refusedCount = 0
        for round in 0..<count {
            let file = try file(&random)
            do {
                try checkRange(read(file), round: round)
            } catch {
                refusedCount += 1
                #expect(!"\(error)".isEmpty)
            }
        }
        return refusedCount
    }

    /// Mutates a file in up to four places.
    static func change(_ bytes: inout [UInt8], _ random: inout SeededRandom) {
        for _ in 0...random.below(4) {
            guard !bytes.isEmpty else { return }
            let place = random.below(bytes.count)
            switch random.below(4) {
            case 0: bytes[place] = UInt8(truncatingIfNeeded: random.next())
            case 1: bytes.removeSubrange(place..<min(bytes.count, place + random.below(40)))
            case 2: bytes.insert(bytes[random.below(bytes.count)], at: place)
            // Favor digits, which make up IDs and counts.
            default:
                let digits = bytes.indices.filter { (48...57).contains(bytes[$0]) }
                if let digit = digits.isEmpty ? nil : digits[random.below(digits.count)] {
                    bytes[digit] = UInt8(ascii: "9")
                }
            }
        }
    }
}
