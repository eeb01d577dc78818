import Glibc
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
    private var peer: PeerAddress { get throws { try mesh.address(0) } }
    private var joining: [String] {
        get throws { ["--peer", try peer.description, "--swarm", mesh.swarm] }
    }

    init() throws {
        mesh = try ProcessMesh(named: "backlogs")
        folder = try DataDirectory(mesh.clientData).path
        try mesh.start(0)
        try mesh.waitForLayers(0)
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

    private func batch(into name: String, _ extra: [String] = []) throws -> [String] {
        ["batch", folder + "/in", "--output", "\(folder)/\(name)", "--data", folder] + extra
            + (name == "alone" ? ["--alone"] : try joining)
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

    @Test func `a worker follows grammars and stops at stop strings by itself`() throws {
        let schema = #"{"properties":{"a":{"enum":["x",1]},"b":{"type":"string","maxLength":5}}}"#
        let fields = [
            #""stop":["e ","t"]"#, #""response_format":{"type":"json_object"},"stop":"}""#,
            #""response_format":{"type":"json_schema","json_schema":{"name":"s","schema":"#
                + schema + "}}",
            #""tools":[{"type":"function","function":{"name":"f","parameters":\#(schema)}}],"#
                + #""tool_choice":"required""#,
        ]
        let lines = (0..<24).map {
            #"{"custom_id":"\#($0)","method":"POST","url":"/v1/chat/completions","body":{"#
                + #""model":"boredling","max_tokens":60,\#(fields[$0 % fields.count]),"#
                + #""messages":[{"role":"user","content":"There were \#($0)"}]}}"#
        }
        try Files.write(Array(lines.joined(separator: "\n").utf8), to: folder + "/in")
        #expect(try mesh.run(batch(into: "out")).code == 0)
        try expectResultsOfAlone(in: "out", count: 24)
        try eventually { try counter("run", on: 0) >= 24 }
        #expect(try counter("tokensGenerated", on: 0) == 0)

        // Without the stop string, each of these responses would take dozens of tokens.
        let rowCount = try counter("rowsRun", on: 0)
        try write(count: 20, fields: [#""stop":" ","temperature":0,"#])
        #expect(try mesh.run(batch(into: "short")).code == 0)
        try eventually { try counter("run", on: 0) >= 44 }
        #expect(try counter("rowsRun", on: 0) - rowCount < 20 * 20)
    }

    private var savedFile: String { mesh.data(0) + "/backlogs" }

    /// Starts a batch of twelve requests, and waits until the worker has saved them. It can't start
    /// any, because it has no memory for the output head, and keeps them, because a live request
    /// might be the reason.
    private func stallBatch(then body: (TestProcess) throws -> Void) throws {
        mesh.kill(0)
        try mesh.start(0, ["--cache", "256K"])
        try mesh.waitForLayers(0)
        let words = ["prompt", "Once", "--json", "--data", folder, "--max-tokens", "30"]
        let live = try mesh.hold(words + joining, afterTokenCount: 2)
        try write(count: 12)
        let run = try mesh.begin(batch(into: "out"))
        try eventually(within: .seconds(40)) { Files.byteCount(savedFile) ?? 0 > 11 * 50 }
        #expect(try counter("run", on: 0) == 0 && Files.permissions(savedFile)?.mode == 0o600)
        try eventually {
            try mesh.run(["status", "--data", mesh.data(0)]).output.contains(/keeps 1[12] requests/)
        }
        try body(run)
        _ = consume live
    }

    @Test(arguments: [false, true])
    func `a worker drops its backlog at its client's Ctrl-C, or its owner's word`(isOwner: Bool)
        throws
    {
        try stallBatch { batch in
            if isOwner {
                batch.kill()
                #expect(try mesh.run(["clear-cache", "--data", mesh.data(0)]).code == 0)
            } else {
                batch.send(SIGINT)
                #expect(batch.finish().code != 0)
            }
            try eventually { Files.byteCount(savedFile) == nil }
            // A node that pauses saves any backlog that it still has.
            #expect(try mesh.run(["pause", "--data", mesh.data(0)]).code == 0)
            #expect(try counter("gaveUp", on: 0) == 0)
        }
        #expect(Files.byteCount(savedFile) == nil)
    }

    @Test func `a stopped worker's file can be erased, and a damaged one is reported`() throws {
        mesh.kill(0)
        try Files.write([7], to: savedFile)
        #expect(try mesh.run(["clear-cache", "--data", mesh.data(0)]).code == 0)
        #expect(Files.byteCount(savedFile) == nil)
        try Files.write(Array(repeating: 7, count: 100), to: savedFile)
        try mesh.start(0)
        try mesh.wait(for: "saved batch requests is damaged", in: 0)
        try eventually { Files.byteCount(savedFile) == nil }
    }

    @Test func `a worker goes on without its client and after a restart, and is then collected`()
        throws
    {
        try stallBatch { batch in
            batch.kill()
            mesh.kill(0)
        }
        try mesh.start(0)
        // At any moment, one request may be out of the backlog to try a chain.
        try eventually { try counter("run", on: 0) >= 11 }
        #expect(try mesh.run(batch(into: "out")).code == 0)
        try expectResultsOfAlone(in: "out", count: 12)
        try eventually { Files.byteCount(savedFile) == nil }
        #expect(try counter("run", on: 0) <= 13 && counter("tokensGenerated", on: 0) == 0)
    }
}
