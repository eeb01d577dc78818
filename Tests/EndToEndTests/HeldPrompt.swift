import Platform
import Primitives
import TestProcesses

/// A `bored prompt` that pauses at a chosen token, so that a test can inject a fault in the middle
/// of a response, however fast the model is.
final class HeldPrompt {
    let process: TestProcess
    private let directory: TemporaryDirectory

    /// Returns once the prompt has printed its first tokens and is holding its response.
    ///
    /// - Parameter command: The program and its arguments.
    init(_ command: [String], afterTokenCount count: Int, within limit: Interval) throws {
        let directory = try TemporaryDirectory(prefix: "bored-hold")
        let marker = directory.path + "/held"
        process = try TestProcess("/usr/bin/env", ["BORED_TEST_HOLD=\(count):\(marker)"] + command)
        self.directory = directory
        try process.wait(within: limit) { Files.byteCount(marker) != nil }
    }

    /// The IDs of the chain's nodes, in order. The prompt needs `--json --stats`.
    var chain: [String] {
        let line = process.output.split(separator: "\n").last { $0.hasPrefix("{\"chain\"") }
        return (line ?? "").split(separator: "\"node\":\"").dropFirst().map { "\($0.prefix(64))" }
    }

    func release() throws { try Files.remove(directory.path + "/held") }

    /// Releases the response, and waits for its end.
    func finish() throws -> TestProcess.Outcome {
        try release()
        return process.finish()
    }
}
