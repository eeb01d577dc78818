import Checkpoints
import JSON
import Primitives
import Testing
import Tokenizers

/// Tests vocabularies in tiktoken's format against the output of tiktoken
/// (Tests/Vectors/tiktoken-ids.py).
struct TiktokenTests {
    private static let cases = TokenizerVectors.cases("tiktoken")
    private static let ranks = cases.first?["ranks"]?.string ?? ""
    private static let kimi = cases.first?["configuration"]?.string ?? ""
    private static let count = ranks.split(separator: "\n").count

    private static func checkpoint(
        _ ranks: String = ranks, named name: String = "tiktoken.model",
        configuration: String? = kimi, others: [(String, String)] = []
    ) throws -> Checkpoint {
        let files = [(name, ranks)] + (configuration.map { [("tokenizer_config.json", $0)] } ?? [])
        return try SafetensorsDirectory.openVocabulary(
            (files + others).map { NamedRegion(name: $0, region: Region(Array($1.utf8))) },
            name: "a folder")
    }

    private func refusal(_ checkpoint: Checkpoint) -> String {
        do { _ = try TokenizerModel(checkpoint) } catch { return "\(error)" }
        return "nothing"
    }

    @Test(arguments: 0..<4) func `each family gives the IDs of tiktoken`(index: Int) throws {
        try #require(Self.cases.count == 4)
        let example = Self.cases[index]
        let name = try #require(example["file"]?.string)
        #expect(SafetensorsDirectory.isWanted(name) && SafetensorsDirectory.isVocabulary(name))
        let checkpoint = try Self.checkpoint(
            named: name, configuration: example["configuration"]?.string)
        #expect(try !TokenizerModel.isAbsent(in: checkpoint))
        let model = try TokenizerModel(checkpoint)
        try TokenizerVectors.check(model, of: example, rowCount: 36)
        #expect(try model.importWarnings(from: checkpoint).isEmpty)
    }

    @Test func `the order of lines, line endings and blank lines make no difference`() throws {
        let changed = Self.ranks.split(separator: "\n").reversed().joined(separator: "\r\n\r\n")
        #expect(try TokenizerModel(Self.checkpoint(changed)) == TokenizerModel(Self.checkpoint()))
    }

    @Test func `Kimi ends at its end tokens and keeps the delimiters of reasoning and calls`()
        throws
    {
        let ends = ("generation_config.json", #"{"eos_token_id": \#(Self.count + 2)}"#)
        let model = try TokenizerModel(Self.checkpoint(others: [ends]))
        #expect(model.eosIDs == [Self.count + 2, Self.count + 1])
        let tokenizer = try Tokenizer(model)
        let text = "<think>你好</think><|tool_call_begin|>"
        let ids = tokenizer.encode(text + "[PAD]", addSpecial: true, parseSpecial: true)
        #expect(tokenizer.decode(ids, skipSpecial: true) == text)
    }

    @Test func `Kimi without a template chats in its own format and not in Llama's`() throws {
        let template = try #require(ChatTemplate(TokenizerModel(Self.checkpoint())))
        let chat = [("system", "S"), ("user", "U")].map { ChatMessage(role: $0, content: $1) }
        #expect(
            try template.render(chat) == "<|im_system|>system<|im_middle|>S<|im_end|>"
                + "<|im_user|>user<|im_middle|>U<|im_end|><|im_assistant|>assistant<|im_middle|>")
    }

    @Test(arguments: [
        ("Bw= 7", "a token in base64"), ("Bw==", "a space and a rank"),
        ("Bw== seven", #"found "Bw== seven""#), ("Bw== 7 7", "a space and a rank"),
        ("Bw== -1", "a rank from 0"), ("Bw== 99999", "found 99999"),
        ("Bw== 99999999999999999999", "a rank"), ("Bw== 6", "6 for the second time"),
        ("Bg== 7", "an earlier line"), (String(repeating: "AAAA", count: 1_366) + " 7", "4096"),
    ])
    func `a bad line is named with its file and a remedy`(line: String, cause: String) throws {
        let ranks = Self.ranks.replacing("\nBw== 7\n", with: "\n\(line)\n")
        let message = refusal(try Self.checkpoint(ranks))
        #expect(message.hasPrefix("tiktoken.model, line 8: "), "\(message)")
        #expect(message.contains(cause) && message.hasSuffix("copy it again."), "\(message)")
    }

    @Test func `a file that is incomplete or is no vocabulary is refused`() throws {
        let lines = Self.ranks.split(separator: "\n")
        let long = (0...256).map {
            String(repeating: "AAAA", count: 86 + $0) + " \(Self.count + $0)\n"
        }
        for (ranks, cause) in [
            (lines.prefix(200).joined(separator: "\n"), "none for byte 200"),
            (lines.prefix(300).joined(separator: "\n"), "'[BOS]', whose ID is \(Self.count)"),
            (lines.dropLast(3).joined(separator: "\n"), "just before the added token"),
            (Self.ranks + "AAAAAAAA \(Self.count)", "'[BOS]', whose ID is \(Self.count)"),
            (Self.ranks + long.joined(), "at most 256 tokens of more than 256 bytes"),
            ("", "an empty file"), ("version https://git-lfs.github.com/spec/v1", "git lfs pull"),
        ] {
            let message = refusal(try Self.checkpoint(ranks))
            #expect(message.hasPrefix("tiktoken.model") && message.contains(cause), "\(message)")
        }
        let alone = refusal(try Self.checkpoint(configuration: nil))
        #expect(alone.contains("'tokenizer_config.json' is missing"), "\(alone)")
    }

    @Test(arguments: ["tiktoken.model", "tokenizer.model", "other.tiktoken"])
    func `the pattern of an unknown family is not guessed`(name: String) throws {
        let configuration = #"{"tokenizer_class": "OtherTokenizer"}"#
        let message = refusal(try Self.checkpoint(named: name, configuration: configuration))
        #expect(message.hasPrefix(name) && message.contains("'OtherTokenizer'"), "\(message)")
        #expect(message.contains("add their tokenizer.json"), "\(message)")
    }

    @Test func `a tokenizer json beside a tiktoken file takes precedence`() throws {
        let json = #"{"model": {"type": "BPE", "vocab": {"a": 0}, "merges": []}}"#
        let checkpoint = try Self.checkpoint(configuration: nil, others: [("tokenizer.json", json)])
        #expect(try TokenizerModel(checkpoint).tokens.count == 1)
    }

    @Test func `changed files are refused or mean another tokenizer, and never crash`() throws {
        let refusedCount = try TokenizerVectors.refusedCount(of: 40, seed: 1) { random in
            var bytes = Array(Self.ranks.utf8)
            TokenizerVectors.change(&bytes, &random)
            return String(decoding: bytes, as: UTF8.self)
        } read: {
            try TokenizerModel(Self.checkpoint($0))
        }
        #expect(refusedCount > 10)
    }
}
