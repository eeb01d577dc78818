import Glibc
import JSON
import Platform
import Primitives
import TaskRunning

/// Runs `bored job run --detach` in a second process. That one checks the job on the terminal, so
/// the user sees any mistake, and only then leaves it.
enum Detaching {
    /// Holds the first process's ID, which tells the second from a process that it has started.
    private static let marker = "_BORED_DETACHING"

    static var isSecondProcess: Bool { environmentValue(marker) == String(getppid()) }

    /// Starts the second process, and waits until its job runs or it exits.
    static func start(among jobs: JobList, wantsJSON: Bool) throws -> Int32 {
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
                Console.line(wantsJSON ? line.text : text)
                return 0
            }
            if let code { return Int32(code) }
            usleep(50_000)
        }
    }

    /// Makes this process independent of its terminal, and sends its messages to a file.
    static func leaveTerminal(log path: String) throws(SystemError) {
        let log = try File(path, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, mode: 0o600)
        let nothing = try File("/dev/null", O_RDONLY)
        Console.flush()
        setsid()
        dup2(nothing.number, STDIN_FILENO)
        for stream in [STDOUT_FILENO, STDERR_FILENO] { dup2(log.number, stream) }
    }
}
