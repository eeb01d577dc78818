import Glibc
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// A `bored serve` process, and the `bored api-key` commands for its data directory.
final class CustomerServer {
    let mesh: ProcessMesh
    private let arguments: [String]
    private(set) var running: TestProcess
    private(set) var address: PeerAddress

    init(_ mesh: ProcessMesh, _ arguments: [String] = ["--alone"]) throws {
        self.mesh = mesh
        self.arguments = arguments + ["--data", mesh.clientData]
        (running, address) = try mesh.serve(self.arguments)
    }

    deinit { running.kill() }

    var databasePath: String { mesh.clientData + "/api-keys.db" }

    func restart(isKilled: Bool) throws {
        if isKilled { running.kill() } else { running.stop() }
        (running, address) = try mesh.serve(arguments)
    }

    @discardableResult
    func command(_ words: String...) throws -> TestProcess.Outcome { try command(words) }

    private func command(_ words: [String]) throws -> TestProcess.Outcome {
        try mesh.run(["api-key"] + words + ["--json", "--data", mesh.clientData])
    }

    /// Adds a customer and returns its key.
    func add(_ name: String, _ options: String...) throws -> String {
        let run = try command(["add", name] + options)
        return String(try #require(run.field("key"), "\(run.output)").dropFirst().dropLast())
    }

    /// The first customer's line of `bored api-key list`.
    func listed() throws -> JSONValue {
        try JSONValue(parsing: Array(try command("list").output.prefix { $0 != "\n" }.utf8))
    }

    func send(_ path: String, _ key: String?, _ body: String? = nil) throws -> HTTPExchange {
        try HTTPExchange(
            body == nil ? "GET" : "POST", path, at: address, body: body,
            headers: key.map { ["Authorization: Bearer \($0)"] } ?? [])
    }

    /// Asks the built-in model to continue a prompt of `promptCount` tokens.
    func complete(
        _ key: String?, promptCount: Int = 5, _ fields: String = #""max_tokens":1"#
    ) throws -> HTTPExchange {
        try send(
            "/v1/completions", key,
            #"{"model":"boredling","prompt":\#(Array(100..<100 + promptCount)),\#(fields)}"#)
    }

}
