import Identity
import Platform
import Primitives
import Store
import Tasks
import TestProcesses
import Testing
import Transformers
import Wire

/// Runs batches on real nodes that each hold all of the built-in model.
@Suite(.serialized, .built("bored")) struct BacklogProcessTests {
    private let mesh: ProcessMesh
    private let folder: String
    private let peer: PeerAddress

    init() throws {
        mesh = try ProcessMesh(named: "backlogs")
        folder = try DataDirectory(mesh.clientData).path
        try mesh.start(0)
        try mesh.waitForLayers(0)
        peer = try mesh.address(0)
    }

    /// Writes an input whose requests take turns with these further fields.
    private func write(count: Int, fields: [String] = [""]) throws {
        let lines = (0..<count).map {
            #"{"custom_id":"\#($0)","method":"POST","url":"/v1/completions","body":{"#
                + #"\#(fields[$0 % fields.count])"model":"boredling","max_tokens":40,"#
                + #""prompt":"There were \#($0)"}}"#
        }
        try Files.write(Array(lines.joined(separator: "\n").utf8), to: folder + "/in")
    }

    private func batch(into name: String, _ extra: [String] = []) -> [String] {
        ["batch", folder + "/in", "--output", "\(folder)/\(name)", "--data", folder]
            + (name == "alone" ? ["--alone"] : ["--peer", peer.description, "--swarm", mesh.swarm])
            + extra
    }

    /// The result lines in a fixed order, without what may differ between runs.
    private func results(_ name: String) throws -> [String] {
        String(decoding: try FileBytes.read("\(folder)/\(name)"), as: UTF8.self)
            .replacing(/"created":\d+|,"unverified":true/, with: "").split(separator: "\n")
            .map(String.init).sorted()
    }

    private func expectResultsOfAlone(in name: String, count: Int) throws {
        #expect(try mesh.run(batch(into: "alone")).code == 0)
        #expect(try results(name).count == count && results(name) == results("alone"))
    }

    private func counter(_ name: String, on index: Int) throws -> Int {
        // A node that has just started has no counters yet.
        try eventually {
            try mesh.run(["counters", "--json", "--data", mesh.data(index)]).field(name)
                .flatMap { Int($0) }
        }
    }

    @Test func `checked workers give the results of one machine, though one is killed`() throws {
        for index in 1...2 {
            try mesh.start(index, peer: peer)
            try mesh.waitForLayers(index)
        }
        try write(
            count: 600,
            fields: [
                "", #""n":2,"#, #""stop":"e ","#, #""logprobs":1,"#, #""frequency_penalty":0.5,"#,
                #""temperature":0,"#,
            ])
        let run = try mesh.begin(batch(into: "out", ["--check", "spot"]))
        try eventually { try counter("run", on: 2) > 0 }
        mesh.kill(2)
        let end = run.finish()
        #expect(end.code == 0, "\(end.output)")
        try expectResultsOfAlone(in: "out", count: 600)
        try eventually { try counter("run", on: 0) + counter("run", on: 1) > 100 }
    }

    @Test func `with private layers, no other node gets tokens`() throws {
        try mesh.start(1, peer: peer)
        try mesh.waitForLayers(1)
        try write(count: 40)
        let trusted = try DataDirectory(mesh.data(0)).keys().id.description
        for options in [["--private-layers", "1"], ["--private", "--trust", trusted]] {
            #expect(try mesh.run(batch(into: options[0], options)).code == 0)
        }
        #expect(try counter("run", on: 1) == 0 && counter("tokensGenerated", on: 1) == 0)
    }

    @Test func `an audit tells a right response from a wrong one`() throws {
        let run = try mesh.prompt("Once", ["--raw", "--temperature", "0"])
        func ids(_ name: String) throws -> [Int] {
            try #require(run.field(name)).split { !$0.isNumber }.compactMap { Int($0) }
        }
        let right = try ids("ids")
        let parameters = GenerationTask(
            prompt: try ids("promptIds"), tokenLimit: 40, stopIDs: [right[9]],
            sampling: SamplingSettings.greedy.encoded)
        let model = try #require(ModelStore(in: try DataDirectory(folder)).models().first)
        let task = TaskBundle(
            program: TaskProgram(kind: GenerationTask.kind, digest: model.manifest.digest),
            parameters: parameters.encoded)
        let keys = try DataDirectory(mesh.data(0)).keys()
        let stopped = right.prefix { $0 != right[9] } + [right[9]]
        for (tokens, code) in [(Array(stopped), Int32(2)), ([0] + stopped.dropFirst(), 0)] {
            let result = Blob(GenerationTask.result(of: tokens).encoded).reference
            let evidence = TaskEvidence(
                record: NodeRecord(keys: keys, sequence: 1, addresses: []),
                receipt: TaskReceipt(of: task.description, result: result, keys: keys), task: task)
            try Files.write(evidence.encoded, to: folder + "/proof")
            let audit = try mesh.run(["audit", folder + "/proof", "--data", folder])
            #expect(audit.code == code, "\(audit.output)")
        }
    }

    @Test func `a worker goes on without its client and after a restart, and is then collected`()
        throws
    {
        // While a live request is open, the worker takes tasks and starts none.
        let words = ["prompt", "Once", "--json", "--data", folder, "--max-tokens", "30"]
        let live = try mesh.hold(
            words + ["--peer", peer.description, "--swarm", mesh.swarm], afterTokenCount: 2)
        try write(count: 12)
        let killed = try mesh.begin(batch(into: "out"))
        let file = mesh.data(0) + "/backlogs"
        try eventually(within: .seconds(40)) { Files.byteCount(file) ?? 0 > 11 * 50 }
        #expect(try counter("run", on: 0) == 0 && Files.permissions(file)?.mode == 0o600)
        killed.kill()
        mesh.kill(0)
        _ = consume live

        try mesh.start(0)
        let address = try mesh.address(0)
        // At any moment, one request may be out of the backlog to try a chain.
        try eventually { try counter("run", on: 0) >= 11 }
        var again = batch(into: "out")
        again[try #require(again.firstIndex(of: peer.description))] = address.description
        #expect(try mesh.run(again).code == 0)
        try expectResultsOfAlone(in: "out", count: 12)
        try eventually { Files.byteCount(file) == nil }
        #expect(try counter("run", on: 0) <= 13 && counter("tokensGenerated", on: 0) == 0)
    }
}
