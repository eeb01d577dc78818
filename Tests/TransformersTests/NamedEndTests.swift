import Checkpoints
import ModelFiles
import Testing
import Tokenizers

/// Tests how the end-of-turn token is found in a model's files.
struct NamedEndTests {
    private static let tokenizer = """
        {"model": {"type": "BPE", "vocab": {"a": 0, "</s>": 1, "<|reply_end|>": 2}, "merges": []},
         "added_tokens": [{"id": 1, "content": "</s>", "special": true},
                          {"id": 2, "content": "<|reply_end|>", "special": true}]}
        """

    @Test(arguments: [
        ("tokenizer_config.json", #"{"eos_token": "<|reply_end|>"}"#),
        ("tokenizer_config.json", #"{"eos_token": {"content": "<|reply_end|>"}}"#),
        ("tokenizer_config.json", #"{"extra_special_tokens": {"eot_token": "<|reply_end|>"}}"#),
        ("special_tokens_map.json", #"{"eos_token": "<|reply_end|>"}"#),
        ("generation_config.json", #"{"eos_token_id": [1, 2]}"#),
        ("config.json", #"{"model_type": "llama", "eos_token_id": 2}"#),
    ])
    func `each file beside a tokenizer can name an end`(name: String, text: String) throws {
        let files = [("tokenizer.json", Self.tokenizer), (name, text)].map {
            NamedRegion(name: $0.0, region: Region(Array($0.1.utf8)))
        }
        let model = try TokenizerModel(SafetensorsDirectory.openVocabulary(files, name: "made"))
        #expect(model.eosIDs.sorted() == [1, 2])
    }

    @Test(arguments: ["eos_token_id", "eot_token_id", "eom_token_id", "eos_token_ids"])
    func `each key of a GGUF file can name an end`(key: String) throws {
        for isList in [false, true] {
            var builder = GGUFBuilder()
            builder.add("general.architecture", "llama")
            builder.add("tokenizer.ggml.model", "gpt2")
            builder.add("tokenizer.ggml.tokens", ["a", "b", "<|reply_end|>"])
            builder.add("tokenizer.ggml.merges", [String]())
            let id = GGUFBuilder.integer(UInt32(2))
            let list = GGUFBuilder.integer(UInt32(4)) + GGUFBuilder.integer(UInt64(1)) + id
            builder.add("tokenizer.ggml." + key, type: isList ? 9 : 4, isList ? list : id)
            #expect(try TokenizerModel(builder.open()).eosIDs == [2])
        }
    }

    @Test(arguments: ["<|eot|>", "[e~[", "<|ifm|im_end|>", "<|im_end|>"])
    func `names that families use are known`(text: String) throws {
        var builder = GGUFBuilder()
        builder.add("general.architecture", "llama")
        builder.add("tokenizer.ggml.model", "gpt2")
        builder.add("tokenizer.ggml.tokens", ["a", text])
        builder.add("tokenizer.ggml.merges", [String]())
        #expect(try TokenizerModel(builder.open()).eosIDs == [1])
    }
}

/// Tests the pre-tokenizers that GGUF files select by name.
struct NamedPatternTests {
    private func ids(_ pre: String, _ text: String) throws -> [Int] {
        var builder = GGUFBuilder()
        builder.add("general.architecture", "llama")
        builder.add("tokenizer.ggml.model", "gpt2")
        builder.add("tokenizer.ggml.pre", pre)
        // U+0301 is the bytes CC 81, which byte-level vocabularies spell as these two characters.
        builder.add("tokenizer.ggml.tokens", ["a", "e", "Ì", "ģ", "Ìģ", "eÌģ", "eÌģa"])
        builder.add("tokenizer.ggml.merges", ["Ì ģ", "e Ìģ", "eÌģ a"])
        return try Tokenizer(TokenizerModel(builder.open())).encode(
            text, addSpecial: false, parseSpecial: false)
    }

    @Test(arguments: ["tekken", "pixtral", "gpt-4o", "llama4", "minimax-m2"])
    func `a mark belongs to the letter before it`(pre: String) throws {
        #expect(try ids(pre, "e\u{301}a") == [6])
        #expect(try ids("llama-bpe", "e\u{301}a") == [1, 4, 0])
    }
}

/// Tests the sentence-transformers settings that preprocess the input text.
struct SentenceRuleTests {
    private func ids(_ text: String, _ files: [(name: String, text: String)]) throws -> [Int] {
        let tokenizer = """
            {"model": {"type": "WordPiece", "unk_token": "?", "max_input_chars_per_word": 100,
              "continuing_subword_prefix": "##", "vocab": {"?": 0, "a": 1, "A": 2, "q": 3}},
             "pre_tokenizer": {"type": "BertPreTokenizer"}}
            """
        var builder = DirectoryBuilder()
        builder.configuration = "{\"model_type\": \"bert\"}"
        builder.tensors = []
        builder.others = [("tokenizer.json", tokenizer)] + files
        return try Tokenizer(TokenizerModel(builder.open())).encode(
            text, addSpecial: true, parseSpecial: false)
    }

    @Test func `lower case and the usual prompt are applied`() throws {
        let prompts = "config_sentence_transformers.json"
        let text = #"{"prompts": {"query": "Q ", "none": ""}, "default_prompt_name": "#
        let lower = (name: "sentence_bert_config.json", text: #"{"do_lower_case": true}"#)
        #expect(try ids("a A", []) == [1, 2])
        #expect(try ids("a A", [lower]) == [1, 1])
        #expect(try ids("a A", [(prompts, text + "null}")]) == [1, 2])
        #expect(try ids("a A", [(prompts, text + "\"none\"}")]) == [1, 2])
        #expect(try ids("a A", [lower, (prompts, text + "\"query\"}")]) == [3, 1, 1])
        #expect(throws: CheckpointError.self) { try ids("a", [(prompts, text + "\"other\"}")]) }
    }
}
