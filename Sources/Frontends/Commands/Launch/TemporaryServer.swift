import JSON
import Platform
import Primitives

/// A `bored serve` that runs on a free loopback port for as long as this command does.
final class TemporaryServer {
    /// How long the server may take to listen. It may first have to import a model.
    private static let startTime = Interval.minutes(60)
    private static let stopTime = Interval.seconds(2)
    /// How much of the end of the server's log is kept.
    private static let logByteCount = 8_192

    let key = SystemEntropy.bytes(16).map { String(Int($0) + 256, radix: 16).dropFirst() }.joined()
    private let process: SupervisedProcess
    private var log: [UInt8] = []
    private var hasExited = false

    /// Starts the server with the options that were typed for this command. It reads the same
    /// environment and configuration file.
    init(_ settings: Settings) throws {
        var variables = ["BORED_KEY": key, "BORED_KEY_FILE": ""]
        for option in settings.command.options where settings.typedNames.contains(option.name) {
            variables[option.environmentName] = settings.list(option.name).joined(separator: ",")
        }
        process = try SupervisedProcess(
            path: ChildProcess.ownPath, arguments: ["serve", "--json", "--listen", "127.0.0.1:0"],
            environment: environment(with: variables), isDetached: true)
    }

    /// Waits until the server listens, and returns its address.
    func address() throws(CommandError) -> PeerAddress {
        let deadline = SystemClock.now() + Self.startTime
        var output: [UInt8] = []
        while !output.contains(0x0A), !hasExited, SystemClock.now() < deadline {
            output += read()
            showLog()
        }
        let url = (try? JSONValue(parsing: output))?["listening"]?.string ?? ""
        guard let address = PeerAddress(String(url.dropFirst("http://".count))) else {
            throw CommandError("The API server did not start.")
        }
        return address
    }

    /// Waits briefly for the server's output and returns it. Its log is kept for later, because it
    /// would garble the agent's screen.
    @discardableResult
    func read() -> [UInt8] {
        hasExited = hasExited || process.exitCode() != nil
        let (output, errors) = process.read(patience: .milliseconds(100))
        log = Array((log + errors).suffix(Self.logByteCount))
        return output
    }

    /// Stops the server, and shows what it has logged.
    func stop() {
        for isForced in [false, true] where !hasExited {
            process.stop(isForced: isForced)
            let deadline = SystemClock.now() + Self.stopTime
            while !hasExited, SystemClock.now() < deadline { read() }
        }
        showLog()
    }

    private func showLog() {
        for line in exchange(&log, with: []).split(separator: 0x0A) {
            Console.note(String(decoding: line, as: UTF8.self))
        }
    }
}

/// This process's environment with some variables replaced, each as `NAME=VALUE`.
func environment(with variables: [String: String]) -> [String] {
    SupervisedProcess.ownEnvironment.filter { variables[String($0.prefix { $0 != "=" })] == nil }
        + variables.map { $0 + "=" + $1 }
}
