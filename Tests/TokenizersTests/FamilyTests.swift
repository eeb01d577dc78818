import Checkpoints
import Foundation
import JSON
import Testing
import Tokenizers

/// Tests the tokenizer configurations of each model family.
struct FamilyTests {
    private static let vectors: JSONValue = {
        let path =
            URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent().path + "/Vectors/tokenizer-words.json"
        let bytes = (try? Data(contentsOf: URL(fileURLWithPath: path))).map { Array($0) } ?? []
        return (try? JSONValue(parsing: bytes)) ?? .null
    }()
    private static let cases = vectors["cases"]?.array ?? []

    private static func strings(_ name: String) -> [String] {
        vectors[name]?.array?.compactMap(\.string) ?? []
    }

    private func gguf(_ example: JSONValue) throws -> TokenizerModel {
        var file = VocabularyFile(architecture: try #require(example["architecture"]?.string))
        file.add("tokenizer.ggml.model", "gpt2")
        file.add("tokenizer.ggml.pre", try #require(example["name"]?.string))
        file.add("tokenizer.ggml.tokens", Self.strings("tokens"))
        file.add("tokenizer.ggml.merges", Self.strings("merges"))
        return try file.model()
    }

    private func huggingFace(_ example: JSONValue) throws -> TokenizerModel {
        let vocabulary = Self.strings("tokens").enumerated().map { id, text in
            JSONValue.string(text).text + ":\(id)"
        }
        let merges = Self.strings("merges").map { JSONValue.string($0).text }
        return try TokenizerFileTests.model(
            """
            {"model": {"type": "BPE", "vocab": {\(vocabulary.joined(separator: ","))},
             "merges": [\(merges.joined(separator: ","))]},
             "pre_tokenizer": \(try #require(example["pre_tokenizer"]).text)}
            """)
    }

    @Test(arguments: cases.indices)
    func `texts are cut as the tokenizers library cuts them for this family`(index: Int) throws {
        let example = Self.cases[index]
        let rows = try #require(example["ids"]?.array)
        #expect(rows.count == Self.strings("texts").count && rows.count > 10)
        for model in [try gguf(example), try huggingFace(example)] {
            let tokenizer = try Tokenizer(model)
            for (text, row) in zip(Self.strings("texts"), rows) {
                let ids = tokenizer.encode(text, addSpecial: false, parseSpecial: false)
                #expect(
                    ids == row.array?.compactMap(\.integer),
                    "\(example["name"]?.string ?? "") of \(text.debugDescription)")
            }
        }
    }
}

extension FamilyTests {
    /// A vocabulary of single letters and these control tokens.
    private func model(_ controls: [String], pre: String = "gpt-4o") throws -> Tokenizer {
        let letters = "abcdefghijklmnopqrstuvwxyz<|>".map { String($0) }
        var file = VocabularyFile(architecture: "gpt-oss")
        file.add("tokenizer.ggml.model", "gpt2")
        file.add("tokenizer.ggml.pre", pre)
        file.add("tokenizer.ggml.tokens", letters + controls)
        file.add("tokenizer.ggml.merges", ["a b"])
        file.add("tokenizer.ggml.token_type", letters.map { _ in 1 } + controls.map { _ in 3 })
        return try Tokenizer(file.model())
    }

    @Test func `an answer of several messages ends only with the last one`() throws {
        let names = [
            "<|return|>", "<|call|>", "<|end|>", "<|start|>", "<|channel|>", "<|message|>",
        ]
        let tokenizer = try model(names)
        let ends = tokenizer.model.eosIDs.map { tokenizer.text(of: $0) }
        #expect(ends.sorted() == ["<|call|>", "<|return|>"])
        // Elsewhere the same token ends a turn.
        #expect(try model(["<|end|>", "<|user|>"]).model.eosIDs.count == 1)
    }

    @Test(arguments: [
        ["<|channel|>", "<|message|>", "<|end|>", "<|return|>", "<|call|>"],
        ["<|tool_call_begin|>", "<|tool_call_end|>", "<think>"],
        ["<｜tool▁call▁begin｜>", "<｜tool▁sep｜>"], ["[THINK]", "[TOOL_CALLS]", "[ARGS]"],
    ])
    func `what parts an answer is in its text, and stays text where people write it`(
        names: [String]
    ) throws {
        let tokenizer = try model(names + ["<|user|>"])
        let shown = names.filter { $0 != "<|return|>" && $0 != "<|call|>" }.joined()
        let ids = tokenizer.encode(
            names.joined() + "<|user|>", addSpecial: false, parseSpecial: true)
        #expect(ids.count == names.count + 1)
        #expect(tokenizer.decode(ids, skipSpecial: true) == shown)
        #expect(tokenizer.separated(names[0], by: "~") != names[0])
    }
}

/// A GGUF file without tensors.
struct VocabularyFile {
    private var keys: [[UInt8]] = []

    init(architecture: String) { add("general.architecture", architecture) }

    private static func bytes<Value: FixedWidthInteger>(_ value: Value) -> [UInt8] {
        (0..<MemoryLayout<Value>.size).map { UInt8(truncatingIfNeeded: value >> Value(8 * $0)) }
    }

    private static func bytes(_ text: String) -> [UInt8] {
        bytes(UInt64(text.utf8.count)) + Array(text.utf8)
    }

    mutating func add(_ key: String, _ text: String) {
        keys.append(Self.bytes(key) + Self.bytes(UInt32(8)) + Self.bytes(text))
    }

    mutating func add(_ key: String, _ texts: [String]) {
        keys.append(
            Self.bytes(key) + Self.bytes(UInt32(9)) + Self.bytes(UInt32(8))
                + Self.bytes(UInt64(texts.count)) + texts.flatMap(Self.bytes))
    }

    mutating func add(_ key: String, _ numbers: [Int32]) {
        keys.append(
            Self.bytes(key) + Self.bytes(UInt32(9)) + Self.bytes(UInt32(5))
                + Self.bytes(UInt64(numbers.count)) + numbers.flatMap(Self.bytes))
    }

    func model() throws -> TokenizerModel {
        let start = Array("GGUF".utf8) + Self.bytes(UInt32(3)) + Self.bytes(UInt64(0))
        let bytes = start + Self.bytes(UInt64(keys.count)) + keys.flatMap { $0 }
        return try TokenizerModel(
            GGUF.open(NamedRegion(name: "made.gguf", region: Region(bytes))))
    }
}
