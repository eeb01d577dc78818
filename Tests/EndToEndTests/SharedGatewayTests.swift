import Glibc
import JSON
import Platform
import Primitives
import Store
import Synchronization
import TestProcesses
import Testing

/// Tests `bored serve` with concurrent clients, some of them unauthorized.
@Suite(.serialized, .built("bored")) struct SharedGatewayTests {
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

    /// Counts the requests from other threads that are still waiting for a response.
    private final class OpenCount: Sendable {
        private let count: Atomic<Int>

        init(_ count: Int) { self.count = Atomic(count) }

        var isZero: Bool { count.load(ordering: .relaxed) == 0 }
        func end() { count.subtract(1, ordering: .relaxed) }
    }

    private static let short =
        #"{"messages":[{"role":"user","content":"Hi"}],"max_tokens":3,"temperature":0}"#

    /// A typical agent request: 25 tools with 9 MB of schemas.
    private static var long: String {
        let member = #""part NUMBER":{"type":"string","description":"What this part is for"}"#
        let members = (0..<5_000).map { member.replacing("NUMBER", with: "\($0)") }
        let schema = "{\"type\":\"object\",\"properties\":{\(members.joined(separator: ","))}}"
        let tools = (0..<25).map { number in
            "{\"type\":\"function\","
                + "\"function\":{\"name\":\"f\(number)\",\"parameters\":\(schema)}}"
        }
        return "{\"tools\":[\(tools.joined(separator: ","))]," + short.dropFirst()
    }

    @Test func `short requests are answered while long ones of another client are read`() throws {
        let site = try Site()
        let expected = try site.ask(Self.short).body
        let long = Self.long
        #expect(long.utf8.count > 8_000_000)
        let open = OpenCount(6)
        let agents = try (0..<2).map { _ in
            try PlainThread(name: "agent") { [address = site.address] in
                for _ in 0..<3 {
                    _ = try? HTTPExchange(
                        "POST", "/v1/chat/completions", at: address, body: long,
                        headers: ["User-Agent: agent"])
                    open.end()
                }
            }
        }
        var answerCount = 0
        while !open.isZero {
            let answer = try site.ask(Self.short, ["User-Agent: person"])
            #expect(answer.status == 200)
            answerCount += 1
        }
        for agent in agents { agent.join() }
        // If requests were read in turn, there would be only as many of these as of the long ones.
        #expect(answerCount > 12)
        let text = try JSONValue(parsing: Array(expected.utf8))["choices"]
        #expect(try site.ask(Self.short).json()["choices"] == text)
    }

    @Test func `the key comes from a file, and is wanted before the body`() throws {
        let mesh = try ProcessMesh(named: "key")
        _ = try DataDirectory(mesh.data(0))
        let file = mesh.data(0) + "/key"
        let stream = unsafe fopen(file, "w")
        unsafe fputs("sesame-1\n", stream)
        unsafe fclose(stream)
        let site = try Site(["--key-file", file])
        #expect(try site.ask(Self.short).status == 401)
        #expect(try site.ask(Self.short, ["Authorization: Bearer sesame-1"]).status == 200)
        #expect(try site.ask(Self.short, ["x-api-key: sesame-2"]).status == 401)
        // The body is announced, and never sent.
        let refused = try HTTPExchange(
            "POST", "/v1/chat/completions", at: site.address, headers: ["Content-Length: 9000000"])
        #expect(refused.status == 401 && refused.body.contains("Bearer KEY"))
        #expect(try HTTPExchange("GET", "/health", at: site.address).status == 200)
    }

    @Test(arguments: ["a b", "schlüssel", "a\tb"])
    func `a key that no client can send is refused at the start`(key: String) throws {
        let mesh = try ProcessMesh(named: "key")
        let run = try mesh.run(["serve", "--key", key, "--data", mesh.clientData])
        #expect(run.code == 64 && run.output.contains("--key contains a space or a character"))
    }
}
