import Foundation
import Identity
import Pipelines
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests verification, private prompts, pinned names and fleets through the CLI.
@Suite(.serialized, .built("bored")) struct TrustProcessTests {
    private static let question = "What is a mesh?"
    private static let seed = ["--seed", "7"]

    /// Starts nodes that each hold all layers, and returns the first one's address.
    private func start(_ count: Int, in mesh: ProcessMesh) throws -> PeerAddress {
        try mesh.start(0)
        let first = try mesh.address(0)
        for index in 1..<count { try mesh.start(index, peer: first) }
        for index in 0..<count { try mesh.waitForLayers(index) }
        return first
    }

    private func text(_ run: TestProcess.Outcome, _ field: String) throws -> String {
        try #require(run.field(field), "\(run.output)").filter { $0 != "\"" }
    }

    @Test func `a node whose disk loses its weights says so, is replaced, and fetches them again`()
        throws
    {
        let mesh = try ProcessMesh(named: "disk")
        let peer = try start(2, in: mesh)
        try mesh.spoilWeights(of: 1, byCutting: true)
        // Verification makes both nodes compute.
        let answer = try mesh.run(
            ["prompt", Self.question, "--json", "--max-tokens", "40", "--check", "twice"]
                + ["--data", mesh.data(0), "--swarm", mesh.swarm] + Self.seed)
        #expect(
            try text(answer, "ids")
                == text(mesh.prompt(Self.question, through: peer, Self.seed), "ids"))
        #expect(mesh.log(1).contains("boredling is no longer readable"))
        try mesh.wait(for: " ready ", count: 2, in: 1, within: .seconds(60))
        #expect(mesh.log(1).ranges(of: " ready ").count == 2, "\(mesh.log(1))")
    }

    @Test func `a stranger's response says so unless a second chain confirms it`() throws {
        let mesh = try ProcessMesh(named: "unverified")
        let peer = try start(1, in: mesh)
        func warns(_ options: [String]) throws -> Bool {
            let run = try mesh.prompt(Self.question, through: peer, options)
            #expect(run.code == 0, "\(run.output)")
            return run.output.contains("not verified")
        }
        // With this option, nodes on the local network are strangers too.
        let spot = ["--check", "spot"]
        let id = try DataDirectory(mesh.data(0)).keys().id.description
        #expect(try warns(spot))
        #expect(try !warns([]) && !warns(spot + ["--trust", id]))
        let (server, address) = try mesh.serve(
            spot + ["--peer", peer.description, "--swarm", mesh.swarm, "--data", mesh.clientData])
        defer { server.stop() }
        for isStream in [false, true] {
            let messages = #""messages":[{"role":"user","content":"Hi"}]"#
            let body = #"{"stream":\#(isStream),"max_tokens":5,\#(messages)}"#
            let reply = try HTTPExchange("POST", "/v1/chat/completions", at: address, body: body)
            #expect(reply.body.contains(#""unverified":true"#), "\(reply.body)")
        }
        try mesh.start(1, peer: peer)
        try mesh.waitForLayers(1)
        #expect(try !warns(["--check", "twice"]))
    }

    @Test func `a node with wrong weights is outvoted, and anybody can see the evidence`() throws {
        let mesh = try ProcessMesh(named: "liar")
        _ = try start(2, in: mesh)
        try mesh.spoilWeights(of: 1)
        let alone = try mesh.prompt(Self.question, Self.seed)
        // Run on the first node's machine, which arbitrates between the two.
        let checked = try mesh.run(
            ["prompt", Self.question, "--json", "--max-tokens", "40", "--check", "twice"]
                + ["--data", mesh.data(0), "--swarm", mesh.swarm] + Self.seed)
        #expect(
            try text(checked, "ids") == text(alone, "ids") && text(checked, "check") == "confirmed")
        let liar = try DataDirectory(mesh.data(1)).keys()
        let file = "\(mesh.data(0))/evidence/\(liar.id.short)"
        #expect(checked.output.contains("bored audit \(file)"), "\(checked.output)")
        let evidence = try Evidence(decoding: FileBytes.read(file))
        var steps = evidence.steps
        steps[0].rows[0] ^= 1
        let innocent = NodeRecord(
            keys: try DataDirectory(mesh.data(0)).keys(), sequence: 1, addresses: [])
        let cases = [
            ("unrelated", evidence.record, steps), ("unsigned", innocent, evidence.steps),
            ("lied", evidence.record, evidence.steps),
        ]
        for (verdict, record, steps) in cases {
            try Data(Evidence(record: record, testimony: evidence.testimony, steps: steps).encoded)
                .write(to: URL(filePath: file))
            let audit = try mesh.run(["audit", file, "--json", "--data", mesh.clientData])
            #expect(
                try text(audit, "verdict") == verdict && audit.code == (verdict == "lied" ? 0 : 2))
        }
        mesh.kill(0)
        let shunned = try mesh.prompt(Self.question, through: try mesh.address(1), ["--wait", "2"])
        #expect(shunned.code == 1 && shunned.field("ids") == nil, "\(shunned.output)")
    }

    @Test func `a checked q8 request uses the prefix cache, and a lie after it is still proven`()
        throws
    {
        let mesh = try ProcessMesh(named: "cached-liar")
        _ = try start(2, in: mesh)
        let system = String(repeating: "Be brief and kind. ", count: 30)
        let options = Self.seed + ["--system", system, "--activations", "q8"]
        func ask(_ question: String) throws -> TestProcess.Outcome {
            try mesh.run(
                [
                    "prompt", question, "--json", "--max-tokens", "40", "--check", "twice", "--as",
                    "me",
                ]
                    + ["--data", mesh.data(0), "--swarm", mesh.swarm] + options)
        }
        #expect(try text(ask("Hello."), "check") == "confirmed")
        try mesh.spoilWeights(of: 1)
        let checked = try ask(Self.question)
        #expect(try text(checked, "ids") == text(mesh.prompt(Self.question, options), "ids"))
        let file = "\(mesh.data(0))/evidence/\(try DataDirectory(mesh.data(1)).keys().id.short)"
        let testimony = try Evidence(decoding: FileBytes.read(file)).testimony
        #expect(testimony.transcript.hashedStepCount > 0 && testimony.precision.activations == .q8)
        let audit = try mesh.run(["audit", file, "--json", "--data", mesh.clientData])
        #expect(try text(audit, "verdict") == "lied")
    }

    @Test func `a private prompt gives others the layers in the middle, and has the same text`()
        throws
    {
        let mesh = try ProcessMesh(named: "private")
        let peer = try start(2, in: mesh)
        let long = String(repeating: "Tell me a story. ", count: 20)
        let alone = try text(mesh.prompt(long, Self.seed), "ids")
        let kept = try mesh.prompt(
            long, through: peer, Self.seed + ["--private-layers", "2", "--check", "twice"])
        #expect(try text(kept, "ids") == alone && kept.field("layers") == "[2,4]")
        let whole = try mesh.prompt(long, through: peer, Self.seed + ["--private"])
        #expect(try text(whole, "ids") == alone && whole.field("chain") == "[]")
        let stages = (mesh.log(0) + mesh.log(1)).split(separator: "\n").filter {
            $0.contains(" stage  ")
        }
        // The logs do not identify the client either.
        #expect(!stages.isEmpty && stages.allSatisfy { $0.hasSuffix("stage     layers 2-3") })
    }

    @Test func `a name is shown with its digest once, and then means no other model`() throws {
        let mesh = try ProcessMesh(named: "pin")
        var digests: [String] = []
        for index in 0...1 {
            let path = try TinyModelFile(innerSize: 64 + 32 * index).write(in: mesh)
            _ = try mesh.run([
                "model", "import", path, "--name", "tiny", "--data", mesh.data(index),
            ])
            digests += ModelStore(in: try DataDirectory(mesh.data(index))).models().map(
                \.manifest.digest.description)
            try mesh.start(index, ["--model", "tiny"])
            try mesh.waitForLayers(index)
        }
        let first = try mesh.prompt(
            "Hi", through: try mesh.address(0), ["--model", "tiny", "--private-layers", "1"])
        #expect(
            first.code == 0 && first.output.contains("digest \(digests[0]), published by"),
            "\(first.output)")
        let second = try mesh.prompt(
            "Hi", through: try mesh.address(1), ["--model", "tiny", "--wait", "3"])
        #expect(
            second.code == 1 && digests.allSatisfy { second.output.contains($0) },
            "\(second.output)")
    }

    @Test func `a fleet is made, joined, asked by region, and shuts a member out`() throws {
        let mesh = try ProcessMesh(named: "fleet")
        func run(_ index: Int, _ words: String...) throws -> TestProcess.Outcome {
            try mesh.run(words + ["--json", "--data", mesh.data(index)])
        }
        let key = try text(run(0, "fleet", "new", "cars", "--region", "us"), "key")
        let swarm = "fleet:" + key
        try mesh.start(0, swarm: swarm)
        let peer = try mesh.address(0).description
        let car = try text(run(1, "key"), "id")
        let admitted = try text(
            run(0, "fleet", "admit", car, "--region", "EU", "--until", "2999-01-01"), "invitation")
        #expect(try run(2, "fleet", "join", admitted).output.contains("is for node"))
        #expect(try run(0, "fleet", "invite", "--until", "2999-02-30").code == 64)
        try mesh.start(1, swarm: swarm, ["--join", admitted])
        try mesh.waitForLayers(1)
        #expect(
            try run(2, "prompt", "Hi", "--fleet", key, "--peer", peer).output.contains(
                "not a member"))
        let invited = try text(run(0, "fleet", "invite", "--name", "Laptop"), "invitation")
        #expect(try run(2, "fleet", "join", invited).code == 0)
        #expect(try text(run(2, "prompt", "Hi", "--region", "eu", "--peer", peer), "node") == car)
        let nowhere = try run(2, "prompt", "Hi", "--region", "mars", "--peer", peer, "--wait", "3")
        #expect(nowhere.code == 1 && nowhere.output.contains("--region"), "\(nowhere.output)")
        #expect(try run(0, "fleet", "revoke", "laptop").code == 0)
        // The revocation list survives a restart without being sent again.
        for index in 0...1 { mesh.kill(index) }
        try mesh.start(1, swarm: swarm)
        let again = try mesh.address(1).description
        #expect(try run(0, "prompt", "Hi", "--peer", again).code == 0)
        #expect(try run(2, "prompt", "Hi", "--peer", again, "--wait", "2").code == 1)
        #expect(try run(3, "prompt", "Hi", "--region", "eu", "--peer", again).code == 64)
    }
}

extension ProcessMesh {
    /// Corrupts the weights that a running node has memory-mapped.
    func spoilWeights(of index: Int, byCutting: Bool = false) throws {
        let model = try #require(ModelStore(in: try DataDirectory(data(index))).models().first)
        let piece = model.manifest.piece(ofLayer: 2)
        let path = "\(data(index))/models/pieces/\(piece.root)"
        try FileManager.default.setAttributes([.posixPermissions: 0o644], ofItemAtPath: path)
        let file = try FileHandle(forUpdating: URL(filePath: path))
        try file.seek(toOffset: piece.byteCount / 2)
        try file.write(contentsOf: Data(count: 4_096))
        if byCutting { try file.truncate(atOffset: 0) }
        try file.close()
    }
}
