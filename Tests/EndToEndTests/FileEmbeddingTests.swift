import Glibc
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests `bored embed --output`, alone and on a mesh of real processes.
@Suite(.serialized, .built("bored")) struct FileEmbeddingTests {
    /// The number of texts that the mesh embeds, which `BORED_TEST_EMBEDDINGS` can raise.
    private static let count =
        unsafe getenv("BORED_TEST_EMBEDDINGS").flatMap { unsafe Int(String(cString: $0)) } ?? 1_200

    private let mesh: ProcessMesh

    init() throws {
        mesh = try ProcessMesh(named: "embed")
        try mesh.importSequenceModels(into: [mesh.clientData], withReranker: false)
    }

    private func embed(_ input: String, to name: String) -> [String] {
        ["embed", "vectors", "--file", input, "--output", path(name)]
            + ["--threads", "1", "--data", mesh.clientData, "--no-local-discovery"]
    }

    private func path(_ name: String) -> String { mesh.clientData + "/" + name }

    private func isSame(_ name: String, as other: String) throws -> Bool {
        try FileBytes.read(path(name), limit: 1 << 30)
            == FileBytes.read(path(other), limit: 1 << 30)
    }

    private func passages(_ count: Int) throws -> String {
        try mesh.clientFile("in.txt", ProcessMesh.passages(count).joined(separator: "\n"))
    }

    /// Starts workers that have the embedding model, and returns the options to reach them.
    private func startWorkers(_ count: Int) throws -> [String] {
        try mesh.importSequenceModels(into: (0..<count).map(mesh.data), withReranker: false)
        let options = ["--threads", "1", "--no-local-discovery", "--no-port-mapping"]
        try mesh.start(0, options)
        let first = try mesh.address(0)
        for index in 1..<count { try mesh.start(index, peer: first, options) }
        for index in 1..<count { _ = try mesh.address(index) }
        return ["--peer", first.description, "--swarm", mesh.swarm, "--wait", "240"]
    }

    /// Waits until the progress file is larger than a size and returns its size, or returns zero
    /// once the output is complete.
    private func waitForProgress(
        of name: String, beyond byteCount: Int, _ client: TestProcess
    ) throws -> Int {
        var size = 0
        try client.wait(within: .minutes(5)) {
            size = Files.byteCount(path(name) + ".progress") ?? 0
            if Files.byteCount(path(name)) == nil { return size > byteCount }
            size = 0
            return true
        }
        return size
    }

    @Test func `a mesh writes the same bytes, although nodes and the client fail or lie`() throws {
        let input = try passages(Self.count)
        #expect(try mesh.run(embed(input, to: "alone") + ["--alone"]).code == 0)
        let way = try startWorkers(5)
        // The client computes nothing itself, so the vectors can only come from its peers.
        let words = embed(input, to: "peers") + way + ["--peers-only"]
        let client = try mesh.begin(words)
        let size = try waitForProgress(of: "peers", beyond: 100, client)
        mesh.kill(2)
        let paused = try #require(mesh.processID(3))
        kill(paused, SIGSTOP)
        _ = try waitForProgress(of: "peers", beyond: size, client)
        kill(paused, SIGCONT)
        client.kill()
        var summary = client.finish().output
        if Files.byteCount(path("peers")) == nil {
            summary = try mesh.run(words).output
            #expect(summary.contains("from an earlier run"), "\(summary)")
        }
        #expect(!summary.contains("this computer"), "\(summary)")
        #expect(try isSame("peers", as: "alone"))
        let verdict = try mesh.convictLiar(through: try mesh.address(0)) { round in
            let run = try mesh.run(embed(input, to: "\(round)") + way + ["--check", "twice"])
            #expect(try run.code == 0 && isSame("\(round)", as: "alone"), "\(run.output)")
        }
        #expect(verdict == "lied")
    }

    @Test func `the API server shares a large request with a node, unless it is private`() throws {
        let way = try startWorkers(1) + ["--threads", "1", "--no-local-discovery"]
        let body = #"{"model":"vectors","input":\#(ProcessMesh.passages(300))}"#
        func taskCount() throws -> Int {
            let lines = try mesh.run(["counters", "--json", "--data", mesh.data(0)]).output
            let counters = try JSONValue(parsing: Array(lines.utf8))
            return try ["run", "stopped"].reduce(0) {
                $0 + (try #require(counters["tasks"]?[$1]?.integer, "\(lines)"))
            }
        }
        let own = try CustomerServer(mesh, way + ["--private"]).send("/v1/embeddings", nil, body)
        #expect(try own.status == 200 && taskCount() == 0)
        let server = try CustomerServer(mesh, way)
        // The server may finish a request by itself before it has met the node.
        try eventually(within: .seconds(120), showing: server.running.output) {
            let isSame = try server.send("/v1/embeddings", nil, body).body == own.body
            #expect(isSame)
            return try taskCount() > 0 ? true : nil
        }
    }

    @Test func `texts stay on the computer unless a mesh was chosen`() throws {
        let input = try passages(300)
        let peer = ["--peer", try PeerAddress.deserted().description, "--swarm", mesh.swarm]
        for way in [[], peer + ["--private"], peer + ["--alone"]] {
            let run = try mesh.run(embed(input, to: "out") + way + ["--peers-only"])
            #expect(run.code == 64 && run.output.contains("needs a mesh"), "\(run.output)")
        }
        #expect(Files.byteCount(path("out.progress")) == nil)
        // A mesh without nodes does not keep the job from finishing.
        let run = try mesh.run(embed(input, to: "out") + peer)
        #expect(run.output.contains("(300 embeddings: 300 on this computer)"), "\(run.output)")
    }

    @Test func `a run that died resumes, and repeats only what is torn or edited`() throws {
        let input = try passages(100)
        // The file size limit stops the command within the 36th record of 280 bytes.
        let limited = ["--fsize=10000", "--core=0", mesh.program] + embed(input, to: "out")
        let died = try TestProcess.run("/usr/bin/prlimit", limited)
        #expect(died.code != 0 && Files.byteCount(path("out")) == nil)
        var texts = ProcessMesh.passages(100)
        texts[3] = String(repeating: "long ", count: 100)
        _ = try mesh.clientFile("in.txt", "\u{FEFF}\r\n" + texts.joined(separator: " \r\n"))
        let resumed = try mesh.run(embed(input, to: "out")).output
        #expect(resumed.contains("34 from an earlier run, 66 on this computer"), "\(resumed)")
        #expect(resumed.contains("truncated 1 line to 256 tokens"), "\(resumed)")
        #expect(Files.list(mesh.clientData).filter { $0.hasPrefix("out") } == ["out"])
        #expect(try mesh.run(embed(input, to: "fresh")).code == 0 && isSame("out", as: "fresh"))
        let first = try JSONValue(
            parsing: Array(try FileBytes.read(path("out")).prefix { $0 != 10 }))
        let single = try mesh.run([
            "embed", "vectors", "--text", texts[0], "--json", "--data", mesh.clientData,
        ])
        #expect(first["line"]?.integer == 2)
        #expect(
            first["embedding"] == (try JSONValue(parsing: Array(single.output.utf8)))["embedding"])
        #expect(try mesh.run(embed(input, to: "in.txt")).output.contains("already exists"))
    }
}
