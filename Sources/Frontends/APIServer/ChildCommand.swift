import JSON
import Platform
import Primitives

/// Runs a `bored` command that prints one JSON object, as a child process of the API server.
struct ChildCommand: Sendable {
    let program: String
    /// The command's variables, as `NAME=VALUE`.
    let environment: [String]

    /// What a command has printed.
    struct Outcome {
        /// Nil unless standard output is a JSON value.
        let json: JSONValue?
        let hasSucceeded: Bool
        /// The command's error message. Nil if it gave none, as when it ran out of time.
        let message: String?
    }

    /// Blocks until the command has ended, and kills it at the time limit.
    func run(_ arguments: [String], input: String? = nil, limit: Interval) throws(SystemError)
        -> Outcome
    {
        let child = try SupervisedProcess(
            path: program, arguments: arguments, environment: environment,
            input: input.map { Array($0.utf8) })
        let end = SystemClock.now() + limit
        var (output, errors, code) = ([UInt8](), [UInt8](), Int?.none)
        while true {
            // Only output that is read after the exit is known to be the last.
            code = code ?? child.exitCode()
            let more = child.read(patience: code == nil ? .milliseconds(100) : .zero)
            output = (output + more.output).suffix(Limits.commandOutputByteCount)
            errors = (errors + more.errors).suffix(Limits.actionMessageByteCount)
            if code != nil, more.output.isEmpty, more.errors.isEmpty { break }
            if code == nil, end <= SystemClock.now() { child.stop(isForced: true) }
        }
        let message = String(decoding: errors, as: UTF8.self).split(separator: "\n")
            .last { $0.hasPrefix("bored: ") }?.trimmingPrefix("bored: ")
        return Outcome(
            json: try? JSONValue(parsing: output), hasSucceeded: code == 0,
            message: message.map(String.init))
    }
}
