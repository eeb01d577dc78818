import Foundation
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests `--activations` in every command that takes it, on a chain of real processes.
@Suite(.serialized, .built("bored")) struct ActivationsProcessTests {
    private static let question = "Tell me a story."
    /// A high temperature, so that small differences in the logits soon change a token.
    private static let sampling = ["--seed", "7", "--temperature", "2", "--top-p", "1"]
    private let mesh: ProcessMesh
    private let peer: PeerAddress

    init() throws {
        mesh = try ProcessMesh(named: "activations")
        try mesh.start(0, ["--layers", "2"])
        peer = try mesh.address(0)
        for index in 1...2 { try mesh.start(index, peer: peer, ["--layers", "2"]) }
        _ = try mesh.health(of: peer) { $0.field("missing") == "[]" }
    }

    private var joining: [String] {
        ["--peer", peer.description, "--swarm", mesh.swarm, "--data", mesh.clientData]
    }

    private func response(_ format: String, through peer: PeerAddress?, _ extra: [String] = [])
        throws -> JSONValue
    {
        let run = try mesh.prompt(
            Self.question, through: peer, Self.sampling + ["--activations", format] + extra)
        let line = try #require(run.output.split(separator: "\n").last { $0.hasPrefix("{") })
        return try JSONValue(parsing: Array(line.utf8))
    }

    @Test func `each format has its own logits, the same on a chain as alone`() throws {
        var seen: [[String]] = []
        for format in ActivationFormat.allCases.map(\.name) {
            let options = Self.sampling + ["--activations", format, "--logprobs", "2"]
            let tokens = try [(nil, []), (peer, []), (peer, ["--private-layers", "1"])].map {
                try mesh.prompt(Self.question, through: $0, options + $1).output
                    .matches(of: /"logprob":([^,}]+)/).map { String($0.1) }
            }
            #expect(tokens[0].count > 10 && tokens.allSatisfy { $0 == tokens[0] }, "\(format)")
            #expect(!seen.contains(tokens[0]), "\(format)")
            seen.append(tokens[0])
        }
    }

    @Test func `a prefix that was cached in one format is not used for another`() throws {
        let system = ["--system", String(repeating: "Be brief and kind. ", count: 20)]
        for format in ["f32", "q8", "q8", "bf16", "f32"] {
            let chained = try response(format, through: peer, system + ["--as", "me"])
            #expect(try chained["ids"] == response(format, through: nil, system)["ids"])
            #expect(chained["activations"]?.string == format)
            #expect(chained["stats"]?["hops"]?.array?.count == 4)
        }
    }

    @Test func `chat, serve and batch give the text of prompt`() throws {
        let (plain, rounded) = try (
            #require(response("f32", through: nil)["text"]?.string),
            #require(response("q8", through: nil)["text"]?.string)
        )
        try #require(plain != rounded)
        let options = joining + ["--activations", "q8"]
        let body = { (extra: String) in
            #"{"model":"boredling","max_tokens":40,"seed":7,"temperature":2,"top_p":1,\#(extra)"#
                + #""messages":[{"role":"user","content":"\#(Self.question)"}]}"#
        }
        func content(_ value: JSONValue?) -> String? {
            value?["choices"]?.array?.first?["message"]?["content"]?.string
        }

        let (server, address) = try mesh.serve(options)
        let replies = ["", #""activations":"f32","#, #""activations":"q4","#].map {
            try? HTTPExchange("POST", "/v1/chat/completions", at: address, body: body($0))
        }
        server.send(SIGTERM)
        _ = server.finish()
        #expect(try replies.prefix(2).map { content(try $0?.json()) } == [rounded, plain])
        #expect(replies[2]?.status == 400 && replies[2]?.body.contains("bf16") == true)

        let (input, output) = (mesh.clientData + "/in.jsonl", mesh.clientData + "/out.jsonl")
        let line = #"{"custom_id":"a","method":"POST","url":"/v1/chat/completions","body":"#
        try Data((line + body("") + "}").utf8).write(to: URL(filePath: input))
        #expect(try mesh.run(["batch", input, "--output", output] + options).code == 0)
        #expect(
            try content(JSONValue(parsing: FileBytes.read(output))["response"]?["body"]) == rounded)

        let arguments = [mesh.program, "chat"] + options + Self.sampling + ["--max-tokens", "40"]
        let chat = try TestProcess.shell(
            "echo '\(Self.question)' | \"$0\" \"$@\" 2>/dev/null", arguments)
        #expect(chat.output.utf8.starts(with: rounded.utf8))
    }
}
