import Glibc
import Platform
import Primitives
import Store
import Synchronization
import TestProcesses
import TestServer
import Testing

/// Tests `bored model get` as a real process against a mock Hugging Face server on loopback.
@Suite(.serialized, .built("bored")) struct ModelGetTests {
    private static let name = "owner/tiny"

    /// A mock server with one repository containing one file. The first requests for it are slow.
    private func hub(
        _ file: [UInt8], digest: String, called fileName: String = "tiny-F16.gguf",
        slowRequestCount: Int = 0
    ) throws -> TestServer {
        let count = Atomic<Int>(0)
        return try TestServer { request in
            guard !request.path.contains("/api/") else {
                let hash = #"{"sha256":"\#(digest)","size":\#(file.count)}"#
                let entry = #"{"rfilename":"\#(fileName)","lfs":\#(hash)}"#
                return TestServer.Reply(#"{"id":"\#(Self.name)","siblings":[\#(entry)]}"#)
            }
            var reply = TestServer.Reply.file(file, for: request)
            let isSlow = count.add(1, ordering: .relaxed).newValue <= slowRequestCount
            reply.pauseMicroseconds = isSlow ? 1_000_000 : 0
            return reply
        }
    }

    /// The file's hash, computed by an independent program.
    private func digest(of path: String, in mesh: ProcessMesh) throws -> String {
        String(try TestProcess.run("/usr/bin/sha256sum", [path]).output.prefix(64))
    }

    /// Starts the command with an environment that sets only the server's address.
    private func begin(
        _ mesh: ProcessMesh, _ hub: String, _ extra: [String] = [], proxy: String = ""
    ) throws -> TestProcess {
        let variables = ["HF_ENDPOINT=" + hub, "HOME=" + mesh.data(8), "HTTP_PROXY=" + proxy]
        return try TestProcess(
            "/usr/bin/env",
            ["-i"] + variables + [mesh.program, "model", "get", Self.name]
                + ["--data", mesh.data(1)] + extra)
    }

    /// Waits until a download's saved progress satisfies `isWanted`.
    private func waitForNotes(_ path: String, until isWanted: (String) -> Bool) throws -> String {
        try eventually(within: .seconds(20), showing: contents(ofLog: path)) { () -> String? in
            let text = (try? FileBytes.read(path)).map { String(decoding: $0, as: UTF8.self) }
            return text.flatMap { isWanted($0) ? $0 : nil }
        }
    }

    /// Whether a process has a handler for SIGTERM (proc(5), SigCgt).
    private func handlesTermination(_ process: TestProcess) -> Bool {
        // The file reports no size until it is read.
        guard let file = unsafe fopen("/proc/\(process.processID)/status", "r") else { return true }
        defer { unsafe fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 8_192)
        let count = unsafe fread(&bytes, 1, bytes.count, file)
        let status = String(decoding: bytes.prefix(count), as: UTF8.self)
        let caught = status.split(separator: "SigCgt:\t").last?.prefix(16) ?? ""
        return (UInt64(caught, radix: 16) ?? 0) >> UInt64(SIGTERM - 1) & 1 == 1
    }

    @Test func `nodes that share data download a model once, and its clients see their names`()
        throws
    {
        let mesh = try ProcessMesh(named: "shared")
        let path = try TinyModelFile().write(in: mesh)
        let file = try FileBytes.read(path, limit: 1 << 26)
        let server = try hub(file, digest: try digest(of: path, in: mesh))
        let variables = ["-i", "HF_ENDPOINT=" + server.address, "HOME=" + mesh.data(8)]
        let options = ["--shared-data", mesh.clientData, "--model", Self.name, "--layers", "50%"]
        let first = try TestProcess(
            "/usr/bin/env",
            variables + [mesh.program, "node", "--listen", "127.0.0.1:0", "--swarm", mesh.swarm]
                + ProcessMesh.sharingMachine(options + ["--data", mesh.data(0), "--name", "one"]))
        defer { first.kill() }
        let directory = try DataDirectory(mesh.data(0))
        let peer = try eventually { directory.runningNode()?.address }
        // This node does not know the server, and must not need one.
        let second = try TestProcess(
            "/usr/bin/env",
            ["-i", "HF_HUB_OFFLINE=1", mesh.program, "node", "--listen", "127.0.0.1:0"]
                + ["--swarm", mesh.swarm, "--peer", peer.description]
                + ProcessMesh.sharingMachine(options + ["--data", mesh.data(1), "--name", "two"]))
        defer { second.kill() }
        _ = try mesh.health(of: peer) { $0.code == 0 && $0.output.contains(#""name":"two""#) }
        let run = try mesh.run(
            ["prompt", "Hi", "--max-tokens", "1", "--chain", "--pace", "1", "--swarm", mesh.swarm]
                + ["--peer", peer.description, "--data", mesh.clientData])
        let chain = /\(chain: (one|two) layers 0-1, (one|two) layers 2-3\)/
        #expect(run.code == 0 && run.output.contains(chain), "\(run.output)")
        _ = kill(first.processID, SIGTERM)
        #expect(first.finish().code == 0)
    }

    @Test func `a model is fetched, imported and ready, and leaves nothing else`() throws {
        let mesh = try ProcessMesh(named: "get")
        let path = try TinyModelFile().write(in: mesh)
        let file = try FileBytes.read(path, limit: 1 << 26)
        let server = try hub(file, digest: try digest(of: path, in: mesh))
        let run = try begin(mesh, server.address, ["--name", "small"]).finish()
        #expect(run.code == 0 && !run.output.contains("\u{1B}"), "\(run.output)")
        let logits = ["model", "logits", "--tokens", "5", "--data", mesh.data(1)]
        let (stored, read) = (try mesh.run(logits + ["small"]), try mesh.run(logits + [path]))
        #expect(stored.code == 0 && stored.output == read.output)
        #expect(unsafe access(mesh.data(1) + "/downloads", F_OK) != 0)
    }

    @Test func `a file of one's own is imported, and no hub is asked for it`() throws {
        let mesh = try ProcessMesh(named: "own")
        let path = try TinyModelFile().write(in: mesh)
        let data = ["--data", mesh.data(1)]
        let run = try mesh.run(["model", "get", path, "--name", "mine"] + data)
        #expect(run.code == 0 && run.output.contains("mine "), "\(run.output)")
        let absent = try mesh.run(["model", "get", "./none.gguf"] + data)
        #expect(absent.code == 1 && absent.output.contains("none.gguf"), "\(absent.output)")
    }

    @Test func `a killed download goes on with what it has`() throws {
        let mesh = try ProcessMesh(named: "killed")
        let path = try TinyModelFile().write(in: mesh)
        let file = try FileBytes.read(path, limit: 1 << 26)
        let server = try hub(file, digest: try digest(of: path, in: mesh), slowRequestCount: 2)
        let notes = mesh.data(1) + "/downloads/owner--tiny/tiny/tiny-F16.gguf.state"
        let first = try begin(mesh, server.address)
        let noted = try waitForNotes(notes) { !$0.contains("[0]") }
        first.kill()
        _ = first.finish()
        let stopped = try begin(mesh, server.address)
        _ = try waitForNotes(notes) { $0 != noted }
        // The command handles signals only after its first progress event.
        try stopped.wait(within: .seconds(20)) { handlesTermination(stopped) }
        stopped.send(SIGTERM)
        let words = stopped.finish()
        #expect(words.code == 130 && words.output.contains("again to resume"), "\(words.output)")
        let last = try begin(mesh, server.address, ["--json"]).finish()
        #expect(last.code == 0 && last.output.contains("\"digest\":"), "\(last.output)")
        let starts = server.requests.compactMap { $0.range(of: file.count)?.lowerBound }
        #expect(starts.count == 3 && starts[0] == 0 && starts[1] > 0, "\(starts)")
    }

    @Test func `a proxy is asked for the hub, and named where it is broken`() throws {
        let mesh = try ProcessMesh(named: "proxy")
        let path = try TinyModelFile().write(in: mesh)
        let file = try FileBytes.read(path, limit: 1 << 26)
        // The proxy responds itself, so this host name is never resolved.
        let proxy = try hub(file, digest: try digest(of: path, in: mesh))
        let run = try begin(mesh, "http://hub.invalid", proxy: proxy.address).finish()
        #expect(run.code == 0, "\(run.output)")
        #expect(proxy.requests.allSatisfy { $0.path.hasPrefix("http://hub.invalid/") })
        let silent = try BoundSocket()
        let broken = try begin(mesh, "http://hub.invalid", proxy: silent.address).finish()
        #expect(broken.output.contains("Correct or unset HTTP_PROXY"), "\(broken.output)")
    }

    @Test func `a name that is taken is refused before any file is fetched`() throws {
        let mesh = try ProcessMesh(named: "taken")
        let path = try TinyModelFile().write(in: mesh)
        let data = ["--name", "one", "--data", mesh.data(1)]
        #expect(try mesh.run(["model", "import", path] + data).code == 0)
        let server = try hub([], digest: "")
        let taken = try begin(mesh, server.address, ["--name", "one"]).finish()
        #expect(taken.code == 1 && taken.output.contains("already"), "\(taken.output)")
        #expect(try begin(mesh, server.address, ["--name", "a/b"]).finish().code == 64)
        // Only the listing is read, since a vision encoder could be added under the same name.
        #expect(server.requests.map { $0.path.hasPrefix("/api/") } == [true])
    }

    @Test func `what is no model is refused, and not kept`() throws {
        let mesh = try ProcessMesh(named: "none")
        let path = try TinyModelFile().write(in: mesh)
        var file = try FileBytes.read(path, limit: 1 << 26)
        file[0] = 0
        let wrong = path + ".wrong"
        let stream = unsafe fopen(wrong, "w")
        // The count is the buffer's size.
        unsafe fwrite(file, 1, file.count, stream)
        unsafe fclose(stream)
        let server = try hub(file, digest: try digest(of: wrong, in: mesh))
        let run = try begin(mesh, server.address).finish()
        #expect(run.code == 1 && run.output.contains("'GGUF'"), "\(run.output)")
        #expect(unsafe access(mesh.data(1) + "/downloads", F_OK) != 0)
    }
}
