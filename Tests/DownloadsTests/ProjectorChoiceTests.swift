import Downloads
import Testing

/// Tests the selection of a GGUF model's mmproj file from a repository.
struct ProjectorChoiceTests {
    /// The mmproj file that a download of the first of a repository's files takes.
    private func projector(_ paths: String..., choice: ProjectorChoice = .best) throws -> String? {
        let listing = RepositoryListing(
            name: "owner/name", commit: "main",
            files: paths.map { RepositoryFile(path: $0, byteCount: 1, digest: nil) })
        return try ModelChoice(.file(paths[0]), from: listing).with(choice, from: listing)
            .projector?.path
    }

    @Test func `F16 is preferred, then BF16, F32 and Q8_0`() throws {
        let (half, brain) = ("mmproj-F16.gguf", "mmproj-BF16.gguf")
        #expect(try projector("Q4_0/m-Q4_0.gguf", brain, half, "mmproj-F32.gguf") == half)
        #expect(try projector("m.gguf", "mmproj-F32.gguf", brain) == brain)
        #expect(try projector("m.gguf", "mmproj-Q8_0.gguf", "mmproj-f32.gguf") == "mmproj-f32.gguf")
        #expect(try projector("m.gguf", half, brain, choice: .named(brain)) == brain)
        #expect(try projector("m.gguf", half, choice: .none) == nil)
        #expect(throws: DownloadError.self) { try projector("m.gguf", choice: .named(half)) }
    }

    @Test func `the file of another model in the repository is not taken`() throws {
        let (small, large) = ("mmproj-VL-2B-Q8_0.gguf", "mmproj-VL-8B-F16.gguf")
        #expect(try projector("VL-2B-Q4_0.gguf", "VL-8B-Q4_0.gguf", small, large) == small)
        #expect(try projector("VL-2B-Q4_0.gguf", "VL-8B-Q4_0.gguf", large) == nil)
        #expect(try projector("renamed-Q4_0.gguf", large) == large)
    }
}
