import Checkpoints
import JSON
import ModelFiles
import Primitives
import Testing
import Tokenizers

/// Tests that a chat template or tokenizer setting in a model's files is used, reported or refused,
/// but never dropped silently.
struct ImportWarningTests {
    private static let long = String(repeating: "x", count: Limits.chatTemplateByteCount + 1)

    private func checkpoint(
        _ configuration: String, special: String = "<|im_start|>", steps: String = "",
        others: [(String, [UInt8])] = []
    ) throws -> Checkpoint {
        let tokenizer = """
            {"added_tokens": [{"id": 2, "content": "\(special)", "special": true}], \(steps)
             "model": {"type": "BPE", "vocab": {"a": 0, "b": 1}, "merges": []}}
            """
        let files = [("tokenizer.json", tokenizer), ("tokenizer_config.json", configuration)]
        return try SafetensorsDirectory.openVocabulary(
            (files.map { ($0, Array($1.utf8)) } + others).map {
                NamedRegion(name: $0, region: Region($1))
            }, name: "a tokenizer")
    }

    private func warnings(_ checkpoint: Checkpoint) throws -> [String] {
        try TokenizerModel(checkpoint).importWarnings(from: checkpoint)
    }

    private func refusal(_ open: @autoclosure () throws -> Checkpoint) -> String {
        do { _ = try TokenizerModel(open()) } catch { return "\(error)" }
        return "nothing"
    }

    @Test func `files whose settings all apply give no warning`() throws {
        let configuration = """
            {"chat_template": [{"name": "default", "template": "{{ pad_token }}"},
              {"name": "tool_use", "template": "T"}], "pad_token": "a", "add_bos_token": false,
             "added_tokens_decoder": {"2": {"content": "<|im_start|>"}, "3": {"content": "<x>"}}}
            """
        #expect(try warnings(checkpoint(configuration)) == [])
    }

    @Test(arguments: [("<|im_start|>", "a built-in template"), ("<s>", "plain text")])
    func `a template that is too long is reported with its replacement`(
        special: String, instead: String
    ) throws {
        let found = try warnings(
            checkpoint(#"{"chat_template": "\#(Self.long)"}"#, special: special))
        try #require(found.count == 1)
        #expect(found[0].contains("131073 bytes") && found[0].contains("chats use \(instead)"))
    }

    @Test(arguments: [
        (#""chat_template": {"default": "D", "tool_use": "LONG"}"#, "'tool_use': it has 131073"),
        (#""chat_template": {"tool_use": "T"}"#, "'tool_use': it needs a default template"),
        (#""chat_template": {"default": "D", "rag": "R"}"#, "'rag': only 'default' and"),
        (#""chat_template": "{{ pad_token }}", "pad_token": "LONG""#, "variable 'pad_token'"),
        (#""added_tokens_decoder": {"9": {"content": "<x>"}}"#, "added token '<x>'"),
        (#""added_tokens_decoder": {"1": {"content": "<|im_start|>"}}"#, "token '<|im_start|>'"),
        (#""add_bos_token": true"#, "add_bos_token = true: the model's tokenizer adds no token"),
        (#""chat_template": """#, "template is empty"),
        (#""add_eos_token": true"#, "add_eos_token = true"),
    ])
    func `a setting without effect is reported`(members: String, warning: String) throws {
        let found = try warnings(checkpoint("{" + members.replacing("LONG", with: Self.long) + "}"))
        #expect(found.count == 1 && found[0].contains(warning), "\(found)")
    }

    @Test func `too many template variables are reported`() throws {
        let names = (100...100 + Limits.templateTextCount).map { "t\($0)_token" }
        let members = names.map { #""\#($0)": "a", "# }.joined()
        let found = try warnings(checkpoint(#"{\#(members)"chat_template": "\#(names.joined())"}"#))
        #expect(found.count == 1 && found[0].contains("'t107_token' and 57 more"), "\(found)")
    }

    @Test func `a token ID outside the vocabulary is reported, unless it means none`() throws {
        let file = Array(#"{"bos_token_id": -1, "eos_token_id": [2, 7]}"#.utf8)
        #expect(
            try warnings(checkpoint("{}", others: [("generation_config.json", file)]))
                == ["skipping eos_token_id 7: the vocabulary has 3 tokens"])
    }

    @Test func `a GGUF file that names no pre-tokenizer is reported`() throws {
        var builder = GGUFBuilder()
        builder.add("general.architecture", "llama")
        builder.add("tokenizer.ggml.model", "gpt2")
        builder.add("tokenizer.ggml.tokens", ["a", "b"])
        builder.add("tokenizer.ggml.merges", [String]())
        #expect(try warnings(builder.open()).first?.contains("names no pre-tokenizer") == true)
        builder.add("tokenizer.ggml.pre", "gpt-2")
        #expect(try warnings(builder.open()) == [])
    }

    @Test func `templates in an object by name are used`() throws {
        let named = #"{"chat_template": {"default": "D", "tool_use": "T"}}"#
        let processor = ("chat_template.json", Array(named.utf8))
        for checkpoint in [try checkpoint(named), try checkpoint("{}", others: [processor])] {
            let model = try TokenizerModel(checkpoint)
            #expect(model.chatTemplate == "D" && model.toolTemplate == "T")
        }
    }

    @Test(arguments: ["7", #"["D"]"#, #"[{"name": "default"}]"#, #"{"default": null}"#])
    func `a template field of another form is refused`(value: String) {
        let message = refusal(try checkpoint(#"{"chat_template": \#(value)}"#))
        #expect(message.hasPrefix("tokenizer_config.json, key 'chat_template'"), "\(message)")
    }

    @Test(arguments: ["chat_template.jinja", SafetensorsDirectory.toolTemplateFile])
    func `a template file that is damaged or was never downloaded is refused`(name: String) {
        for (bytes, cause) in [
            (Array("a\nb".utf8) + [0xFF], "line 2: expected UTF-8"),
            (Array("version https://git-lfs.github.com/spec/v1".utf8), "git lfs pull"),
            (Array("<!DOCTYPE html>".utf8), "a web page"),
        ] {
            let message = refusal(
                try checkpoint(#"{"chat_template": "C"}"#, others: [(name, bytes)]))
            #expect(message.hasPrefix(name) && message.contains(cause), "\(message)")
        }
    }

    @Test func `an unknown post-processor is refused`() {
        let message = refusal(try checkpoint("{}", steps: #""post_processor": {"type": "New"},"#))
        #expect(message.contains("post-processor 'New' is not supported"), "\(message)")
    }
}
