public import Glibc

/// A handle to a spawned child process, used to signal it and wait for it.
public struct ChildProcess: Sendable {
    public let processID: pid_t

    /// The path of this program's executable.
    public static var ownPath: String { "/proc/self/exe" }

    /// The same under the program's name, unless that file has been replaced.
    public static var namedOwnPath: String {
        Files.linkTarget(ownPath).flatMap { Files.byteCount($0) == nil ? nil : $0 } ?? ownPath
    }

    /// Replaces this process with a new run of the same command line. The process ID stays, so a
    /// service manager notices nothing.
    public static func restartSelf() throws(SystemError) -> Never {
        for path in [namedOwnPath, ownPath] {
            // The arguments are null-terminated and live as long as the process.
            _ = unsafe execv(path, CommandLine.unsafeArgv)
        }
        throw .last("restart")
    }

    /// Spawns `path` with stdout and stderr appended to the file `log`. The child exits with this
    /// process.
    public init(path: String, arguments: [String], log: String) throws(SystemError) {
        var actions = unsafe posix_spawn_file_actions_t()
        // The structure is initialized before its only use and destroyed afterwards.
        unsafe posix_spawn_file_actions_init(&actions)
        defer { unsafe posix_spawn_file_actions_destroy(&actions) }
        for descriptor in [STDOUT_FILENO, STDERR_FILENO] {
            unsafe posix_spawn_file_actions_addopen(
                &actions, descriptor, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        }
        let words: [UnsafeMutablePointer<CChar>?] =
            unsafe ([path] + arguments).map { unsafe strdup($0) } + [nil]
        defer { unsafe words.forEach { word in unsafe free(word) } }
        var processID: pid_t = 0
        // The argument vector is nil-terminated, and its strings outlive the call.
        let status = unsafe posix_spawn(&processID, path, &actions, nil, words, environ)
        guard status == 0 else { throw SystemError(code: status, call: "posix_spawn \(path)") }
        self.processID = processID
    }

    init(processID: pid_t) { self.processID = processID }

    /// Spawns `path` on this process's terminal, with only the given `NAME=VALUE` environment
    /// variables.
    package init(path: String, arguments: [String], environment: [String]) throws(SystemError) {
        processID = try SupervisedProcess.spawn([path] + arguments, environment)
    }

    /// Reaps the child process and returns its exit code, or 128 plus the number of the signal that
    /// ended it. Nil while it runs.
    package func exitCode() -> Int? {
        var status: CInt = 0
        // `status` is a local variable.
        let found = unsafe waitpid(processID, &status, WNOHANG)
        guard found > 0 else { return found == 0 ? nil : 1 }
        return Int(status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + status & 0x7F)
    }

    /// Asks the child process to exit by sending it SIGTERM.
    public func terminate() { _ = Glibc.kill(processID, SIGTERM) }

    /// Ends the child process immediately by sending it SIGKILL.
    public func kill() { _ = Glibc.kill(processID, SIGKILL) }

    /// Waits for the child to exit and returns its waitpid(2) status.
    @discardableResult
    public func wait() -> Int32 {
        var status: Int32 = 0
        // `status` is a local variable.
        while unsafe waitpid(processID, &status, 0) < 0, errno == EINTR {}
        return status
    }
}

/// A directory that is removed with this value, together with everything in it.
public struct TemporaryDirectory: ~Copyable {
    public let path: String

    public init(prefix: String) throws(SystemError) {
        var template = Array("/tmp/\(prefix)-XXXXXX".utf8CString)
        // The template is a local, null-terminated string.
        guard unsafe mkdtemp(&template) != nil else { throw SystemError.last("mkdtemp") }
        path = String(
            decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    deinit { Files.removeAll(path) }
}
