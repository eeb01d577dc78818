import Glibc
package import Primitives

/// A child process whose standard output and standard error are read by its parent, and which ends
/// when the parent does, even if that is killed.
package struct SupervisedProcess: ~Copyable {
    private let processID: pid_t
    private let output: Descriptor
    private let errors: Descriptor
    /// The parent's end of the child's standard input, or of its descriptor 3 if it is given input.
    /// When it closes, the kernel sends the child SIGIO, which terminates it (fcntl(2), O_ASYNC).
    private let lifeline: Descriptor

    /// The environment variables of this process, each as `NAME=VALUE`.
    package static var ownEnvironment: [String] {
        var entries: [String] = []
        // The array is nil-terminated, and this program never changes its environment.
        while let entry = unsafe environ[entries.count] {
            entries.append(unsafe String(cString: entry))
        }
        return entries
    }

    /// Spawns the program at `path`, with only the given `NAME=VALUE` environment variables.
    ///
    /// - Parameters:
    ///   - text: The child's whole standard input, which must fit in a socket's buffer.
    ///   - isDetached: Whether the child gets a process group of its own, so that the terminal's
    ///     Ctrl-C does not reach it.
    package init(
        path: String, arguments: [String], environment: [String], input text: [UInt8]? = nil,
        isDetached: Bool = false
    ) throws(SystemError) {
        let input = try Channel()
        let output = try Channel()
        let errors = try Channel()
        var streams = [input.far.number, output.far.number, errors.far.number]
        var filled: Channel?
        if let text {
            // Writing to the lifeline would raise SIGIO too.
            let channel = try Channel()
            try channel.fill(with: text)
            streams = [channel.far.number] + streams[1...] + streams[..<1]
            filled = consume channel
        }
        let processID = try Self.spawn(
            [path] + arguments, environment, streams: streams, isDetached: isDetached)
        _ = consume filled
        // The child's end of the lifeline shares its owner and flags with this descriptor.
        _ = fcntl(input.far.number, F_SETOWN, processID)
        _ = fcntl(input.far.number, F_SETFL, O_ASYNC | O_NONBLOCK)
        self.processID = processID
        lifeline = input.near
        self.output = output.near
        self.errors = errors.near
    }

    /// Starts a program with the given standard input, output and error, and with the default
    /// handling of the signals that end it.
    static func spawn(
        _ words: [String], _ environment: [String], streams: [CInt] = [], isDetached: Bool = false
    ) throws(SystemError) -> pid_t {
        // The structures are initialized before their only use and destroyed afterwards.
        var actions = unsafe posix_spawn_file_actions_t()
        unsafe posix_spawn_file_actions_init(&actions)
        defer { unsafe posix_spawn_file_actions_destroy(&actions) }
        for (target, source) in streams.enumerated() {
            unsafe posix_spawn_file_actions_adddup2(&actions, source, CInt(target))
        }
        var (attributes, signals) = (posix_spawnattr_t(), sigset_t())
        unsafe posix_spawnattr_init(&attributes)
        defer { unsafe posix_spawnattr_destroy(&attributes) }
        unsafe sigemptyset(&signals)
        unsafe posix_spawnattr_setsigmask(&attributes, &signals)
        for number in [SIGIO, SIGPIPE, SIGTERM] { _ = unsafe sigaddset(&signals, number) }
        unsafe posix_spawnattr_setsigdefault(&attributes, &signals)
        let flags = POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF
        unsafe posix_spawnattr_setflags(
            &attributes, Int16(flags | (isDetached ? POSIX_SPAWN_SETPGROUP : 0)))
        let arguments: [UnsafeMutablePointer<CChar>?] =
            unsafe words.map { unsafe strdup($0) } + [nil]
        let variables: [UnsafeMutablePointer<CChar>?] =
            unsafe environment.map { unsafe strdup($0) } + [nil]
        defer { unsafe (arguments + variables).forEach { word in unsafe free(word) } }
        var processID: pid_t = 0
        // Both vectors are nil-terminated, and their strings outlive the call.
        let status = unsafe posix_spawn(
            &processID, words[0], &actions, &attributes, arguments, variables)
        guard status == 0 else { throw SystemError(code: status, call: "posix_spawn \(words[0])") }
        return processID
    }

    /// Returns what the child process has written since the last call, at most 64 KiB of each
    /// stream. If there is nothing, waits up to `patience` for it.
    package func read(patience: Interval) -> (output: [UInt8], errors: [UInt8]) {
        var watched = [output.number, errors.number].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        // The count is the array's.
        let readyCount = unsafe poll(&watched, 2, CInt(patience.seconds * 1_000))
        let texts = watched.map { stream in
            var bytes = [UInt8](repeating: 0, count: 65_536)
            // The length is the array's.
            let count = unsafe recv(stream.fd, &bytes, bytes.count, CInt(MSG_DONTWAIT))
            return Array(bytes.prefix(max(0, count)))
        }
        // A closed stream is always ready, so a caller that waits for the exit would spin.
        if readyCount > 0, texts.allSatisfy(\.isEmpty) { usleep(5_000) }
        return (texts[0], texts[1])
    }

    /// Sends the child process SIGTERM, or SIGKILL if `isForced`. Not to be called once
    /// `exitCode` has returned a value.
    package func stop(isForced: Bool) { _ = kill(processID, isForced ? SIGKILL : SIGTERM) }

    /// Reaps the child process and returns its exit code. Nil while it runs.
    package func exitCode() -> Int? { ChildProcess(processID: processID).exitCode() }
}

/// A pair of connected sockets: `near` stays in this process, and `far` goes to a child process.
private struct Channel: ~Copyable {
    let near: Descriptor
    let far: Descriptor

    init() throws(SystemError) {
        var ends: [CInt] = [-1, -1]
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        // The array has room for both descriptors.
        guard unsafe socketpair(AF_UNIX, kind, 0, &ends) == 0 else { throw .last("socketpair") }
        let near = try Descriptor(ends[0], "socketpair")
        let far = try Descriptor(ends[1], "socketpair")
        self.near = near
        self.far = far
    }

    /// Makes the far end read `bytes`, and then the end of the file.
    func fill(with bytes: [UInt8]) throws(SystemError) {
        // The length is the array's.
        guard unsafe send(near.number, bytes, bytes.count, CInt(MSG_DONTWAIT)) == bytes.count,
            shutdown(near.number, CInt(SHUT_WR)) == 0
        else { throw .last("send") }
    }
}
