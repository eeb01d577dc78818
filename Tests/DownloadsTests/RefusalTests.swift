import Downloads
import Primitives
import Synchronization
import TestServer
import Testing

/// Tests that each failure has its own message, with advice.
@Suite(.serialized) struct RefusalTests {
    private func sentence(
        _ reply: TestServer.Reply, token: String? = nil, _ name: String = "owner/name"
    ) throws -> String {
        let server = try TestServer { _ in reply }
        let desk = try Desk(server)
        desk.environment["HF_TOKEN"] = token
        return desk.get(name).error?.description ?? "nothing"
    }

    @Test func `what a hub refuses, and why`() throws {
        let gated = TestServer.Reply(401, ["X-Error-Code: GatedRepo"])
        #expect(try sentence(gated).contains("Accept its terms"))
        #expect(try sentence(gated, token: "abc").contains("token in HF_TOKEN has no access"))
        let missing = TestServer.Reply(401, ["X-Error-Code: RepoNotFound"])
        #expect(try sentence(missing).contains("owner/name doesn't exist on"))
        #expect(try sentence(TestServer.Reply(404)).contains("or is private. Check the name"))
        let unknown = TestServer.Reply(401, ["X-Error-Message: Invalid credentials"])
        #expect(try sentence(unknown, token: "abc").contains("rejected the token in HF_TOKEN"))
        let busy = TestServer.Reply(429, ["Retry-After: 400"])
        #expect(try sentence(busy).contains("from this machine for 400 s"))
        #expect(try sentence(TestServer.Reply("<html>")).contains("not a file listing"))
    }

    @Test func `redirects without an end have one`() throws {
        let loop = TestServer.Reply(302, ["Location: /again"])
        #expect(try sentence(loop).contains("too many redirects"))
    }

    @Test func `a renamed repository is followed, and told`() throws {
        let listing = #"{"id":"owner/new","sha":"main","siblings":[]}"#
        let server = try TestServer { request in
            request.path.contains("/new")
                ? TestServer.Reply(listing)
                : TestServer.Reply(307, ["Location: /api/models/owner/new?blobs=true"])
        }
        let result = try Desk(server).get("owner/old")
        #expect(result.notes == ["owner/old has been renamed to owner/new."])
    }

    /// This only inspects the value. No test contacts Hugging Face.
    @Test func `without variables the hub is the one that HF_ENDPOINT stands for elsewhere`() throws
    {
        let settings = try HubSettings(environment: { _ in nil }, readFile: { _ in nil })
        #expect(settings.endpoint == "https://huggingface.co")
        let own = try HubSettings(
            environment: { $0 == "HF_ENDPOINT" ? "https://mirror.example/" : nil },
            readFile: { _ in nil })
        #expect(own.endpoint == "https://mirror.example")
    }

    @Test func `a hub that wants a pause gets it, and the person hears of it`() throws {
        let count = Atomic<Int>(0)
        let server = try TestServer { _ in
            count.add(1, ordering: .relaxed).newValue == 1
                ? TestServer.Reply(429, [#"RateLimit: "api";r=0;t=2"#])
                : TestServer.Reply(#"{"id":"owner/name","siblings":[]}"#)
        }
        let start = Desk.now()
        let result = try Desk(server).get("owner/name")
        #expect(result.error?.description.contains("neither GGUF files") == true)
        #expect(result.notes.count == 1 && result.notes[0].contains("Retrying in 2 s."))
        #expect(Desk.now().since(start) >= .seconds(2) && server.requests.count == 2)
    }

    @Test func `a token belongs to the hub of HF_ENDPOINT alone`() throws {
        let other = try TestServer { _ in TestServer.Reply(401, ["X-Error-Code: GatedRepo"]) }
        let desk = try Desk(try TestServer { _ in TestServer.Reply(404) })
        desk.environment["HF_TOKEN"] = "secret"
        let result = desk.get(other.address + "/owner/name")
        #expect(result.error?.description.contains("sent only to HF_ENDPOINT") == true)
        #expect(other.requests.allSatisfy { $0.headers["authorization"] == nil })
    }

    @Test func `a token file is read where people's tools write it`() throws {
        let server = try TestServer { _ in TestServer.Reply(404) }
        let desk = try Desk(server)
        desk.write(Array("from-file\n".utf8), to: "home/.cache/huggingface/token")
        _ = desk.get("owner/name")
        #expect(server.requests.first?.headers["authorization"] == "Bearer from-file")
        desk.environment["HF_TOKEN"] = "two words"
        #expect(desk.get("owner/name").error?.description.contains("Copy it again") == true)
    }

    @Test func `a hub that lists a model may still refuse its files`() throws {
        let hash = String(repeating: "a", count: 40)
        let file = #"{"rfilename":"m.gguf","size":9,"blobId":"\#(hash)"}"#
        let listing = #"{"id":"owner/name","siblings":[\#(file)]}"#
        let server = try TestServer { request in
            request.path.contains("/resolve/")
                ? TestServer.Reply(403, ["X-Error-Code: GatedRepo"]) : TestServer.Reply(listing)
        }
        let desk = try Desk(server)
        let text = desk.get("owner/name").error?.description ?? ""
        #expect(text.contains("is gated. Accept its terms at \(server.address)/owner/name,"))
        #expect(Desk.run("/usr/bin/test", ["-e", desk.path + "/downloads"]) != 0)
    }

    @Test func `a model that the disk has no room for is refused before it is fetched`() throws {
        let size = "9223372036854775807"
        let files = (0..<3).map { #"{"rfilename":"\#($0).safetensors","size":\#(size)}"# }
        let listing = #"{"id":"../..","siblings":[\#(files.joined(separator: ","))]}"#
        let server = try TestServer { _ in TestServer.Reply(listing) }
        let text = try Desk(server).get("owner/name").error?.description ?? ""
        #expect(text.contains("Free up space") && server.requests.count == 1, "\(text)")
    }

    @Test func `names that lead out of their folder are left out`() throws {
        let listing =
            #"{"id":"owner/name","siblings":[{"rfilename":"../../m.gguf","size":1}]}"#
        let text = try sentence(TestServer.Reply(listing))
        #expect(text.contains("neither GGUF files nor safetensors"), "\(text)")
    }
}
