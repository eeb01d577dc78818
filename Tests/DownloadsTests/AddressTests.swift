import Downloads
import Testing

/// Tests the forms in which users copy model names.
struct AddressTests {
    private func repository(_ text: String, endpoint: String? = nil) throws -> RepositoryAddress {
        let address = try ModelAddress(text, endpoint: endpoint)
        guard case .repository(let address) = address else {
            throw TestFailure(text: "\(text) is \(address)")
        }
        return address
    }

    @Test(arguments: [
        ("owner/name", RepositoryAddress.Choice.any, "main"),
        (" owner/name\n", .any, "main"),
        ("owner/name:latest", .any, "main"),
        ("owner/name:Q4_K_M", .quantisation("Q4_K_M"), "main"),
        ("owner/name:small/model.gguf", .file("small/model.gguf"), "main"),
        ("owner/name/small/model.gguf", .file("small/model.gguf"), "main"),
        ("owner/name@v1.0", .any, "v1.0"),
        ("hf://owner/name@v1.0:Q8_0", .quantisation("Q8_0"), "v1.0"),
        ("hf://models/owner/name", .any, "main"),
        ("owner/name@refs/pr/3", .any, "refs/pr/3"),
        ("owner/name@refs%2Fpr%2F3:Q8_0", .quantisation("Q8_0"), "refs/pr/3"),
        ("hf://owner/name@refs/pr/3/small/model.gguf", .file("small/model.gguf"), "refs/pr/3"),
    ])
    func `names without a host`(
        text: String, choice: RepositoryAddress.Choice, revision: String
    ) throws {
        let address = try repository(text)
        #expect(address.name == "owner/name" && address.endpoint == nil)
        #expect(address.choice == choice && address.revision == revision)
    }

    @Test(arguments: [
        ("https://hub.example/owner/name", RepositoryAddress.Choice.any, "main"),
        ("https://hub.example/owner/name/", .any, "main"),
        ("hub.example/owner/name:Q4_K_M", .quantisation("Q4_K_M"), "main"),
        ("https://hub.example/owner/name/tree/main", .any, "main"),
        ("https://hub.example/owner/name/tree/v2/Q8_0", .quantisation("Q8_0"), "v2"),
        ("https://hub.example/owner/name/discussions", .any, "main"),
        ("https://hub.example/owner/name/blob/main/a%20b.gguf", .file("a b.gguf"), "main"),
        (
            "https://hub.example/owner/name/resolve/main/m.gguf?download=true", .file("m.gguf"),
            "main"
        ),
    ])
    func `addresses of pages and of their files`(
        text: String, choice: RepositoryAddress.Choice, revision: String
    ) throws {
        let address = try repository(text)
        #expect(address.name == "owner/name" && address.endpoint == "https://hub.example")
        #expect(address.choice == choice && address.revision == revision)
    }

    @Test func `the short address of the public hub's pages leads to the hub`() throws {
        let address = try repository("hf.co/owner/name:Q4_0")
        #expect(address.endpoint == "https://huggingface.co" && address.name == "owner/name")
    }

    @Test func `a hub may lie below a path`() throws {
        let hub = "https://mirror.example/models"
        let address = try repository(hub + "/owner/name:Q4_0", endpoint: hub)
        #expect(address.endpoint == hub && address.name == "owner/name")
    }

    @Test func `a file that belongs to no repository is fetched as it is`() throws {
        for url in ["https://files.example/m.gguf", "http://files.example/a/b/m.gguf?key=1"] {
            #expect(try ModelAddress(url, endpoint: nil) == .file(url: url))
        }
    }

    @Test(arguments: [
        "", "name", "../name", "owner/..", "owner/na me/../x", "https://hub.example", "/", "a/b@..",
        "owner/na\u{7}me", "öwner/name",
    ])
    func `what names no model is refused`(text: String) {
        #expect(throws: DownloadError.self) { try ModelAddress(text, endpoint: nil) }
    }
}

struct TestFailure: Error { var text: String }
