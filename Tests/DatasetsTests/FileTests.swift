import Datasets
import Foundation
import JSON
import Primitives
import Tables
import TestFigures
import Testing
import Tokenizers
import Training

/// Tests the ways in which files are laid out and encoded.
struct FileTests {
    static let first = #"{"prompt": "Café ☕ {", "completion": "\"]😀\\"}"#
    static let second = #"{"prompt": "b", "completion": "c"}"#
    static let texts = [chatML("Café ☕ {", #""]😀\"#), chatML("b", "c")]

    static func pretty(_ record: String, indent: String = "") -> String {
        let members = record.dropFirst().dropLast().replacing(#"", ""#, with: "\",\n\(indent)  \"")
        return "\(indent){\n\(indent)  \(members)\n\(indent)}"
    }

    @Test func `every layout gives the same examples, with their lines`() throws {
        let (first, second) = (Self.first, Self.second)
        let layouts = [
            ("\(first)\n\(second)", [1, 2]),
            ("\u{FEFF}\r\n\(first)\r\n \r\n\(second)\r\n\r\n", [2, 4]),
            ("\(first)\r\(second)\r", [1, 2]),
            ("\(first),\n\u{FEFF}\(second),\n", [1, 2]),
            (first + second, [1, 1]),
            ("id;\"Prompt\";Completion\n1;Café ☕ {;\"\"\"]😀\\\"\n2;b;c", [2, 3]),
            ("[\(first), \(second)]", [1, 1]),
            ("[\(first)]\n[\(second)]", [1, 2]),
            ("\(Self.pretty(first))\n\(Self.pretty(second))", [1, 5]),
            (
                "[\n\(Self.pretty(first, indent: " ")),\n\(Self.pretty(second, indent: " "))\n]\n",
                [2, 6]
            ),
        ]
        let model = try TestModel()
        for (file, lines) in layouts {
            let dataset = try model.read(file, name: "data.txt")
            #expect(model.texts(dataset) == Self.texts)
            #expect(dataset.lines == lines)
            #expect(dataset.badLines == [])
        }
    }

    @Test(arguments: [true, false], ["\u{FEFF}", ""])
    func `UTF-16 is read`(isHighFirst: Bool, mark: String) throws {
        let bytes = "\(mark)\(Self.first)\r\n\(Self.second)\r\n".utf16.flatMap { unit in
            (isHighFirst ? [unit >> 8, unit & 255] : [unit & 255, unit >> 8]).map { UInt8($0) }
        }
        let model = try TestModel()
        #expect(model.texts(try model.read(bytes)) == Self.texts)
    }

    @Test func `invalid UTF-8 spoils only its line`() throws {
        let model = try TestModel()
        let records = Array("\(Self.second)\n{\"text\": \"caf".utf8) + [0xE9] + Array("\"}".utf8)
        let prose = Array("One\ncaf".utf8) + [0xE9] + Array("\nThree".utf8)
        for (file, text) in [(records, Self.texts[1]), (prose, "<s>«One\n\nThree</s>»")] {
            let dataset = try model.read(file)
            #expect(model.texts(dataset) == [text])
            #expect(
                dataset.badLines.map(\.description) == [
                    "Line 2: The text is not valid UTF-8. Save the file as UTF-8."
                ])
        }
    }

    @Test func `a damaged record in an array is located`() throws {
        let model = try TestModel()
        let good = Self.pretty(Self.second, indent: " ")
        let unclosed = good.replacing(#""b""#, with: #""b"#)
        let dataset = try model.read("[\n\(good),\n\(unclosed),\n\(good)\n]")
        #expect(dataset.lines == [2, 10])
        #expect(dataset.badLines.map(\.line) == [6])
        #expect(
            dataset.badLines[0].cause.contains("of lines 6 to 9 is invalid at line 7, column 17"))
        let oneLine = try model.read("[\(Self.second), {}, \(Self.second)]")
        #expect(oneLine.badLines.first?.description.hasPrefix("Line 1, example 2: ") == true)
        let cut = try model.read("[\n\(good),\n")
        #expect(cut.badLines.map(\.cause) == ["The file ends before the ] that closes its array."])
        let hiding = "[\(Self.second), {\"text\": \"a}, \(Self.second)]"
        #expect(
            model.refusal(of: hiding.utf8).contains("can't be read to its end. Line 1, example 2"))
    }

    @Test func `a first line that is no record does not turn the file into prose`() throws {
        let dataset = try TestModel().read("# exported\n[\(Self.second)]", name: "data.json")
        #expect(dataset.lines == [2])
        #expect(try TestModel().read("# exported\n\(Self.second)").badLines.map(\.line) == [1])
    }

    @Test func `other kinds of file are refused by name`() throws {
        let files: [([UInt8], String, String)] = [
            ([], "a", "a is empty."),
            (Array("\u{FEFF}\r\n".utf8), "a", "a is empty."),
            (Array("[ ]".utf8), "a.json", "a.json has no examples."),
            (Array("PAR1".utf8) + [0x15, 4], "a", "a is a Parquet file."),
            ([0x50, 0x4B, 3, 4], "a.xlsx", "a.xlsx is a ZIP archive"),
            ([0x89, 0x50, 0x4E, 0x47], "a", "a is an image."),
            ([0xFF, 0xFE, 0, 0, 0x7B, 0, 0, 0], "a", "a does not look like text."),
            (
                Array("version https://git-lfs.github.com/spec/v1".utf8), "a",
                "a is a Git LFS pointer."
            ),
            (
                Array(#"{"chosen": "a", "rejected": "b"}"#.utf8), "a",
                "a has no usable example.\nLine 1"
            ),
        ]
        let model = try TestModel()
        for (bytes, name, start) in files {
            let message = model.refusal(of: bytes, name: name)
            #expect(message.hasPrefix(start), "\(message)")
        }
    }

    @Test(.slow) func `files and records past their limits are refused`() throws {
        let model = try TestModel()
        let file = [UInt8](repeating: 0x20, count: Limits.datasetByteCount + 1)
        #expect(model.refusal(of: file) == "data is larger than 256 MiB. Use a part of it.")
        let record =
            "{\"text\": \"\(String(repeating: "a", count: Limits.tableRowByteCount))\"}"
        #expect(model.refusal(of: record.utf8).contains("larger than 16 MiB"))
    }

    @Test(arguments: ["bytes", "pieces"], [2, 3, 7, 1_000])
    func `every token of a plain text is learned once`(tokenizer: String, length: Int) throws {
        let prose = try #require(TestModel.vectors["prose"])
        let text = try #require(prose["text"]?.string)
        let ids = try #require(prose[tokenizer]?.array).compactMap(\.integer) + [1]
        let dataset = try TestModel(tokenizer: tokenizer).read(
            text.replacing("\n", with: "\r\n"), maximumLength: length)
        #expect(dataset.format == .plain)
        var position = 1
        for example in dataset.examples {
            let target = try #require(example.targets.first)
            #expect(example.targets == [target.lowerBound..<example.ids.count])
            #expect(example.ids.count == length || position + target.count == ids.count)
            #expect(
                example.ids[(target.lowerBound - 1)...]
                    == ids[(position - 1)...].prefix(target.count + 1))
            #expect(length == 2 || example.ids.lastIndex(of: 0) == 0)
            position += target.count
        }
        #expect(position == ids.count)
        if length == 2 { #expect(Set(dataset.lines) == [1, 3, 4, 6, 7, 9]) }
    }

    @Test(.slow, arguments: ["bytes", "pieces"])
    func `a long text has the tokens that it has in one piece`(tokenizer: String) throws {
        let model = try TestModel(tokenizer: tokenizer)
        let text = String(repeating: "[1] The lamp is on.\n\n", count: 3_500)
        let dataset = try model.read(text, maximumLength: 1_000_000)
        let ids = model.tokenizer.encode(text, addSpecial: true, parseSpecial: false)
        #expect(dataset.examples.map(\.ids) == [ids + [1]])
    }

    @Test func `mutated files give valid examples or a message`() throws {
        let model = try TestModel()
        let file = Array(
            (FormatTests.records.map(\.1) + [TemplateTests.toolChat]).joined(separator: "\n").utf8)
        var random = SeededRandom(seed: 5)
        for _ in 0..<150 {
            let start = random.below(file.count)
            var bytes = Array(file[start...].drop { $0 != 0x0A }.prefix(600)) + [0x0A]
            for _ in 0..<random.below(4) {
                bytes[random.below(bytes.count)] = file[random.below(file.count)]
            }
            guard let dataset = try? model.read(bytes, name: "data.json") else { continue }
            for example in dataset.examples {
                let bounds = example.targets.flatMap { [$0.lowerBound, $0.upperBound] }
                #expect(
                    bounds == bounds.sorted() && bounds[0] > 0 && bounds.last == example.ids.count)
            }
        }
    }
}
