import Glibc
import Platform

/// A stream socket to a new `bored-sandbox` process, which ends when the socket closes.
final class SandboxConnection: Sendable {
    /// The socket through which systemd started the sandbox, or nil for a child process.
    let socketPath: String?
    private let socket: Descriptor
    /// The ID of the sandbox's process, if this process started it and has to reap it.
    private let child: pid_t?

    private static let socketType = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)

    init(to runtime: SandboxRuntime) throws(SystemError) {
        if let path = runtime.socketPath, let socket = try? Self.connect(to: path) {
            self.socket = socket
            (child, socketPath) = (nil, path)
            return
        }
        var ends: [CInt] = [-1, -1]
        // The array has room for both descriptors.
        guard unsafe socketpair(AF_UNIX, Self.socketType, 0, &ends) == 0 else {
            throw SystemError.last("socketpair")
        }
        defer { close(ends[1]) }
        let near = try Descriptor(ends[0], "socketpair")
        let child = try Self.spawn(runtime.directory + "/bored-sandbox", input: ends[1])
        socket = near
        (self.child, socketPath) = (child, nil)
    }

    deinit {
        shutdown(socket.number, CInt(SHUT_RDWR))
        // No status is asked for.
        if let child { while waitpid(child, nil, 0) < 0, errno == EINTR {} }
    }

    private static func connect(to path: String) throws(SystemError) -> Descriptor {
        let number = Glibc.socket(AF_UNIX, socketType | CInt(SOCK_NONBLOCK.rawValue), 0)
        let socket = try Descriptor(number < 0 ? -errno : number, "socket")
        // A sockaddr_un: the family in two little-endian bytes, and the path.
        let address = [UInt8(AF_UNIX), 0] + path.utf8 + [0]
        // The address is passed with its length, and only the kernel reads it.
        let status = unsafe address.withUnsafeBytes {
            unsafe Glibc.connect(
                number, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        guard status == 0 else { throw SystemError.last("connect \(path)") }
        return socket
    }

    private static func spawn(_ path: String, input: CInt) throws(SystemError) -> pid_t {
        // The structure is initialized before its only use and destroyed afterwards.
        var actions = unsafe posix_spawn_file_actions_t()
        unsafe posix_spawn_file_actions_init(&actions)
        defer { unsafe posix_spawn_file_actions_destroy(&actions) }
        unsafe posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        for stream in [STDOUT_FILENO, STDERR_FILENO] {
            unsafe posix_spawn_file_actions_addopen(&actions, stream, "/dev/null", O_WRONLY, 0)
        }
        let words: [UnsafeMutablePointer<CChar>?] = unsafe [strdup(path), strdup("serve"), nil]
        defer { unsafe words.forEach { word in unsafe free(word) } }
        var child: pid_t = 0
        // Both vectors are nil-terminated, and their strings outlive the call.
        let status = unsafe posix_spawn(&child, path, &actions, nil, words, [nil])
        guard status == 0 else { throw SystemError(code: status, call: "posix_spawn \(path)") }
        return child
    }

    /// Waits up to 10 ms for a socket event, which bounds the delay of a pause or a stop.
    private func wait(for event: CInt) {
        var watched = pollfd(fd: socket.number, events: Int16(event), revents: 0)
        // There is one structure, a local variable.
        _ = unsafe poll(&watched, 1, 10)
    }

    /// Sends as many bytes to the sandbox as fit, and returns their count. Nil if it has exited.
    func send(_ bytes: ArraySlice<UInt8>) -> Int? {
        wait(for: POLLOUT)
        // The buffer is passed with its length.
        let count = unsafe bytes.withUnsafeBytes {
            unsafe Glibc.send(
                socket.number, $0.baseAddress, $0.count, CInt(MSG_DONTWAIT | MSG_NOSIGNAL))
        }
        return count >= 0 ? count : errno == EAGAIN || errno == EINTR ? 0 : nil
    }

    /// Fills `bytes` from `start` with what the sandbox has sent, and returns how many bytes
    /// arrived. Nil if it has exited.
    func receive(into bytes: inout [UInt8], from start: Int) -> Int? {
        wait(for: POLLIN)
        // The length is what remains of the array after `start`.
        let count = unsafe bytes.withUnsafeMutableBytes {
            unsafe recv(
                socket.number, $0.baseAddress?.advanced(by: start), $0.count - start,
                CInt(MSG_DONTWAIT))
        }
        return count > 0 ? count : count < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : nil
    }
}
