import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests the models that `bored serve` lists, and its errors for unknown or unsuitable models.
@Suite(.serialized, .built("bored")) struct ServedModelsTests {
    /// A gateway whose store has an encoder and a model with a tag.
    private final class Site {
        let mesh: ProcessMesh
        private let server: TestProcess
        private let address: PeerAddress

        /// - Parameter isAlone: If false, the gateway uses a mesh that has no nodes.
        init(isAlone: Bool) throws {
            mesh = try ProcessMesh(named: "models")
            let data = ["--data", mesh.clientData]
            for (file, name) in [
                (TinyModelFile(layerCount: 1, isEncoder: true), "vectors"),
                (TinyModelFile(layerCount: 1), "notes:latest"),
            ] {
                let path = try file.write(in: mesh)
                let run = try mesh.run(["model", "import", path, "--name", name] + data)
                try #require(run.code == 0, "\(run.output)")
            }
            let nobody = try PeerAddress.deserted().description
            let way = isAlone ? ["--alone"] : ["--peer", nobody, "--swarm", mesh.swarm]
            (server, address) = try mesh.serve(way + data)
        }

        deinit { server.stop() }

        func get(_ path: String) throws -> JSONValue {
            try HTTPExchange("GET", path, at: address).json()
        }

        func post(_ path: String, _ body: String) throws -> HTTPExchange {
            try HTTPExchange("POST", path, at: address, body: body)
        }
    }

    private static let messages = #""messages":[{"role":"user","content":"Hi"}],"max_tokens":3"#

    @Test func `a wrong name is answered with the names that are there`() throws {
        let site = try Site(isAlone: true)
        let answer = try site.post(
            "/v1/chat/completions", "{\"model\":\"gpt-4o\",\(Self.messages)}")
        #expect(answer.status == 404)
        let message = try answer.json()["error"]?["message"]?.string
        #expect(
            message == "The model 'gpt-4o' does not exist. "
                + "Available models: boredling, notes:latest."
        )
    }

    @Test func `a name without a tag and the same with the usual one are one model`() throws {
        let site = try Site(isAlone: true)
        for name in ["notes", "notes:latest"] {
            let model = "{\"model\":\"\(name)\","
            #expect(
                try site.post("/v1/chat/completions", model + Self.messages + "}").status == 200)
            let chat = model + "\"stream\":false," + Self.messages + "}"
            #expect(try site.post("/api/chat", chat).status == 200)
            #expect(try site.post("/api/show", "{\"model\":\"\(name)\"}").status == 200)
            let listed = try site.get("/v1/models/\(name)")
            #expect(listed["id"]?.string == "notes:latest")
        }
    }

    @Test func `who asks an encoder for a text made a mistake`() throws {
        let site = try Site(isAlone: true)
        for path in ["/v1/chat/completions", "/v1/messages", "/api/chat"] {
            let answer = try site.post(path, "{\"model\":\"vectors\",\(Self.messages)}")
            #expect(answer.status == 400 && answer.body.contains("is an embedding model"))
        }
    }

    @Test func `encoders are listed also where no node is`() throws {
        let site = try Site(isAlone: false)
        #expect(try site.get("/v1/models")["data"]?.array?.map { $0["id"] } == [.string("vectors")])
        let tags = try site.get("/api/tags")["models"]?.array
        #expect(tags?.map { $0["name"] } == [.string("vectors")])
        #expect(try site.post("/api/show", #"{"model":"vectors"}"#).status == 200)
        #expect(try site.post("/v1/embeddings", #"{"model":"vectors","input":"a"}"#).status == 200)
    }

    @Test func `the first question for models waits until the mesh has said a word`() throws {
        let mesh = try ProcessMesh(named: "first-word")
        try mesh.start(0)
        let node = try mesh.address(0)
        _ = try mesh.health(of: node) { $0.field("missing") == "[]" }
        let (server, address) = try mesh.serve([
            "--peer", node.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
        ])
        defer { server.stop() }
        let list = try HTTPExchange("GET", "/v1/models", at: address).json()
        #expect(list["data"]?.array?.map { $0["id"] } == [.string("boredling")])
    }

    @Test func `a model is described with its template`() throws {
        let site = try Site(isAlone: true)
        let shown = try site.post("/api/show", #"{"model":"boredling"}"#).json()
        #expect(shown["template"]?.string?.contains("{% for message in messages %}") == true)
        #expect(shown["capabilities"] == .array([.string("completion"), .string("tools")]))
    }

    @Test func `a text too long for an encoder is cut where the client allows it`() throws {
        let site = try Site(isAlone: true)
        func ask(_ text: String, _ wish: String = "") throws -> HTTPExchange {
            try site.post("/api/embed", "{\"model\":\"vectors\",\"input\":[\"\(text)\"]\(wish)}")
        }
        let long = String(repeating: "word ", count: 200)
        let cut = try ask(long)
        #expect(cut.status == 200)
        #expect(try cut.json()["prompt_eval_count"]?.integer == 256)
        // Only the start of the text counts.
        let other = try ask(long + "and more")
        #expect(try other.json()["embeddings"] == cut.json()["embeddings"])
        #expect(try ask(long, ",\"truncate\":true").status == 200)
        #expect(try ask(long, ",\"truncate\":false").status == 400)
        let wishes = [
            ("", 256), (#","truncate_prompt_tokens":9"#, 9), (#","truncate":false"#, nil),
        ]
        for (wish, count) in wishes {
            let openAI = try site.post(
                "/v1/embeddings", #"{"input":"\#(long)"\#(wish)}"#)
            #expect(openAI.status == (count == nil ? 400 : 200))
            #expect(try openAI.json()["usage"]?["prompt_tokens"]?.integer == count)
        }
    }
}
