import Downloads
import Testing

/// Tests that the download of a safetensors model includes its vocabulary.
struct VocabularyChoiceTests {
    @Test(arguments: ["tiktoken.model", "qwen.tiktoken"])
    func `a tiktoken vocabulary is downloaded, but not its Python class`(name: String) throws {
        let wanted = ["config.json", "model.safetensors", name, "tokenizer_config.json"]
        let files = (wanted + ["tokenization_kimi.py"]).map {
            RepositoryFile(path: $0, byteCount: 1, digest: nil)
        }
        let listing = RepositoryListing(name: "owner/name", commit: "main", files: files)
        #expect(try ModelChoice(.any, from: listing).files.map(\.path) == wanted)
    }
}
