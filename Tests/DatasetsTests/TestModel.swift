import Chats
import Checkpoints
import Datasets
import Foundation
import JSON
import TestFigures
import TestVectors
import Tables
import Testing
import Tokenizers
import Training

/// One of the small tokenizers of Tests/Vectors/training-data.py, with a chat template.
struct TestModel {
    static let vectors = json("training-data.json")
    private static let shortTemplates = json("chat-templates.json")["templates"]
    /// The published chat templates that come with llama.cpp.
    private static let published = VectorFiles.url("").deletingLastPathComponent()
        .deletingLastPathComponent()
        .appending(path: ".build/reference-tools/llama.cpp/models/templates")
    static let hasPublishedTemplates = FileManager.default.fileExists(atPath: published.path)

    let tokenizer: Tokenizer
    let model: DatasetModel

    /// - Parameter template: A template's name in the vectors, or a published template's file.
    init(named template: String = "chatml", tokenizer: String = "bytes") throws {
        let source =
            try Self.shortTemplates?[template]?.string
            ?? String(contentsOf: Self.published.appending(path: template), encoding: .utf8)
        try self.init(source: source, tokenizer: tokenizer)
    }

    init(source: String?, tokenizer name: String = "bytes", contextLength: Int = 100_000) throws {
        let definition = JSONText.of(try #require(Self.vectors["tokenizers"]?[name]))
        let file = NamedRegion(name: "tokenizer.json", region: Region(Array(definition.utf8)))
        var vocabulary = try TokenizerModel(SafetensorsDirectory.openVocabulary([file], name: name))
        vocabulary.bosID = 0
        vocabulary.eosIDs = ["</s>", "<|im_end|>", "<|eot_id|>"].compactMap(vocabulary.specialID)
        vocabulary.templateTexts = nil
        vocabulary.chatTemplate = source
        tokenizer = try Tokenizer(vocabulary)
        let traits = ModelTraits(
            name: name, digest: "", contextLength: contextLength, isEncoder: false, byteCount: 0,
            chatTemplate: source)
        model = DatasetModel(tokenizer: tokenizer, contextLength: contextLength) {
            traits.templateInput(messages: $0, tools: $1)
        }
    }

    private static func json(_ name: String) -> JSONValue {
        (try? JSONValue(parsing: Array(Data(contentsOf: VectorFiles.url(name))))) ?? .null
    }

    func read(
        _ text: String, name: String = "data", maximumLength: Int = 4_000,
        format: DatasetFormat? = nil
    ) throws -> Dataset {
        try read(Array(text.utf8), name: name, maximumLength: maximumLength, format: format)
    }

    func read(
        _ bytes: [UInt8], name: String = "data", maximumLength: Int = 4_000,
        format: DatasetFormat? = nil
    ) throws -> Dataset {
        let options = Dataset.Options(maximumLength: maximumLength, format: format)
        var table = try JoinedTable(files: [name]) { name throws(TableError) in
            try TableReader(name, hints: options.hints, bytes: bytes)
        }
        return try Dataset(&table, model: model, options: options)
    }

    /// The message with which a file is rejected.
    func refusal(of bytes: some Sequence<UInt8>, name: String = "data") -> String {
        do {
            _ = try read(Array(bytes), name: name)
            return "accepted"
        } catch { return "\(error)" }
    }

    /// The text of each example, with its targets between « and ».
    func texts(_ dataset: Dataset) -> [String] { dataset.examples.map(model.text) }

    func texts(of text: String) throws -> [String] { texts(try read(text)) }
}

extension Trait where Self == ConditionTrait {
    static var publishedTemplates: Self {
        .slow(
            requiring: TestModel.hasPublishedTemplates,
            "needs chat templates: make reference-models")
    }
}

/// A record in OpenAI's format, whose messages alternate between the user and the assistant.
func chat(_ texts: [String]) -> String {
    let messages = texts.enumerated().map { index, text in
        JSONText.of(ChatMessage(role: index % 2 == 0 ? "user" : "assistant", content: text).json)
    }
    return #"{"messages":[\#(messages.joined(separator: ","))]}"#
}

func chat(_ texts: String...) -> String { chat(texts) }

/// One exchange as `TestModel.texts` shows it with the ChatML template.
func chatML(_ request: String, _ response: String, system: String? = nil) -> String {
    (system.map { "<|im_start|>system\n\($0)<|im_end|>\n" } ?? "")
        + "<|im_start|>user\n\(request)<|im_end|>\n<|im_start|>assistant\n«\(response)<|im_end|>»"
}
