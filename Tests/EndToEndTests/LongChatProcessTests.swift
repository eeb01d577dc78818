import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests chats that the service modifies before the model sees them.
@Suite(.serialized, .built("bored")) struct LongChatProcessTests {
    /// A standalone gateway that runs the whole model itself.
    private final class Site {
        let mesh: ProcessMesh
        private let server: TestProcess
        let address: PeerAddress

        init(_ arguments: [String] = []) throws {
            mesh = try ProcessMesh(named: "gateway")
            (server, address) = try mesh.serve(
                ["--alone", "--data", mesh.clientData] + arguments)
        }

        deinit { server.stop() }

        func ask(_ body: String, _ headers: [String] = []) throws -> HTTPExchange {
            try HTTPExchange(
                "POST", "/v1/chat/completions", at: address, body: body, headers: headers)
        }
    }

    @Test func `a chat that is too long loses its oldest messages by Ollama's routes`() throws {
        let site = try Site()
        let message =
            #"{"role":"user","content":"Tell me something."},"#
            + #"{"role":"assistant","content":"A mesh has many nodes."},"#
        let messages =
            String(repeating: message, count: 60)
            + #"{"role":"user","content":"Who are you?"}"#
        func ask(_ path: String, _ fields: String = "") throws -> HTTPExchange {
            try HTTPExchange(
                "POST", path, at: site.address,
                body:
                    "{\"model\":\"boredling\",\"stream\":false,\"messages\":[\(messages)]\(fields)}"
            )
        }
        let answer = try ask("/api/chat")
        #expect(answer.status == 200)
        #expect(try answer.json()["prompt_eval_count"]?.integer ?? 0 > 200)
        #expect(try ask("/api/chat", ",\"truncate\":false").status == 400)
        #expect(try ask("/v1/chat/completions").status == 400)
    }

    @Test func `the model goes on with an answer that the client has begun`() throws {
        let site = try Site()
        let question = #"{"role":"user","content":"What is a mesh?"}"#
        func ask(_ messages: String, count: Int) throws -> String {
            let answer = try site.ask(
                "{\"messages\":[\(messages)],\"temperature\":0,\"max_tokens\":\(count)}")
            let choice = try answer.json()["choices"]?.array?.first
            return try #require(choice?["message"]?["content"]?.string, "\(answer.body)")
        }
        let whole = try ask(question, count: 24)
        let first = try ask(question, count: 9)
        #expect(whole.hasPrefix(first) && whole != first)
        let begun = "{\"role\":\"assistant\",\"content\":\(JSONText.quoted(first))}"
        #expect(try first + ask("\(question),\(begun)", count: 15) == whole)
    }
}
