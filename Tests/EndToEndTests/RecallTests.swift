import JSON
import Platform
import Primitives
import Store
import TestGuests
import TestProcesses
import Testing

/// Convicts a worker after a command has ended, and runs the command again.
@Suite(.serialized, .built("bored")) struct RecallTests {
    private let mesh: ProcessMesh
    private var output: String { mesh.clientData + "/out" }

    init() throws {
        mesh = try ProcessMesh(named: "recall")
        _ = try DataDirectory(mesh.clientData)
    }

    /// Starts two workers, and returns the options to use them unchecked.
    private func startWorkers(_ options: [String] = []) throws -> [String] {
        try mesh.start(0, options)
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, options)
        for index in 0...1 { try mesh.waitForLayers(index) }
        return ["--output", output, "--peer", peer.description, "--swarm", mesh.swarm]
            + ["--check", "none", "--wait", "240", "--data", mesh.clientData]
    }

    /// The node that has computed each result unchecked, by the result's key.
    private func authors(in log: String) throws -> [String: String] {
        var authors: [String: String] = [:]
        for line in try FileBytes.read(log).split(separator: 0x0A) {
            let entry = try JSONValue(parsing: Array(line))
            for key in (entry["results"]?.array ?? []).compactMap(\.string) {
                authors[key] = entry["unchecked"]?.array?.first?.string
            }
        }
        return authors
    }

    private func expectRecall(
        by command: [String], log: String, results: () throws -> [String]
    ) throws {
        let first = try mesh.run(command)
        try #require(first.code == 0, "\(first.output)")
        let (before, authors) = (try results(), try authors(in: log))
        let culprit = try #require(authors.values.max())
        let id = NodeID(try #require(Bytes32(hexadecimal: culprit)))
        try DataDirectory(mesh.clientData)
            .convict(id, by: [1], isInFleet: false, at: SystemClock.wallSeconds())
        let (second, count) = (try mesh.run(command), authors.values.count { $0 == culprit })
        let notice = "computing \(count == 1 ? "a result" : "\(count) results") again"
        #expect(second.code == 0 && second.output.contains(notice), "\(second.output)")
        #expect(try !self.authors(in: log).values.contains(culprit) && results() == before)
        #expect(try !mesh.run(command).output.contains("computing"))
    }

    private func lines() throws -> [String] {
        String(decoding: try FileBytes.read(output, limit: 1 << 26), as: UTF8.self)
            .replacing(/"created":\d+/, with: "").split(separator: "\n").map(String.init).sorted()
    }

    @Test func `a batch computes a convicted node's responses again`() throws {
        let requests = (0..<40).map {
            #"{"custom_id":"\#($0)","method":"POST","url":"/v1/completions","body":{"#
                + #""model":"boredling","max_tokens":4,"prompt":"There were \#($0)"}}"#
        }
        let input = try mesh.clientFile("in", requests.joined(separator: "\n"))
        try expectRecall(
            by: ["batch", input] + startWorkers(), log: mesh.clientData + "/.out.nodes.jsonl",
            results: lines)
    }

    @Test func `so does an embedding run, though its output is complete`() throws {
        try mesh.importSequenceModels(
            into: [mesh.clientData, mesh.data(0), mesh.data(1)], withReranker: false)
        let input = try mesh.clientFile("in.txt", ProcessMesh.passages(200).joined(separator: "\n"))
        try expectRecall(
            by: ["embed", "vectors", "--file", input, "--peers-only"] + startWorkers(),
            log: mesh.clientData + "/.out.nodes.jsonl", results: lines)
    }

    @Test(.enabled(if: Guests.areAvailable, "needs the job sandbox and wasi-libc: make jobs"))
    func `so does a job`() throws {
        let module = try DataDirectory(mesh.clientData).file("echo.wasm")
        try Files.write(try JobProcessTests.echo.get(), to: module, isDurable: false)
        let options = ["--each", "0-19"] + (try startWorkers(["--jobs", "any"]))
        try expectRecall(
            by: ["job", "run", module] + options + ["--", "say"], log: output + "/.nodes.jsonl"
        ) { (0..<20).map { Files.text("\(output)/\($0)") ?? "" } }
    }
}
