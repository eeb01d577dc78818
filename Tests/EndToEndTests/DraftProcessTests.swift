import Glibc
import Platform
import Primitives
import TestModels
import TestProcesses
import Testing

/// Tests speculative decoding on real processes, with a draft model that only the client has or
/// with the model's own MTP layer.
@Suite(.serialized, .built("bored")) struct DraftProcessTests {
    @Test func `a small model's guesses go through the chain and change no token`() throws {
        let mesh = try ProcessMesh(named: "draft")
        try mesh.start(0, ["--layers", "3"])
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, ["--layers", "3"])
        let text = "Tell me a story about a fox named Ruby."
        for temperature in ["0", "0.8"] {
            let wishes = ["--seed", "3", "--temperature", temperature]
            let alone = try mesh.prompt(text, wishes + ["--draft", "none"])
            let plain = try mesh.prompt(text, through: peer, wishes + ["--draft", "none"])
            #expect(alone.code == 0 && plain.code == 0, "\(plain.output)")
            #expect(alone.field("ids") != nil && plain.field("ids") == alone.field("ids"))
            #expect(plain.field("drafted") == "0", "\(plain.output)")
            // The draft model is also the target model, so most of the 40 tokens are accepted. On a
            // busy machine drafting can cost more than it saves and few tokens are drafted, so
            // retry.
            var held = 0
            for _ in 0..<5 where held <= 25 {
                let drafted = try mesh.prompt(
                    text, through: peer, wishes + ["--draft", "boredling"])
                #expect(drafted.code == 0, "\(drafted.output)")
                #expect(drafted.field("ids") == alone.field("ids"), "\(drafted.output)")
                held = max(held, drafted.field("draftsHeld").flatMap { Int($0) } ?? 0)
            }
            #expect(held > 25)
        }
    }

    @Test(.reference)
    func `a model's own layer drafts once a server has fetched it`() throws {
        let mesh = try ProcessMesh(named: "draft-own")
        let imported = try mesh.run([
            "model", "import", referenceModel, "--name", "own", "--data", mesh.data(0),
        ])
        #expect(imported.code == 0, "\(imported.output)")
        try mesh.start(0, ["--model", "own"])
        let peer = try mesh.address(0)
        let whole = try mesh.health(of: peer) { $0.code == 0 }
        #expect(whole.code == 0, "\(whole.output)")
        let wishes = ["--model", "own", "--raw", "--seed", "3", "--temperature", "1"]
        let without = try mesh.prompt("A car", through: peer, wishes)
        #expect(without.code == 0 && without.field("drafted") == "0", "\(without.output)")

        let server = try mesh.begin([
            "serve", "--model", "own", "--listen", "127.0.0.1:0", "--peer", peer.description,
            "--swarm", mesh.swarm, "--data", mesh.clientData,
        ])
        // The embedding and output head, and the MTP layer.
        try eventually {
            let list = try mesh.run(["model", "list", "--json", "--data", mesh.clientData])
            let line = list.output.split(separator: "\n").first { $0.contains("\"own\"") }
            let own = TestProcess.Outcome(code: 0, output: String(line ?? ""))
            return own.field("piecesHere") == "2"
        }
        server.send(SIGTERM)
        #expect(server.finish().code == 0)

        let with = try mesh.prompt("A car", through: peer, wishes)
        #expect(with.field("drafted") != "0", "\(with.output)")
        #expect(with.field("ids") != nil && with.field("ids") == without.field("ids"))
    }

    @Test func `a model that is unknown or of another vocabulary can't draft, and that is said`()
        throws
    {
        let mesh = try ProcessMesh(named: "draft-not")
        let unknown = try mesh.prompt("Hello!", ["--draft", "nobody"])
        #expect(unknown.code == 1)
        #expect(unknown.output.contains("Draft model 'nobody' is missing from the store"))
        let imported = try mesh.run([
            "model", "import", try TinyModelFile().write(in: mesh), "--name", "other", "--data",
            mesh.clientData,
        ])
        #expect(imported.code == 0, "\(imported.output)")
        let foreign = try mesh.prompt("Hello!", ["--draft", "other"])
        #expect(foreign.code == 1)
        #expect(foreign.output.contains("for boredling because their vocabularies differ"))
    }
}

/// A model with random weights that has an MTP layer.
private let referenceModel =
    ReferenceModels.folder + "/random/rand-qwen35moe/rand-qwen35moe-F16.gguf"
