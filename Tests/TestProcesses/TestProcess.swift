package import Glibc
import Platform
package import Primitives
import Testing

/// A process that a test has started. Every wait for it has a deadline, and it is killed when this
/// object is released.
package final class TestProcess {
    /// How a process ended.
    package struct Outcome: Sendable {
        /// The exit code, or the negated number of the signal that killed the process.
        package var code: Int32
        /// Standard output and standard error, interleaved.
        package var output: String

        package init(code: Int32, output: String) {
            self.code = code
            self.output = output
        }

        /// The text of a field, from the last JSON line that contains it.
        package func field(_ name: String) -> String? {
            for line in output.split(separator: "\n").reversed() {
                guard let start = line.firstRange(of: "\"\(name)\":") else { continue }
                let rest = line[start.upperBound...]
                if rest.hasPrefix("["), let end = rest.firstIndex(of: "]") {
                    return String(rest[...end])
                }
                return String(rest.prefix { $0 != "," && $0 != "}" })
            }
            return nil
        }
    }

    private let child: ChildProcess
    private let command: String
    private let directory: TemporaryDirectory
    private var code: Int32?

    /// - Parameter log: A file to append the output to. `output` then stays empty.
    package init(_ path: String, _ arguments: [String], log: String? = nil) throws {
        let directory = try TemporaryDirectory(prefix: "bored-process")
        child = try ChildProcess(
            path: path, arguments: arguments, log: log ?? directory.path + "/output")
        command = ([path] + arguments).joined(separator: " ")
        self.directory = directory
    }

    deinit { kill() }

    /// Runs a program to completion.
    @discardableResult
    package static func run(_ path: String, _ arguments: [String]) throws -> Outcome {
        try TestProcess(path, arguments).finish()
    }

    /// Runs a shell script to completion. The arguments become `$0`, `$1` and so on.
    @discardableResult
    package static func shell(_ script: String, _ arguments: [String] = []) throws -> Outcome {
        try run("/bin/sh", ["-c", script] + arguments)
    }

    /// Writes an executable script. Use this for every file that a test executes.
    ///
    /// A shell does the writing. If this process did, a child that another test starts meanwhile
    /// would inherit the open file, and Linux does not execute a file that is open for writing.
    package static func writeScript(_ text: String, to path: String) throws {
        let outcome = try shell(#"printf %s "$0" > "$1" && chmod 755 "$1""#, [text, path])
        precondition(outcome.code == 0, "Could not write \(path): \(outcome)")
    }

    package var processID: pid_t { child.processID }

    /// The output so far.
    package var output: String { contents(ofLog: directory.path + "/output") }

    package var hasEnded: Bool {
        var status: Int32 = 0
        // `status` is a local variable.
        if code == nil, unsafe waitpid(processID, &status, WNOHANG) == processID {
            code = Self.code(ofStatus: status)
        }
        return code != nil
    }

    /// Converts a status of waitpid(2) to an `Outcome`'s code.
    package static func code(ofStatus status: Int32) -> Int32 {
        status & 0x7F == 0 ? (status >> 8) & 0xFF : -(status & 0x7F)
    }

    /// Waits until a condition holds. Fails at once if the process ends first.
    package func wait(
        within limit: Interval = .seconds(30), file: String = #fileID, line: Int = #line,
        until isMet: () throws -> Bool
    ) throws {
        try eventually(within: limit, showing: output, file: file, line: line) {
            try hasEnded || isMet()
        }
        guard try !hasEnded || isMet() else {
            throw Timeout(description: "\(file):\(line): \(command) ended early\n\(output)")
        }
    }

    /// Waits until the output contains a text.
    package func wait(
        for text: String, within limit: Interval = .seconds(30), file: String = #fileID,
        line: Int = #line
    ) throws {
        try wait(within: limit, file: file, line: line) { output.contains(text) }
    }

    /// Waits for the process to end. At the limit, it is killed and the test fails.
    @discardableResult
    package func finish(within limit: Interval = .minutes(5)) -> Outcome {
        do {
            try eventually(within: limit) { hasEnded }
        } catch {
            Issue.record("\(command) did not end within \(limit.milliseconds) ms\n\(output)")
            kill()
        }
        return Outcome(code: code ?? -SIGKILL, output: output)
    }

    /// Sends a signal, unless the process has ended and its ID may belong to another.
    package func send(_ signal: Int32) {
        if !hasEnded { _ = Glibc.kill(processID, signal) }
    }

    /// Asks the process to exit, and waits until it has.
    @discardableResult
    package func stop() -> Outcome {
        send(SIGTERM)
        return finish(within: .seconds(30))
    }

    /// Ends the process without notice.
    package func kill() {
        guard !hasEnded else { return }
        child.kill()
        code = Self.code(ofStatus: child.wait())
    }
}

/// The contents of a log file, which is empty until it exists.
package func contents(ofLog path: String) -> String {
    String(decoding: (try? FileBytes.read(path)) ?? [], as: UTF8.self)
}
