import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Runs commands on a computer of 16 MiB, whose `/proc/meminfo` is a file of the test's. Their own
/// memory is hidden from them, or it would fill that computer.
@Suite(.serialized, .built("bored"), .asRoot(if: InstalledService.canBeMade, "util-linux"))
struct LowMemoryTests {
    private let mesh: ProcessMesh
    private var meminfo: String { mesh.clientData + "/meminfo" }

    init() throws {
        mesh = try ProcessMesh(named: "low-memory")
        let path = try TinyModelFile().write(in: mesh)
        let run = try mesh.run(["model", "import", path, "--name", "m", "--data", mesh.clientData])
        try #require(run.code == 0, "\(run.output)")
        try leave(kibibytes: 16_000)
    }

    /// Overwrites the file in place, because a mount stays with the file that it was made for.
    private func leave(kibibytes: Int) throws {
        let script = #"printf 'MemTotal: 16384 kB\nMemAvailable: %8d kB\n' "$1" 1<> "$0""#
        let run = try TestProcess("/bin/sh", ["-c", script, meminfo, "\(kibibytes)"]).finish()
        try #require(run.code == 0, "\(run.output)")
    }

    private func begin(_ arguments: [String]) throws -> TestProcess {
        let script =
            #"mount --bind "$0" /proc/meminfo && mount --bind "$0" /proc/$$/status && exec "$@""#
        return try TestProcess(
            "/usr/bin/env",
            ["unshare", "--mount", "sh", "-c", script, meminfo, mesh.program] + arguments
                + ["--data", mesh.clientData])
    }

    private func complete(_ letter: Character, at address: PeerAddress) throws -> HTTPExchange {
        // The disk would restore a prompt that fills one of its blocks.
        let prompt = String(repeating: letter, count: 100)
        let body = #"{"model":"m","prompt":"\#(prompt)","max_tokens":1}"#
        return try HTTPExchange("POST", "/v1/completions", at: address, body: body)
    }

    @Test func `a command says how much memory is missing, unless it is to run alone`() throws {
        try leave(kibibytes: 0)
        let question = ["prompt", "Hello", "--model", "boredling", "--max-tokens", "2"]
        #expect(try begin(question + ["--alone"]).finish().code == 0)
        let run = try begin(question + ["--swarm", mesh.swarm]).finish()
        #expect(run.code == 1)
        #expect(run.output.contains("MiB more memory"), "\(run.output)")
    }

    @Test func `a server says how much memory is missing`() throws {
        try leave(kibibytes: 0)
        let server = try begin(
            ["serve", "--json", "--listen", "127.0.0.1:0", "--swarm", mesh.swarm, "--wait", "3"])
        defer { server.stop() }
        let body = #"{"model":"boredling","prompt":"Hello","max_tokens":1}"#
        let address = try server.listeningAddress()
        let reply = try HTTPExchange("POST", "/v1/completions", at: address, body: body)
        #expect(reply.status == 503)
        #expect(reply.body.contains("MiB more memory than this computer has"), "\(reply.body)")
    }

    @Test(arguments: [true, false])
    func `a server drops cached prompts when other programs need the memory`(isAlone: Bool) throws {
        let way = isAlone ? ["--alone"] : ["--swarm", mesh.swarm]
        let server = try begin(["serve", "--json", "--listen", "127.0.0.1:0"] + way)
        defer { server.stop() }
        let address = try server.listeningAddress()
        func isFirstOfManyCached() throws -> Bool {
            for letter in "abcdefghijklmnopqrstuvwx" { _ = try complete(letter, at: address) }
            let reply = try complete("a", at: address)
            let details = try reply.json()["usage"]?["prompt_tokens_details"]
            return try #require(details?["cached_tokens"]?.integer, "\(reply.body)") > 50
        }
        #expect(try isFirstOfManyCached())
        try leave(kibibytes: 0)
        try eventually(showing: server.output) { try !isFirstOfManyCached() }
    }
}
