import JSON
import Platform
import Primitives

/// Runs a `bored` command that prints one JSON object, as a child process of the API server.
package struct ChildCommand: Sendable {
    /// A command that finds this variable writes its error as a JSON line, `{"error":MESSAGE}`.
    package static let variable = "BORED_CHILD_OF_SERVER"

    let program: String
    /// The command's variables, as `NAME=VALUE`.
    let environment: [String]

    /// What a command has printed.
    struct Outcome {
        /// Nil unless standard output is a JSON value.
        let json: JSONValue?
        let hasSucceeded: Bool
        /// The first line of the command's error. Nil if it gave none, as when it ran out of time.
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
        return Outcome(
            json: try? JSONValue(parsing: output), hasSucceeded: code == 0,
            message: Self.error(in: errors).map { String($0.prefix { $0 != "\n" }) })
    }

    /// The error that has ended a command, given its standard error.
    static func error(in bytes: [UInt8]) -> String? {
        bytes.split(separator: 10).compactMap {
            try? JSONValue(parsing: Array($0))["error"]?.string
        }.last
    }
}
