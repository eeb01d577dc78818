import ModelFiles
import TestFigures
import Testing
import Tokenizers

/// Tests that long inputs stay within the pre-tokenizer's step limit.
struct LongTextTests {
    /// Runs the pre-tokenizer patterns of popular models on their worst-case inputs.
    @Test(.slow, arguments: [" ", "a", "\n", "1", "é", "ab ", "\u{4E2D}"])
    func `long texts of one kind stay within what a pattern may take`(part: String) throws {
        let text = String(repeating: part, count: 60_000)
        for name in ["llama-bpe", "qwen2", "gpt-2", "gpt-4o", "deepseek-v3", "tekken"] {
            var builder = GGUFBuilder.llama()
            builder.add("tokenizer.ggml.model", "gpt2")
            builder.add("tokenizer.ggml.pre", name)
            builder.add("tokenizer.ggml.merges", [])
            let tokenizer = try Tokenizer(TokenizerModel(builder.open()))
            #expect(throws: Never.self, "\(name)") {
                try tokenizer.encodeWhole(text, addSpecial: false, parseSpecial: false)
            }
        }
    }
}
