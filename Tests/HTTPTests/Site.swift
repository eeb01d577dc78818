import Glibc
import HTTP
import Primitives
import Testing

/// A server on loopback that runs on the test's own thread. Waiting for anything also runs the
/// server's loop.
final class Site {
    var server: HTTPServer
    /// The events that the test has not consumed yet.
    private var events: [HTTPEvent] = []

    init(
        _ settings: HTTPSettings = HTTPSettings(),
        judge: @escaping @Sendable (HTTPHead) -> HTTPRefusal? = { _ in nil }
    ) throws {
        server = try HTTPServer(
            listen: [PeerAddress(127, 0, 0, 1, port: 0)], settings: settings, judge: judge)
    }

    var port: UInt16 { server.addresses[0].port }

    /// Runs the server briefly.
    func turn() {
        let now = monotonicNow()
        events += server.turn(until: now + .milliseconds(5), now: now)
    }

    /// Runs the server until `value` is not nil. Throws after ten seconds.
    func wait<Value>(for what: String, _ value: () throws -> Value?) throws -> Value {
        let end = monotonicNow() + .seconds(10)
        while monotonicNow() < end {
            if let value = try value() { return value }
            turn()
        }
        throw Missing(what: what)
    }

    /// The error for something that a test waited for but never got.
    struct Missing: Error { var what: String }

    private func next<Value>(_ what: String, _ pick: (HTTPEvent) -> Value?) throws -> Value {
        try wait(for: what) {
            for (index, event) in events.enumerated() {
                guard let value = pick(event) else { continue }
                events.remove(at: index)
                return value
            }
            return nil
        }
    }

    /// The next request.
    func request() throws -> HTTPRequest {
        try next("a request") { if case .request(let request) = $0 { request } else { nil } }
    }

    /// Waits until the request's client has disconnected.
    func seeLeaving(_ id: ClientRequestID) throws {
        try next("leaving") { if case .left(id) = $0 { () } else { nil } }
    }

    func seeDraining(_ id: ClientRequestID) throws {
        try next("draining") { if case .drained(id) = $0 { () } else { nil } }
    }

    /// Responds with `text`.
    func reply(_ text: String, to request: HTTPRequest, status: Int = 200) {
        server.reply(to: request.id, status: status, headers: [], body: Array(text.utf8))
    }
}

/// The monotonic clock.
func monotonicNow() -> Instant {
    var time = timespec()
    // The pointer is to a local structure.
    _ = unsafe clock_gettime(CLOCK_MONOTONIC, &time)
    return Instant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
}

/// A client that sends raw bytes.
final class Client {
    private let site: Site
    private var descriptor: CInt
    private(set) var received: [UInt8] = []
    private(set) var hasEnded = false

    /// `bufferByteCount` sets the socket's receive buffer. A small one simulates a slow reader.
    init(_ site: Site, bufferByteCount: CInt? = nil) throws {
        self.site = site
        descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        if var size = bufferByteCount {
            // The length passed is the value's.
            _ = unsafe setsockopt(
                descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<CInt>.size))
        }
        var name = sockaddr_in()
        name.sin_family = sa_family_t(AF_INET)
        name.sin_port = site.port.bigEndian
        name.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        // The structure is local, and its size is passed with it.
        let status = unsafe withUnsafePointer(to: &name) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                unsafe connect(descriptor, pointer, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard status == 0 else { throw Refused(code: errno) }
    }

    /// The error for a failed connection attempt.
    struct Refused: Error { var code: CInt }

    deinit { leave() }

    /// Closes the connection, with a TCP reset if `isReset`.
    func leave(isReset: Bool = false) {
        guard descriptor >= 0 else { return }
        var now = linger(l_onoff: isReset ? 1 : 0, l_linger: 0)
        // The length passed is the structure's.
        _ = unsafe setsockopt(
            descriptor, SOL_SOCKET, SO_LINGER, &now, socklen_t(MemoryLayout<linger>.size))
        close(descriptor)
        descriptor = -1
    }

    /// Half-closes the connection.
    func closeHalf() { shutdown(descriptor, CInt(SHUT_WR)) }

    func send(_ text: String) throws { try send(Array(text.utf8)) }

    /// Sends all bytes, unless the server closes the connection first.
    func send(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = try site.wait(for: "room for bytes") {
                // The length passed is the buffer's.
                let count = unsafe rest.withUnsafeBytes {
                    unsafe Glibc.send(
                        descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
                }
                return count < 0 && errno == EAGAIN ? nil : count
            }
            guard count > 0 else { return }
            rest = rest.dropFirst(count)
        }
    }

    /// Reads the bytes that have arrived.
    func take(_ byteCount: Int = 1 << 20) {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        // The length passed is the array's.
        let count = unsafe recv(descriptor, &bytes, bytes.count, CInt(MSG_DONTWAIT))
        if count > 0 { received += bytes[..<count] }
        if count == 0 || (count < 0 && errno != EAGAIN) { hasEnded = true }
    }

    /// Reads and consumes the input through `end`, or until the server closes the connection if
    /// `end` is nil.
    @discardableResult
    func read(until end: String? = nil) throws -> String {
        try site.wait(for: end ?? "the end of the connection") {
            take()
            let text = String(decoding: received, as: UTF8.self)
            if let end {
                guard text.hasSuffix(end) else { return nil }
            } else if !hasEnded {
                return nil
            }
            received = []
            return text
        }
    }
}
