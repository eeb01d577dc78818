import Glibc
import Synchronization

/// A loopback HTTP server for tests, which runs on threads of the test process.
public final class TestServer: Sendable {
    /// An HTTP request that the server received.
    public struct Request: Hashable, Sendable {
        /// The request path, including the query string.
        public var path: String
        /// The request headers, keyed by lowercase name.
        public var headers: [String: String]

        /// Returns the requested byte range within a file of `byteCount` bytes, or nil for the
        /// whole file.
        public func range(of byteCount: Int) -> Range<Int>? {
            let bounds = headers["range"]?.dropFirst("bytes=".count).split(separator: "-")
            guard let bounds, bounds.count == 2, let first = Int(bounds[0]),
                let last = Int(bounds[1]), first <= last, first < byteCount
            else { return nil }
            return first..<min(last + 1, byteCount)
        }
    }

    /// An HTTP response, which can be truncated or slowed down to simulate a bad connection.
    public struct Reply: Sendable {
        public var status = 200
        public var headers: [String]
        public var body: [UInt8]
        /// The server closes the connection after this many body bytes.
        public var byteCountMaximum = Int.max
        /// The delay after each 64 KiB chunk of the body.
        public var pauseMicroseconds: UInt32 = 0

        public init(_ status: Int = 200, _ headers: [String] = [], _ body: [UInt8] = []) {
            self.status = status
            self.headers = headers
            self.body = body
        }

        public init(_ text: String) { self.init(200, [], Array(text.utf8)) }

        /// Returns a response with the whole file, or with the requested byte range.
        public static func file(
            _ bytes: [UInt8], for request: Request, _ headers: [String] = []
        ) -> Reply {
            guard let range = request.range(of: bytes.count) else {
                return Reply(200, headers, bytes)
            }
            let place = "Content-Range: bytes \(range.lowerBound)-\(range.upperBound - 1)/"
            return Reply(206, headers + [place + "\(bytes.count)"], Array(bytes[range]))
        }
    }

    public var address: String { socket.address }
    private let socket: BoundSocket
    private let state: State

    /// State shared with the server's threads, which may briefly outlive the server.
    private final class State: Sendable {
        let answer: @Sendable (Request) -> Reply
        let requests = Mutex<[Request]>([])
        init(_ answer: @escaping @Sendable (Request) -> Reply) { self.answer = answer }
    }

    /// Starts the server. `answer` is called on the thread of each request's connection.
    public init(_ answer: @escaping @Sendable (Request) -> Reply) throws {
        let bound = try BoundSocket()
        guard listen(bound.descriptor, 64) == 0 else { throw ServerError(code: errno) }
        // The accepting thread has its own descriptor. If it shared the socket's, it could outlive
        // the server and accept the connections of the next one to get that number.
        let descriptor = fcntl(bound.descriptor, F_DUPFD_CLOEXEC, 0)
        socket = bound
        let state = State(answer)
        self.state = state
        startThread {
            defer { close(descriptor) }
            while true {
                let connection = accept(descriptor, nil, nil)
                if connection >= 0 {
                    startThread { Self.serve(connection, state) }
                } else if errno != EINTR, errno != ECONNABORTED {
                    return
                }
            }
        }
    }

    /// The requests received so far.
    public var requests: [Request] { state.requests.withLock { $0 } }

    // MARK: connections

    private static func serve(_ connection: Int32, _ state: State) {
        defer {
            // A process that another test started may have inherited the connection, in which case
            // closing it would not end it.
            shutdown(connection, Int32(SHUT_RDWR))
            close(connection)
        }
        var time = timeval(tv_sec: 10, tv_usec: 0)
        // The length passed is the size of the struct.
        _ = unsafe setsockopt(
            connection, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
        while let request = read(connection) {
            state.requests.withLock { $0.append(request) }
            guard send(state.answer(request), connection) else { return }
        }
    }

    /// Reads the next request, or returns nil if the client has disconnected.
    private static func read(_ connection: Int32) -> Request? {
        var text: [UInt8] = []
        var byte: UInt8 = 0
        while !text.suffix(4).elementsEqual([13, 10, 13, 10]), text.count < 65_536 {
            // Read one byte at a time, so as not to consume part of the next request.
            guard unsafe recv(connection, &byte, 1, 0) == 1 else { return nil }
            text.append(byte)
        }
        let lines = String(decoding: text, as: UTF8.self).split(separator: "\r\n")
        let words = lines[0].split(separator: " ")
        var headers: [String: String] = [:]
        for line in lines.dropFirst() {
            guard let colon = line.firstIndex(of: ":") else { continue }
            headers[line[..<colon].lowercased()] = String(line[colon...].dropFirst(2))
        }
        return words.count == 3 ? Request(path: String(words[1]), headers: headers) : nil
    }

    /// Sends a response, and returns whether the connection can be reused.
    private static func send(_ reply: Reply, _ connection: Int32) -> Bool {
        var head = "HTTP/1.1 \(reply.status) \(reply.status)\r\n"
        for header in reply.headers { head += header + "\r\n" }
        head += "Content-Length: \(reply.body.count)\r\n\r\n"
        guard write(Array(head.utf8)[...], connection) else { return false }
        var rest = reply.body.prefix(reply.byteCountMaximum)
        while !rest.isEmpty {
            guard write(rest.prefix(65_536), connection) else { return false }
            rest = rest.dropFirst(65_536)
            if reply.pauseMicroseconds > 0 { usleep(reply.pauseMicroseconds) }
        }
        return reply.byteCountMaximum >= reply.body.count
    }

    private static func write(_ bytes: ArraySlice<UInt8>, _ connection: Int32) -> Bool {
        var rest = bytes
        while !rest.isEmpty {
            // The length passed is the size of the buffer.
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.send(
                    connection, buffer.baseAddress, buffer.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { return false }
            rest = rest.dropFirst(count)
        }
        return true
    }
}

/// A TCP socket that reserves a loopback port for a test. It refuses connections until `listen` is
/// called on it.
public final class BoundSocket: Sendable {
    public let address: String
    fileprivate let descriptor: Int32

    public init() throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        self.descriptor = descriptor
        var name = sockaddr_in()
        name.sin_family = sa_family_t(AF_INET)
        name.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        // The struct is a local variable, and the length passed is its size.
        let isBound = unsafe withUnsafeMutablePointer(to: &name) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                unsafe bind(descriptor, pointer, size) == 0
                    && getsockname(descriptor, pointer, &size) == 0
            }
        }
        address = "http://127.0.0.1:\(UInt16(bigEndian: name.sin_port))"
        guard isBound else { throw ServerError(code: errno) }
    }

    deinit {
        shutdown(descriptor, Int32(SHUT_RDWR))
        close(descriptor)
    }
}

/// A failure to start the test server, with its errno.
public struct ServerError: Error { public var code: Int32 }

/// Boxes a closure so that it can be passed to `pthread_create`.
private final class ThreadWork: Sendable {
    let run: @Sendable () -> Void
    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
}

/// Runs a closure on a new detached thread.
private func startThread(_ run: @escaping @Sendable () -> Void) {
    var thread = pthread_t()
    // The closure is retained here and released by the new thread.
    let work = unsafe Unmanaged.passRetained(ThreadWork(run)).toOpaque()
    let status = unsafe pthread_create(
        &thread, nil,
        { pointer in
            guard let pointer = unsafe pointer else { return nil }
            unsafe Unmanaged<ThreadWork>.fromOpaque(pointer).takeRetainedValue().run()
            return nil
        }, work)
    if status == 0 { pthread_detach(thread) }
}
