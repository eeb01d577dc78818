import Glibc
import JSON
import Platform
import Primitives
import TaskRunning

/// Gives a long command an entry in `bored job list`, and `--detach`.
///
/// The command wraps its work in `perform`, and calls `begin` once it has checked its input. From
/// then on it updates `status`, and treats `isCanceled` like Ctrl-C.
///
/// A detached command runs in a second process. That one does the checks on the terminal, so the
/// user sees any mistake, and only then leaves it.
final class ListedRun {
    /// Holds the first process's ID, which tells the second from a process that it has started.
    private static let marker = "_BORED_DETACHING"

    private let settings: Settings
    /// Nil before `begin`, and if the list is full or not writable.
    private(set) var status: JobStatusFile?

    private init(_ settings: Settings) { self.settings = settings }

    /// `BORED_DETACH` applies to `job run` alone: scripts that set it wait for the other commands.
    var isDetached: Bool {
        settings.flag(.detach) && !settings.flag(.dryRun)
            && (settings.typedNames.contains(.detach) || settings.command.name == "job run")
    }
    var isCanceled: Bool { status?.isCanceled == true }

    /// Runs a command's work, here or in a second process, and records its exit code. Nothing may
    /// have read standard input before.
    static func perform(_ settings: Settings, _ work: (ListedRun) throws -> Int32) throws -> Int32 {
        let run = ListedRun(settings)
        guard !run.isDetached || environmentValue(marker) == String(getppid()) else {
            return try run.startSecondProcess()
        }
        var code: Int32 = 1
        defer {
            Console.flush()
            run.status?.end(exitCode: Console.failure == nil ? code : 1)
        }
        do { code = try work(run) } catch {
            code =
                error is UsageError ? UsageError.exitCode : (error as? CommandError)?.exitCode ?? 1
            // Whoever follows the job stops reading its log once the status says that it has ended.
            guard run.isDetached else { throw error }
            Console.fail(error)
        }
        return code
    }

    /// Enters the list and, with `--detach`, leaves the terminal.
    ///
    /// - Parameter output: The path of the results, or nil if they go to standard output.
    func begin(_ kind: JobKind, name: String, output: String?) throws {
        status = (try? settings.dataDirectory()).flatMap { JobStatusFile(in: $0) }
        var place = output.map {
            Files.realPath($0.hasPrefix("/") ? $0 : Files.realPath(".") + "/" + $0)
        }
        if isDetached {
            guard let status else {
                throw CommandError(
                    "Cannot detach the job: too many are running, or the data directory is not "
                        + "writable.")
            }
            try Self.leaveTerminal(
                output: output == nil ? status.printedPath : status.logPath, log: status.logPath)
            place = place ?? status.printedPath
        }
        status?.describe(
            kind, name: name, output: place ?? "standard output", isDetached: isDetached)
    }

    /// Starts the second process, and waits until its job runs or it exits.
    private func startSecondProcess() throws -> Int32 {
        let (jobs, marker) = (JobList(in: try settings.dataDirectory()), Self.marker)
        let child = try ChildProcess(
            path: Files.linkTarget(ChildProcess.ownPath) ?? ChildProcess.ownPath,
            arguments: Array(CommandLine.arguments.dropFirst()),
            environment: SupervisedProcess.ownEnvironment.filter { !$0.hasPrefix(marker + "=") }
                + ["\(marker)=\(getpid())"])
        while true {
            let code = child.exitCode()
            let own = jobs.entries.first {
                $0.isDetached && $0.fields["processID"]?.integer == Int(child.processID)
            }
            if let own {
                var line = JSONLine()
                line.add("id", own.id)
                let text =
                    "Job \(own.id) runs in the background. To watch it: bored job follow \(own.id)"
                Console.line(settings.wantsJSON ? line.text : text)
                return 0
            }
            if let code { return Int32(code) }
            usleep(50_000)
        }
    }

    /// Makes this process independent of its terminal, and sends what it prints to files.
    private static func leaveTerminal(output: String, log: String) throws(SystemError) {
        Console.flush()
        setsid()
        for (stream, path) in [
            (STDIN_FILENO, "/dev/null"), (STDOUT_FILENO, output), (STDERR_FILENO, log),
        ] {
            let file = try File(path, O_RDWR | O_CREAT | O_APPEND, mode: 0o600)
            dup2(file.number, stream)
        }
    }
}

extension OptionSpecification {
    static let detach = OptionSpecification(
        .detach, .flag, "run in the background; see bored job list")
}
