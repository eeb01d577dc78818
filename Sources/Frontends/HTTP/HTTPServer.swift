import CEvent
import Glibc
public import Mailboxes
public import Primitives

/// An HTTP/1.1 server. One thread owns it and calls `turn` repeatedly, as with a node's loop.
///
/// Requests of every method reach the owner, which responds to each once: in full with `reply`, or
/// as a stream with `begin`, `send` and `end`. Calls for a closed request have no effect.
public struct HTTPServer: ~Copyable {
    private let loop: ServerLoop
    /// A handle that any thread can signal to wake the HTTP server's event loop.
    public let doorbell: Doorbell
    /// The addresses that the HTTP server listens on, with port 0 replaced by the port that the
    /// system chose.
    public let addresses: [PeerAddress]

    /// Starts an HTTP server that listens on all of `addresses`, or throws and binds none.
    ///
    /// - Parameter judge: is called before a request's body arrives, and can reject the request.
    public init(
        listen addresses: [PeerAddress], settings: HTTPSettings = HTTPSettings(),
        judge: @escaping @Sendable (HTTPHead) -> HTTPRefusal? = { _ in nil }
    ) throws(HTTPError) {
        let doorbell: Doorbell
        do throws(Doorbell.Failure) { doorbell = try Doorbell() } catch {
            throw HTTPError(error.code, "Can't set up the HTTP event loop")
        }
        let loop = try ServerLoop(settings: settings, doorbell: doorbell, judge: judge)
        self.addresses = try loop.listen(on: addresses)
        self.doorbell = doorbell
        self.loop = loop
    }

    /// Listens on `new` instead of `old`, or throws and keeps `old`. Open connections stay.
    public mutating func moveListener(from old: PeerAddress, to new: PeerAddress) throws(HTTPError)
    {
        // Two sockets can't listen on one port if either has the wildcard address.
        loop.stopListening(on: old)
        do { _ = try loop.listen(on: [new]) } catch {
            _ = try loop.listen(on: [old])
            throw error
        }
    }

    /// Runs the HTTP server's event loop until it has events to return, another thread wakes it, or
    /// the deadline `limit` is reached.
    public mutating func turn(until limit: Instant, now: Instant) -> [HTTPEvent] {
        loop.turn(for: limit == .never ? nil : limit.since(now))
    }

    /// Sends a complete response with a `Content-Length`. HEAD requests get only the headers.
    public mutating func reply(
        to id: ClientRequestID, status: Int, headers: [(String, String)], body: [UInt8]
    ) {
        loop.reply(to: id, status: status, headers: headers, body: body)
    }

    /// Starts a streaming response, whose chunks are sent without buffering.
    public mutating func begin(_ id: ClientRequestID, status: Int, headers: [(String, String)]) {
        loop.begin(id, status: status, headers: headers)
    }

    public mutating func send(_ bytes: [UInt8], to id: ClientRequestID) {
        loop.send(bytes, to: id)
    }

    public mutating func end(_ id: ClientRequestID) { loop.end(id) }

    /// Reports a disconnect as soon as a request's client stops sending. Otherwise the server first
    /// finds out whether the client still reads, and may meanwhile reply to one that has left.
    public mutating func forbidHalfClose(of id: ClientRequestID) { loop.forbidHalfClose(of: id) }

    /// The number of response bytes buffered in memory because the HTTP client has not read them. A
    /// writer of long responses should pause at `HTTPSettings.unsentByteCount` and resume after
    /// `HTTPEvent.drained`.
    public func unsentByteCount(of id: ClientRequestID) -> Int { loop.unsentByteCount(of: id) }

    /// Stops accepting connections. Existing ones close after their next response.
    public mutating func stopListening() { loop.stopListening() }
}

/// The size limits and timeouts that an HTTP server enforces on its clients.
public struct HTTPSettings: Hashable, Sendable {
    /// The size limit in bytes for an HTTP request's request line and headers. Exceeding it returns
    /// status 400.
    public var headerByteCount = Limits.httpHeaderByteCount
    /// The size limit in bytes for an HTTP request body. Exceeding it returns status 413 without
    /// waiting for the rest.
    public var bodyByteCount = Limits.httpBodyByteCount
    /// The limit on the combined size of all HTTP request bodies that are still arriving. Exceeding
    /// it rejects the largest with status 503.
    public var bodiesByteCount = Limits.httpBodiesByteCount
    /// The paths whose bodies are files, and have the larger limits of uploads.
    public var uploadPaths: Set<String> = []
    /// The maximum number of open HTTP connections. At the limit, the longest-idle connection is
    /// evicted. If every connection has a pending response, new ones wait.
    public var connectionCount = Limits.httpConnectionCount
    /// The idle timeout for a connection without a pending response.
    public var idleTime = Limits.httpIdleTime
    /// The timeout for receiving an HTTP request's request line and headers. For a connection's
    /// first request, it starts when the connection opens.
    public var headTime = Limits.httpHeadTime
    /// The timeout for receiving an HTTP request's body.
    public var requestTime = Limits.httpRequestTime
    /// The timeout for a client that stops reading its response.
    public var stallTime = Limits.httpStallTime
    /// The backpressure threshold: the number of unsent response bytes above which a writer should
    /// pause until the HTTP server reports that the client has caught up.
    public var unsentByteCount = Limits.httpUnsentByteCount

    public init() {}
}

/// libevent's event loop and HTTP server (evhttp), run by the thread that owns the `HTTPServer`.
@safe private final class ServerLoop {
    private let settings: HTTPSettings
    private let judge: (HTTPHead) -> HTTPRefusal?
    private let base: OpaquePointer
    private let http: OpaquePointer
    /// The sockets on which the HTTP server accepts connections.
    private var listeners: [(address: PeerAddress, socket: Listener)] = []
    private var isStopped = false
    /// The HTTP connections that were accepted during this iteration of the event loop and are not
    /// set up yet.
    private var newcomers: [OpaquePointer] = unsafe []
    /// The HTTP server's open connections, keyed by libevent's connection pointer.
    private var connections: [OpaquePointer: Connection] = unsafe [:]
    /// The HTTP connections that have a pending response, by request ID.
    private var requests: [ClientRequestID: Connection] = [:]
    private var requestCount: UInt64 = 0
    private var arrivalCount: UInt64 = 0
    /// The sockets in a lingering close, with their read and timeout events. The HTTP server has
    /// closed them, but the client may still be sending.
    private var farewells: [CInt: [LoopEvent]] = [:]
    private var events: [HTTPEvent] = []
    private var isAwake = false
    /// The HTTP event loop's three internal events, in order: a wakeup from another thread, the
    /// deadline of the current wait, and the setup of new connections.
    private var wakeups: [LoopEvent] = []

    init(
        settings: HTTPSettings, doorbell: Doorbell, judge: @escaping (HTTPHead) -> HTTPRefusal?
    ) throws(HTTPError) {
        self.settings = settings
        self.judge = judge
        // Writing to a disconnected client must return an error rather than raise a signal.
        signal(SIGPIPE, SIG_IGN)
        // Keep client errors out of the log.
        unsafe event_set_log_callback { _, _ in }
        guard let base = unsafe event_base_new(), let http = unsafe evhttp_new(base) else {
            throw HTTPError(errno, "Can't set up the HTTP event loop")
        }
        unsafe self.base = base
        unsafe self.http = http
        unsafe evhttp_set_max_headers_size(http, settings.headerByteCount)
        // Each connection's scanner applies the limit for its request's path.
        unsafe evhttp_set_max_body_size(
            http, settings.uploadPaths.isEmpty ? settings.bodyByteCount : Limits.httpUploadByteCount
        )
        unsafe evhttp_set_default_content_type(http, nil)
        // Allow every method, including those that evhttp doesn't know.
        unsafe evhttp_set_allowed_methods(http, .max)
        wakeups = unsafe [
            LoopEvent(base, reading: doorbell.descriptor) { [unowned self] in
                doorbell.clear()
                isAwake = true
            },
            LoopEvent(base) { [unowned self] in isAwake = true },
            LoopEvent(base) { [unowned self] in greet() },
        ]
        let owner = unsafe Unmanaged.passUnretained(self).toOpaque()
        unsafe evhttp_set_gencb(
            http, { request, owner in unsafe ServerLoop.from(owner)?.receive(request) }, owner)
        unsafe evhttp_set_bevcb(
            http, { _, owner in unsafe ServerLoop.from(owner)?.accept() }, owner)
    }

    deinit {
        // Suppress close callbacks during teardown.
        unsafe connections.values.forEach { unsafe $0.isClosing(nil, nil) }
        unsafe evhttp_free(http)
        (unsafe connections, requests) = (unsafe [:], [:])
        farewells.keys.forEach { close($0) }
        (wakeups, farewells) = ([], [:])
        unsafe event_base_free(base)
    }

    private static func from(_ pointer: UnsafeMutableRawPointer?) -> ServerLoop? {
        unsafe pointer.map { unsafe Unmanaged<ServerLoop>.fromOpaque($0).takeUnretainedValue() }
    }

    // MARK: the event loop

    /// Runs the HTTP event loop until it has events to return, another thread wakes it, or
    /// `interval` has passed.
    func turn(for interval: Interval?) -> [HTTPEvent] {
        setListening(canAccept)
        isAwake = !events.isEmpty
        if let interval { wakeups[1].start(after: interval) }
        repeat {
            let flags = isAwake ? EVLOOP_NONBLOCK : EVLOOP_ONCE
            guard unsafe event_base_loop(base, flags) == 0 else {
                fatalError("the HTTP event loop failed")
            }
        } while events.isEmpty && !isAwake
        wakeups[1].stop()
        defer { events = [] }
        return events
    }

    // MARK: connections

    /// Opens a listening socket on each address and returns the bound addresses. Throws if any of
    /// them fails.
    func listen(on addresses: [PeerAddress]) throws(HTTPError) -> [PeerAddress] {
        var bound: [PeerAddress] = []
        for address in addresses {
            let (descriptor, own) = try openListener(at: address)
            guard let listener = unsafe Listener(descriptor, for: http) else {
                close(descriptor)
                throw HTTPError(ENOMEM, at: address)
            }
            listeners.append((own, listener))
            bound.append(own)
        }
        return bound
    }

    func stopListening() {
        isStopped = true
        for (_, listener) in listeners { unsafe listener.end(of: http) }
        listeners = []
    }

    func stopListening(on address: PeerAddress) {
        guard let index = listeners.firstIndex(where: { $0.address == address }) else { return }
        unsafe listeners.remove(at: index).socket.end(of: http)
    }

    private var connectionCount: Int {
        unsafe connections.count + newcomers.count + farewells.count
    }

    private var canAccept: Bool {
        connectionCount < settings.connectionCount || longestSilent != nil
    }

    /// The connection that has been idle the longest.
    private var longestSilent: Connection? {
        unsafe connections.values.sorted { $0.spokeAt < $1.spokeAt }.first(where: \.isSilent)
    }

    /// Pauses or resumes accepting HTTP connections. While paused, new ones wait in the kernel's
    /// backlog.
    private func setListening(_ isOpen: Bool) {
        for (_, listener) in listeners { listener.setOpen(isOpen) }
    }

    /// Creates the socket buffers (a `bufferevent`) for a connection that libevent's HTTP server is
    /// accepting.
    private func accept() -> OpaquePointer? {
        guard let buffer = unsafe bufferevent_socket_new(base, -1, 0) else { return nil }
        // Retain the buffer until `greet`, because evhttp frees it on failure.
        unsafe bufferevent_incref(buffer)
        unsafe newcomers.append(buffer)
        if connectionCount >= settings.connectionCount { setListening(false) }
        wakeups[2].activate()
        return unsafe buffer
    }

    /// Sets up newly accepted HTTP connections before anything is read from them, and evicts idle
    /// ones if the connection limit is exceeded.
    private func greet() {
        let owner = unsafe Unmanaged.passUnretained(self).toOpaque()
        while let buffer = unsafe newcomers.popLast() {
            defer { _ = unsafe bufferevent_decref(buffer) }
            let connection = unsafe Connection(
                buffer, on: base, settings,
                Connection.Owner(
                    drained: { [unowned self] in events.append(.drained($0)) }, judge: judge,
                    grown: { [unowned self] in limitBodies() },
                    count: { [unowned self] in
                        arrivalCount += 1
                        return arrivalCount
                    }))
            guard let connection else { continue }
            unsafe connections[connection.key] = connection
            unsafe connection.isClosing(
                { handle, owner in
                    guard let handle = unsafe handle else { return }
                    unsafe ServerLoop.from(owner)?.closing(handle)
                }, owner)
        }
        while connectionCount > settings.connectionCount, let silent = longestSilent {
            silent.giveWay()
        }
        setListening(canAccept)
    }

    /// Bounds the memory used by HTTP request bodies that are still arriving, by rejecting the
    /// largest.
    private func limitBodies() {
        for (isUpload, limit) in [
            (false, settings.bodiesByteCount), (true, Limits.httpUploadsByteCount),
        ] {
            let coming = unsafe connections.values.filter {
                $0.bodyByteCount > 0 && $0.isUpload == isUpload
            }
            guard coming.reduce(0, { $0 + $1.bodyByteCount }) > limit else { continue }
            coming.max { $0.bodyByteCount < $1.bodyByteCount }?.refuse(.tooManyBodies)
        }
    }

    /// Forgets an HTTP connection that libevent is about to close, and reports a disconnect if a
    /// response was pending.
    private func closing(_ handle: OpaquePointer) {
        guard let connection = unsafe connections.removeValue(forKey: handle) else { return }
        if let id = connection.closed() {
            requests[id] = nil
            events.append(.left(id))
        }
        if connection.needsFarewell { takeLeave(of: connection.descriptor) }
        setListening(canAccept)
    }

    /// Performs a lingering close (RFC 9112 section 9.6). Closing while the client still sends
    /// would reset the connection and discard the response, so input is drained briefly first.
    private func takeLeave(of descriptor: CInt) {
        var byte: UInt8 = 0
        let flags = CInt(MSG_PEEK | MSG_DONTWAIT)
        // The length passed is that of the single byte.
        let count = unsafe recv(descriptor, &byte, 1, flags)
        guard count > 0 || (count < 0 && errno == EAGAIN) else { return }
        let copy = dup(descriptor)
        guard copy >= 0 else { return }
        evutil_make_socket_closeonexec(copy)
        let end = { [unowned self] in
            farewells[copy] = nil
            close(copy)
        }
        let reading = unsafe LoopEvent(base, reading: copy) {
            var bytes = [UInt8](repeating: 0, count: 64 * 1_024)
            // The length passed is the array's.
            if unsafe recv(copy, &bytes, bytes.count, 0) <= 0 { end() }
        }
        let ending = unsafe LoopEvent(base, end)
        ending.start(after: Limits.httpFarewellTime)
        farewells[copy] = [reading, ending]
    }

    // MARK: requests

    private func receive(_ request: UnsafeMutablePointer<evhttp_request>?) {
        guard let request = unsafe request,
            let handle = unsafe evhttp_request_get_connection(request),
            let connection = unsafe connections[handle]
        else { return }
        requestCount += 1
        let id = ClientRequestID(number: requestCount)
        unsafe connection.answer(request, id)
        switch connection.takeHead() {
        case .success(let head):
            requests[id] = connection
            let body = unsafe takeBytes(evhttp_request_get_input_buffer(request))
            events.append(.request(HTTPRequest(id: id, head: head, body: body)))
        case .failure(let refusal):
            connection.reply(
                Reply(status: CInt(refusal.status), headers: refusal.headers, isLast: true),
                Array(refusal.body.utf8))
        }
    }

    func reply(
        to id: ClientRequestID, status: Int, headers: [(String, String)], body: [UInt8]
    ) {
        let connection = requests.removeValue(forKey: id)
        connection?.reply(
            Reply(status: CInt(status), headers: headers, isLast: isStopped), body)
    }

    func begin(_ id: ClientRequestID, status: Int, headers: [(String, String)]) {
        requests[id]?.begin(Reply(status: CInt(status), headers: headers, isLast: isStopped))
    }

    func send(_ bytes: [UInt8], to id: ClientRequestID) { requests[id]?.send(bytes) }

    func end(_ id: ClientRequestID) { requests.removeValue(forKey: id)?.end() }

    func forbidHalfClose(of id: ClientRequestID) { requests[id]?.forbidHalfClose() }

    func unsentByteCount(of id: ClientRequestID) -> Int { requests[id]?.unsentByteCount ?? 0 }
}
