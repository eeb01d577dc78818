import JSON
import Platform
import Primitives
import Synchronization
import TestModels
import TestProcesses
import Testing

/// Tests images in the requests of a running API server.
@Suite(.serialized, .built("bored"), .reference) struct ImageServerTests {
    /// The HTTP status that a request on another thread got.
    private final class Status: Sendable { let code = Mutex<Int?>(nil) }

    private let mesh: ProcessMesh
    private let server: CustomerServer

    init() throws {
        mesh = try ProcessMesh(named: "image-server")
        try mesh.importVisionModel()
        server = try CustomerServer(mesh)
    }

    /// The body of a chat request with one user message that shows pictures.
    private func body(_ pictures: [String], model: String = "smolvlm", isStream: Bool = false)
        -> String
    {
        let parts = pictures.map(ProcessMesh.imagePart).joined(separator: ",")
        return #"""
            {"model":"\#(model)","max_tokens":2,"stream":\#(isStream),
            "messages":[{"role":"user","content":[\#(parts)]}]}
            """#
    }

    private func ask(_ body: String, key: String? = nil) throws -> HTTPExchange {
        try server.send("/v1/chat/completions", key, body)
    }

    /// The server's counts of encoded images, cache hits and waiting images.
    private func counts(key: String? = nil) throws -> [Int?] {
        let lines = try server.send("/metrics", key).body.split(separator: "\n")
        return ["images_encoded_total", "image_cache_hits_total", "images_waiting"].map { name in
            lines.first { $0.hasPrefix("bored_\(name) ") }?.split(separator: " ").last
                .flatMap { Int($0) }
        }
    }

    @Test(.enabled(if: ClientMesh.python != nil, "needs the API clients: make python"))
    func `the official clients get the answers of the command line`() throws {
        let paths = ["wide", "tall"].map(ProcessMesh.picture)
        let texts = try paths.map { try mesh.greedy(["What?", "--image", $0])["text"] ?? .null }
        #expect(texts[0] != texts[1])
        let expected = """
            {"url":"http://\(server.address)","model":"smolvlm","prompt":"What?","temperature":0,\
            "max_tokens":6,"seed":0,"texts":\(JSONText.of(.array(texts)))}
            """
        let run = try TestProcess.run(
            #require(ClientMesh.python), ["Tests/Clients/show_images.py", expected] + paths)
        #expect(run.code == 0, "\(run.output)")
        // Responses and /api/generate repeat the files of the calls before them.
        #expect(try counts() == [6, 4, 0])
    }

    @Test func `a picture is encoded once for each customer, and only if it will be used`() throws {
        let (wide, tall) = (try ProcessMesh.base64("wide"), try ProcessMesh.base64("tall"))
        let blocks = body([wide, wide]).replacing(#""type":"image_url""#, with: #""type":"image""#)
        let counted = try server.send("/v1/messages/count_tokens", nil, blocks)
        let long = try ask(body(Array(repeating: tall, count: 20)))
        #expect(long.status == 400 && long.body.contains("--image-tokens"), "\(long.body)")
        #expect(try counts() == [0, 0, 0])
        #expect(try ask(body([wide, wide], isStream: true)).body.hasPrefix(": encoding {"))
        #expect(try counts() == [1, 1, 0])
        #expect(try ask(body([wide], isStream: true)).body.hasPrefix("data: "))
        let usage = try ask(body([wide, wide])).json()["usage"]
        #expect(try usage?["prompt_tokens"] == counted.json()["input_tokens"], "\(counted.body)")
        #expect(try counts() == [1, 4, 0])
        // Ollama's API drops the oldest turns of an overlong chat, whose picture is not needed.
        let turn = #"{"role":"user","images":[@]},{"role":"assistant","content":"A."},"#
        let old = turn.replacing(
            "@", with: repeatElement("\"\(tall)\"", count: 20).joined(separator: ","))
        let last = #"{"role":"user","content":"And?","images":["\#(wide)"]}"#
        let fields = #""model":"smolvlm","stream":false,"options":{"num_predict":2}"#
        let cut = try server.send("/api/chat", nil, #"{\#(fields),"messages":[\#(old)\#(last)]}"#)
        #expect(cut.status == 200, "\(cut.body)")
        #expect(try counts() == [1, 5, 0])
        for name in ["ann", "bob"] {
            let key = try server.add(name)
            #expect(try ask(body([wide], isStream: true), key: key).body.hasPrefix(": encoding {"))
            #expect(try ask(body([wide], isStream: true), key: key).body.hasPrefix("data: "))
        }
    }

    @Test func `a bad file gets a clear error while another request goes on`() throws {
        let vectors = try JSONValue(
            parsing: FileBytes.read("Tests/Vectors/images.json", limit: 1 << 24))
        var files = try ["65000 x 65000 pixels", "Not enough image data"].map { words in
            let refused = vectors["refused"]?.array?.first { $0["error"]?.string == words }
            return (try #require(refused?["file"]?.string), words)
        }
        files.append((try ProcessMesh.base64("wide") { $0.removeLast(100) }, "truncated"))
        let (wide, tall) = (try ProcessMesh.base64("wide"), try ProcessMesh.base64("tall"))
        let (address, good) = (server.address, body([wide, tall]))
        let status = Status()
        let other = try PlainThread(name: "other") {
            let reply = try? HTTPExchange("POST", "/v1/chat/completions", at: address, body: good)
            status.code.withLock { $0 = reply?.status }
        }
        for (file, words) in files {
            let reply = try ask(body([tall, file], isStream: true))
            #expect(reply.status == 400 && reply.body.contains(words), "\(reply.body)")
            #expect(reply.body.contains("messages[0].content[1]"))
        }
        other.join()
        #expect(status.code.withLock { $0 } == 200)
        let blind = try ask(body([wide], model: "boredling"))
        #expect(blind.status == 400 && blind.body.contains("Models that do: smolvlm."))
        #expect(try counts().last == 0)
    }
}
