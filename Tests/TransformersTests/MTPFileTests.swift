import Checkpoints
import TestModels
import Testing
import Transformers

@Suite struct `an MTP layer in a file of its own` {
    private static let folder = "random/rand-qwen35moe/"

    @Test(arguments: [
        ("Qwen3.8-27B-Q4_0.gguf", "mtp-Qwen3.8-27B-Q4_0.gguf"),
        ("Qwen3.8-27B-UD-Q4_K_XL-00001-of-00002.gguf", "mtp-Qwen3.8-27B-Q8_0.gguf"),
        ("Qwen3.8-9B-Q4_0.gguf", nil), ("mtp-Qwen3.8-27B-Q4_0.gguf", nil),
    ])
    func `is found by the model's name`(model: String, expected: String?) {
        let names = ["BF16", "Q4_0", "Q8_0"].map { "mtp-Qwen3.8-27B-\($0).gguf" }
        #expect(MTPFile.name(for: model, among: [model] + names) == expected)
    }

    @Test(.reference) func `gives the pieces of the file that has both`() throws {
        let file = try ReferenceModels.gguf(Self.folder + "apart/mtp-model-F16.gguf").files[0]
        let model = try ReferenceModels.gguf(Self.folder + "apart/model-F16.gguf")
        let whole = try ReferenceModels.gguf(Self.folder + "rand-qwen35moe-F16.gguf")
        let joined = try PieceBuilder(try #require(model.addingMTPLayer(from: file)))
        let expected = try PieceBuilder(whole)
        #expect(try PieceBuilder(model).pieceCount == expected.pieceCount - 1)
        try #require(joined.pieceCount == expected.pieceCount)
        for index in 0..<expected.pieceCount {
            #expect(try joined.build(index) == expected.build(index))
        }
        #expect(whole.addingMTPLayer(from: file) == nil)
        let other = try ReferenceModels.gguf("random/rand-qwen35/rand-qwen35-F16.gguf")
        #expect(other.addingMTPLayer(from: file) == nil)
    }
}
