import Glibc
import JSON
import Platform
import Primitives
import Store
import TestModels
import TestProcesses
import Testing
import Wire

/// Tests speculative decoding on real processes, with a draft model that only the client has or
/// with the model's own MTP layer.
@Suite(.serialized, .built("bored")) struct DraftProcessTests {
    @Test func `a small model's guesses go through the chain and change no token`() throws {
        let mesh = try ProcessMesh(named: "draft")
        // The stages are much slower than the draft model, which is the same model.
        let slow = ["--layers", "3", "--kernel", "scalar"]
        try mesh.start(0, slow)
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, slow)
        let text = "Tell me a story about a fox named Ruby."
        for temperature in ["0", "0.8"] {
            let wishes = ["--seed", "3", "--temperature", temperature]
            let alone = try mesh.prompt(text, wishes + ["--draft", "none"])
            let plain = try mesh.prompt(text, through: peer, wishes + ["--draft", "none"])
            #expect(alone.code == 0 && plain.code == 0, "\(plain.output)")
            #expect(alone.field("ids") != nil && plain.field("ids") == alone.field("ids"))
            #expect(plain.field("drafted") == "0", "\(plain.output)")
            let drafting = wishes + ["--draft", "boredling"]
            for more in [[], ["--private-layers", "1"], ["--draft-limit", "0"]] {
                let drafted = try mesh.prompt(text, through: peer, drafting + more)
                #expect(drafted.code == 0, "\(drafted.output)")
                #expect(drafted.field("ids") == alone.field("ids"), "\(drafted.output)")
                #expect(
                    (drafted.field("draftsHeld") == "0") == (more.last == "0"), "\(drafted.output)")
            }
        }
    }

    @Test func `two chains that check each other agree on steps with drafts`() throws {
        let mesh = try ProcessMesh(named: "draft-twice")
        try mesh.start(0, ["--kernel", "scalar"])
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, ["--kernel", "scalar"])
        for index in 0...1 { try mesh.wait(for: " ready ", in: index) }
        let wishes = ["--seed", "3", "--temperature", "0.8"]
        let alone = try mesh.prompt("Tell me a story.", wishes + ["--draft", "none"])
        let checked = try mesh.prompt(
            "Tell me a story.", through: peer,
            wishes + ["--draft", "boredling", "--check", "twice"])
        #expect(checked.field("check") == #""confirmed""#, "\(checked.output)")
        #expect(checked.field("draftsHeld") != "0" && checked.field("ids") == alone.field("ids"))
    }

    @Test func `a much smaller stored model drafts for a chain without being named`() throws {
        let mesh = try ProcessMesh(named: "draft-auto")
        let (client, node) = (mesh.clientData, mesh.data(0))
        for (name, layerCount, data) in [
            ("large", 24, node), ("large", 24, client), ("half", 12, client), ("small", 1, client),
        ] {
            let file = try TinyModelFile(layerCount: layerCount).write(in: mesh)
            try #require(
                try mesh.run(["model", "import", file, "--name", name, "--data", data]).code == 0)
        }
        try mesh.start(0, ["--model", "large", "--kernel", "scalar"])
        let wishes = ["--model", "large", "--raw", "--seed", "3"]
        let alone = try mesh.prompt("A car", wishes)
        let drafted = try mesh.prompt(
            "A car", through: try mesh.address(0), wishes, awaitsDrafts: true)
        #expect(alone.output.contains(#""drafter":"prompt lookup""#), "\(alone.output)")
        #expect(drafted.output.contains(#""drafter":"small""#), "\(drafted.output)")
        #expect(alone.field("ids") != nil && drafted.field("ids") == alone.field("ids"))
        let plan = try mesh.run(["model", "plan", "large", "--alone", "--json", "--data", client])
        #expect(plan.output.contains(#""drafter":{"name":"small","origin":"stored","#))
    }

    @Test func `a server finds a new draft model, and reports that it is damaged`() throws {
        let mesh = try ProcessMesh(named: "draft-damaged")
        func add(_ file: TinyModelFile, as name: String, to data: String) throws {
            let words = ["model", "import", try file.write(in: mesh), "--name", name]
            try #require(try mesh.run(words + ["--data", data]).code == 0)
        }
        try add(TinyModelFile(layerCount: 24), as: "large", to: mesh.data(0))
        try mesh.start(0, ["--model", "large"])
        let (server, address) = try mesh.serve([
            "--model", "large", "--peer", try mesh.address(0).description, "--swarm", mesh.swarm,
            "--data", mesh.clientData,
        ])
        defer { server.kill() }
        let request = #"{"model":"large","prompt":"A car","max_tokens":8,"temperature":0}"#
        func ask() throws -> JSONValue? {
            let answer = try HTTPExchange("POST", "/v1/completions", at: address, body: request)
            return try answer.json()["choices"]
        }
        let first = try #require(try ask())

        try add(TinyModelFile(layerCount: 1, innerSize: 64), as: "small", to: mesh.clientData)
        let store = ModelStore(in: try DataDirectory(mesh.clientData))
        let piece = try #require(store.models(matching: "small").first).manifest.piece(ofLayer: 0)
        try Files.write(
            Array(repeating: 0, count: Int(piece.byteCount)),
            to: "\(mesh.clientData)/models/pieces/\(piece.root)")
        try eventually {
            let again = try ask()
            #expect(again == first)
            return server.output.contains("small cannot draft for large")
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
        #expect(without.code == 0 && without.output.contains("prompt lookup"), "\(without.output)")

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

        let with = try mesh.prompt("A car", through: peer, wishes, awaitsDrafts: true)
        #expect(with.output.contains("MTP layer"), "\(with.output)")
        #expect(with.field("ids") != nil && with.field("ids") == without.field("ids"))
    }

    @Test(.reference) func `a model runs alone without its MTP layer`() throws {
        let mesh = try ProcessMesh(named: "draft-lacking")
        let data = ["--data", mesh.clientData]
        try #require(
            try mesh.run(["model", "import", referenceModel, "--name", "own"] + data).code == 0)
        let wishes = ["--model", "own", "--raw", "--seed", "3"]
        let whole = try mesh.prompt("A car", wishes)
        let store = ModelStore(in: try DataDirectory(mesh.clientData))
        let manifest = try #require(store.models(matching: "own").first).manifest
        let piece = manifest.pieces[try #require(manifest.mtpIndex)]
        try Files.remove("\(mesh.clientData)/models/pieces/\(piece.root)")
        let lacking = try mesh.prompt("A car", wishes)
        #expect(
            lacking.code == 0 && lacking.field("ids") == whole.field("ids"), "\(lacking.output)")
        #expect(try mesh.run(["pull", "own"] + data).output.contains("own is on this computer"))
    }

    @Test(.referenceDrafters)
    func `a stored draft head drafts wherever the client runs the last layers`() throws {
        let mesh = try ProcessMesh(named: "draft-head")
        let (client, node) = (mesh.clientData, mesh.data(0))
        for (path, name, data) in [
            ("gemma4", "large", node), ("gemma4", "large", client), ("gemma4/head", "head", client),
            ("gemma4-e/head.gguf", "other", client),
        ] {
            let source = ReferenceModels.folder + "/drafters/" + path
            let imported = try mesh.run(["model", "import", source, "--name", name, "--data", data])
            try #require(imported.code == 0, "\(imported.output)")
        }
        try mesh.start(0, ["--model", "large"])
        try mesh.wait(for: " ready ", in: 0)
        let peer = try mesh.address(0)
        let wishes = ["--model", "large", "--raw", "--seed", "3", "--temperature", "1"]
        let plain = try mesh.prompt("A car", wishes + ["--draft", "none"])
        try #require(plain.field("ids") != nil, "\(plain.output)")
        for drafted in [
            try mesh.prompt("A car", wishes, awaitsDrafts: true),
            try mesh.prompt("A car", wishes + ["--draft", "head"], awaitsDrafts: true),
            try mesh.prompt(
                "A car", through: peer, wishes + ["--private-layers", "2"], awaitsDrafts: true),
        ] {
            #expect(drafted.output.contains(#""drafter":"head""#), "\(drafted.output)")
            #expect(drafted.field("ids") == plain.field("ids"))
        }
        let remote = try mesh.prompt("A car", through: peer, wishes + ["--draft", "head"])
        #expect(remote.output.contains("not drafting with head"), "\(remote.output)")
        #expect(remote.field("ids") == plain.field("ids"))
        let foreign = try mesh.prompt("A car", wishes + ["--draft", "other"])
        #expect(foreign.code == 1 && foreign.output.contains("the draft head of another model"))
        let misused = try mesh.prompt("A car", ["--model", "head"])
        #expect(misused.code == 1 && misused.output.contains("head is a draft head"))
        let head = ReferenceModels.folder + "/drafters/gemma4/head"
        _ = try mesh.run(["model", "import", head, "--name", "head", "--data", node])
        let stopped = try mesh.run(
            ["stop", "head", "--peer", "\(peer)", "--swarm", mesh.swarm, "--data", node])
        #expect(stopped.code == 1 && stopped.output.contains("no node loads"), "\(stopped.output)")
        let stored = ModelStore(in: try DataDirectory(client)).models(matching: "head")
        let piece = try #require(stored.first).manifest.pieces[1]
        try Files.remove("\(client)/models/pieces/\(piece.root)")
        let damaged = try mesh.prompt("A car", wishes)
        #expect(damaged.output.contains("head cannot draft for large"), "\(damaged.output)")
        #expect(damaged.field("ids") == plain.field("ids"))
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
        let chat = try TestProcess.shell(
            #"printf 'Hi\n/model other\nHi\n' | "$0" "$@""#,
            [mesh.program, "chat", "--alone", "--model", "boredling", "--draft", "boredling"]
                + ["--max-tokens", "4", "--data", mesh.clientData])
        #expect(chat.code == 0 && chat.output.contains("using --draft auto"), "\(chat.output)")
    }
}

/// A model with random weights that has an MTP layer.
private let referenceModel =
    ReferenceModels.folder + "/random/rand-qwen35moe/rand-qwen35moe-F16.gguf"
