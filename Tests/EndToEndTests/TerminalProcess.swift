import Glibc
import Platform
import Primitives
import TestProcesses
import Testing

/// Runs a program on a pseudoterminal, so that a test can type input and read the output.
final class TerminalProcess {
    private let terminal: CInt
    let processID: pid_t
    /// All output written to the terminal.
    private(set) var output = ""
    /// The offset at which the next `wait` starts searching.
    private var mark = 0

    init(_ path: String, _ arguments: [String], columns: UInt16 = 80) throws {
        var ends: (own: CInt, other: CInt) = (-1, -1)
        var place = [CChar](repeating: 0, count: 64)
        var size = winsize(ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0)
        // All pointers refer to local variables, and a terminal's path is shorter than 64 bytes.
        guard unsafe openpty(&ends.own, &ends.other, &place, nil, &size) == 0 else {
            throw SystemError(code: errno, call: "openpty")
        }
        defer { close(ends.other) }
        terminal = ends.own
        _ = fcntl(terminal, F_SETFD, FD_CLOEXEC)
        var actions = unsafe posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        // Both structs are initialized before their only use and destroyed after it.
        unsafe posix_spawn_file_actions_init(&actions)
        unsafe posix_spawnattr_init(&attributes)
        defer {
            unsafe posix_spawn_file_actions_destroy(&actions)
            unsafe posix_spawnattr_destroy(&attributes)
        }
        // A session leader's first terminal becomes its controlling terminal, so Ctrl-C reaches it.
        unsafe posix_spawnattr_setflags(&attributes, 0x80)
        unsafe posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, place, O_RDWR, 0)
        unsafe posix_spawn_file_actions_adddup2(&actions, STDIN_FILENO, STDOUT_FILENO)
        unsafe posix_spawn_file_actions_adddup2(&actions, STDIN_FILENO, STDERR_FILENO)
        let command = ["/usr/bin/env", "TERM=xterm", "HOME=/nonexistent", path] + arguments
        let words: [UnsafeMutablePointer<CChar>?] = unsafe command.map { unsafe strdup($0) } + [nil]
        defer { unsafe words.forEach { word in unsafe free(word) } }
        var processID: pid_t = 0
        // The vector is nil-terminated, and its strings outlive the call.
        let status = unsafe posix_spawn(
            &processID, command[0], &actions, &attributes, words, environ)
        guard status == 0 else { throw SystemError(code: status, call: "posix_spawn \(path)") }
        self.processID = processID
    }

    /// Whether `finish` has collected the exit code.
    private var isTaken = false

    deinit {
        close(terminal)
        guard !isTaken else { return }
        kill(processID, SIGKILL)
        // The exit status is not needed.
        _ = waitpid(processID, nil, 0)
    }

    func resize(columns: UInt16) {
        var size = winsize(ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0)
        // The struct outlives the call.
        _ = unsafe ioctl(terminal, UInt(TIOCSWINSZ), &size)
    }

    func type(_ text: String) {
        let bytes = Array(text.utf8)
        // The count is the array's size.
        _ = unsafe write(terminal, bytes, bytes.count)
    }

    /// Waits until the text appears after the previous match. Returns the output up to its end.
    @discardableResult
    func wait(for text: String) throws -> String {
        let deadline = SystemClock.now() + .seconds(30)
        while true {
            let rest = output.utf8.dropFirst(mark)
            if let found = Array(rest).firstRange(of: Array(text.utf8)) {
                mark += found.upperBound
                return String(decoding: rest.prefix(found.upperBound), as: UTF8.self)
            }
            guard SystemClock.now() < deadline, read() else {
                kill(processID, SIGKILL)
                Issue.record("'\(text)' never came: \(output.suffix(2_000))")
                throw SystemError(code: ETIMEDOUT, call: "terminal")
            }
        }
    }

    /// Waits for the program to exit and returns its exit code. The test fails if it neither exits
    /// nor writes anything.
    func finish() -> Int32 {
        while read() {}
        var status: Int32 = 0
        do {
            // The pointer refers to a local variable.
            try eventually { unsafe waitpid(processID, &status, WNOHANG) != 0 }
        } catch {
            Issue.record("the program did not exit: \(output.suffix(2_000))")
            return -SIGKILL
        }
        isTaken = true
        return TestProcess.code(ofStatus: status)
    }

    /// Returns false on timeout, or if the program has closed the terminal.
    private func read() -> Bool {
        var wanted = pollfd(fd: terminal, events: Int16(POLLIN), revents: 0)
        // The pointer refers to one local struct.
        guard unsafe poll(&wanted, 1, 30_000) > 0 else { return false }
        var bytes = [UInt8](repeating: 0, count: 65_536)
        // The count is the array's size.
        let count = unsafe Glibc.read(terminal, &bytes, bytes.count)
        guard count > 0 else { return false }
        output += String(decoding: bytes[..<count], as: UTF8.self)
        return true
    }
}
