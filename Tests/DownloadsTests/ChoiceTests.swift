import Downloads
import Testing

/// Tests the selection of a model's files from a repository.
struct ChoiceTests {
    private func listing(_ paths: String...) -> RepositoryListing {
        RepositoryListing(
            name: "owner/name", commit: "main",
            files: paths.map { RepositoryFile(path: $0, byteCount: 3 << 30, digest: nil) })
    }

    private func names(
        _ choice: RepositoryAddress.Choice, _ listing: RepositoryListing
    ) throws -> [String] {
        try ModelChoice(choice, from: listing).files.map(\.path)
    }

    @Test func `one model is taken, with all its parts and without what is no model`() throws {
        let files = listing(
            "README.md", "mmproj-F16.gguf", "m-Q8_0-00002-of-00002.gguf",
            "m-Q8_0-00001-of-00002.gguf")
        let parts = ["m-Q8_0-00001-of-00002.gguf", "m-Q8_0-00002-of-00002.gguf"]
        #expect(try names(.any, files) == parts)
        #expect(try names(.quantisation("q8_0"), files) == parts)
        #expect(try names(.file("m-Q8_0-00002-of-00002.gguf"), files) == parts)
    }

    @Test func `a model that is published whole and in parts is taken once`() throws {
        let parts = ["m-Q8_0-00001-of-00002.gguf", "m-Q8_0-00002-of-00002.gguf"]
        let both = listing("m-Q8_0.gguf", parts[0], parts[1], "m-Q8_0-00001-of-00003.gguf")
        #expect(try names(.any, both) == parts)
        #expect(try names(.file("m-Q8_0.gguf"), both) == ["m-Q8_0.gguf"])
        #expect(try names(.any, listing("m-Q8_0.gguf", parts[0])) == ["m-Q8_0.gguf"])
    }

    @Test func `a draft head is not taken for the model`() throws {
        let files = listing("m-UD-Q4_K_XL.gguf", "MTP/mtp-m-Q4_0.gguf", "eagle3-m-Q8_0.gguf")
        #expect(try names(.any, files) == ["m-UD-Q4_K_XL.gguf"])
        #expect(try names(.file("MTP/mtp-m-Q4_0.gguf"), files) == ["MTP/mtp-m-Q4_0.gguf"])
    }

    @Test func `an underscore may come before a quantization, but not split one`() throws {
        let files = listing("m_Q4_K_M.gguf", "m_IQ4_XS.gguf", "m_F16.gguf", "m_BF16.gguf")
        #expect(try names(.any, files) == ["m_Q4_K_M.gguf"])
        #expect(try names(.quantisation("f16"), files) == ["m_F16.gguf"])
        #expect(throws: DownloadError.self) { try names(.quantisation("K_M"), files) }
    }

    @Test func `the token stays at home if the environment says so`() throws {
        let variables = ["HF_TOKEN": "secret", "HF_HUB_DISABLE_IMPLICIT_TOKEN": "1"]
        #expect(
            try HubSettings(environment: { variables[$0] }, readFile: { _ in nil }).token == nil)
    }

    @Test func `of many quantisations the usual one is taken`() throws {
        let files = listing(
            "m-Q4_K_S.gguf", "m-Q4_K_M.gguf", "m-Q4_0.gguf", "m-UD-Q4_K_XL.gguf", "Q2_K/m-Q2_K.gguf"
        )
        let choice = try ModelChoice(.any, from: files)
        #expect(choice.files.map(\.path) == ["m-Q4_K_M.gguf"])
        #expect(choice.note?.contains("name:Q2_K") == true)
        #expect(try names(.quantisation("Q4_K_XL"), files) == ["m-UD-Q4_K_XL.gguf"])
        #expect(try names(.quantisation("Q2_K"), files) == ["Q2_K/m-Q2_K.gguf"])
        #expect(try names(.file("m-Q2_K.gguf"), files) == ["Q2_K/m-Q2_K.gguf"])
    }

    @Test func `where nobody can tell which one, each is shown with what to type`() throws {
        let files = listing("small-Q8_0.gguf", "large-Q8_0.gguf", "large-Q6_K.gguf")
        for choice in [RepositoryAddress.Choice.any, .quantisation("Q8_0"), .quantisation("Q1")] {
            let error = #expect(throws: DownloadError.self) { try names(choice, files) }
            let text = error?.description ?? ""
            #expect(text.contains("3.0 GiB  bored pull owner/name/small-Q8_0.gguf"), "\(text)")
        }
        let error = #expect(throws: DownloadError.self) { try names(.any, files) }
        #expect(error?.description.contains("bored pull owner/name:Q6_K") == true)
    }

    @Test func `safetensors come with their tokenizer, and only once`() throws {
        let files = listing(
            "config.json", "model-00001-of-00002.safetensors", "model-00002-of-00002.safetensors",
            "model.safetensors.index.json", "consolidated.safetensors", "tokenizer.json",
            "1_Pooling/config.json", "onnx/model.onnx", "pytorch_model.bin", "README.md")
        let choice = try ModelChoice(.any, from: files)
        #expect(choice.isFolder)
        #expect(
            Set(choice.files.map(\.path)) == [
                "config.json", "model-00001-of-00002.safetensors",
                "model-00002-of-00002.safetensors", "model.safetensors.index.json",
                "tokenizer.json", "1_Pooling/config.json",
            ])
    }

    @Test func `a repository without weights says so`() {
        let error = #expect(throws: DownloadError.self) {
            try names(.any, listing("pytorch_model.bin", "config.json"))
        }
        #expect(error?.description.contains("PyTorch") == true)
    }
}
