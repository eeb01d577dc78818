import CEvent
import Glibc
public import Mailboxes
public import Primitives

/// Answers HTTP/1.1 on its addresses. One thread owns it, and calls `turn` again and again, as it
/// does with a node's loop.
///
/// Every method reaches the owner, who answers each request once: as a whole by `reply`, or in
/// parts by `begin`, `send` and `end`. Calls for a request that has gone do nothing.
public struct HTTPServer: ~Copyable {
    private let loop: ServerLoop
    /// Wakes `turn` from any thread.
    public let doorbell: Doorbell
    /// As bound: with the port that the system chose for 0.
    public let addresses: [PeerAddress]

    /// Binds all addresses, or throws and binds none.
    ///
    /// - Parameter judge: is asked before a request's body comes, and says why it needn't.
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

    /// Sleeps until something happens, somebody rings, or `limit` comes.
    public mutating func turn(until limit: Instant, now: Instant) -> [HTTPEvent] {
        loop.turn(for: limit == .never ? nil : limit.since(now))
    }

    /// A whole answer, with its length. HEAD gets the headers of it.
    public mutating func reply(
        to id: ClientRequestID, status: Int, headers: [(String, String)], body: [UInt8]
    ) {
        loop.reply(to: id, status: status, headers: headers, body: body)
    }

    /// Begins an answer whose parts are sent at once, as they come.
    public mutating func begin(_ id: ClientRequestID, status: Int, headers: [(String, String)]) {
        loop.begin(id, status: status, headers: headers)
    }

    public mutating func send(_ bytes: [UInt8], to id: ClientRequestID) {
        loop.send(bytes, to: id)
    }

    public mutating func end(_ id: ClientRequestID) { loop.end(id) }

    /// Bytes that the client has not taken yet. They stay in memory: whoever writes long answers
    /// stops at `HTTPSettings.unsentByteCount` and goes on after `HTTPEvent.drained`.
    public func unsentByteCount(of id: ClientRequestID) -> Int { loop.unsentByteCount(of: id) }

    /// No new connections. Those that are there end with their next answer.
    public mutating func stopListening() { loop.stopListening() }
}

/// What a server allows its clients.
public struct HTTPSettings: Hashable, Sendable {
    /// The request line and headers; more gets 400.
    public var headerByteCount = Limits.httpHeaderByteCount
    /// More gets 413, before the rest has come.
    public var bodyByteCount = Limits.httpBodyByteCount
    /// Of all requests that are coming. Beyond, whose body has most of it gets 503.
    public var bodiesByteCount = Limits.httpBodiesByteCount
    /// At the limit, the connection that was silent for the longest time goes. Where answers are
    /// due on all, further ones wait until one ends.
    public var connectionCount = Limits.httpConnectionCount
    /// A connection on which nothing comes for so long is closed, unless an answer is due.
    public var idleTime = Limits.httpIdleTime
    /// So long may a request line and its headers take, for the first request from the beginning
    /// of the connection.
    public var headTime = Limits.httpHeadTime
    /// A body that takes longer to come ends its connection.
    public var requestTime = Limits.httpRequestTime
    /// A client that takes nothing of its answer for so long counts as gone.
    public var stallTime = Limits.httpStallTime
    /// `HTTPEvent.drained` comes after an answer had more bytes unsent than this.
    public var unsentByteCount = Limits.httpUnsentByteCount

    public init() {}
}

/// libevent's loop with its HTTP server (evhttp), on the thread that turns it.
@safe private final class ServerLoop {
    private let settings: HTTPSettings
    private let judge: (HTTPHead) -> HTTPRefusal?
    private let base: OpaquePointer
    private let http: OpaquePointer
    /// Sockets that take connections.
    private var listeners: [Listener] = []
    private var isStopped = false
    /// Accepted within this round of the loop.
    private var newcomers: [OpaquePointer] = unsafe []
    /// By evhttp's own objects.
    private var connections: [OpaquePointer: Connection] = unsafe [:]
    /// Where answers are due.
    private var requests: [ClientRequestID: Connection] = [:]
    private var requestCount: UInt64 = 0
    private var arrivalCount: UInt64 = 0
    /// Closed by us, while the client may still send.
    private var farewells: [CInt: [LoopEvent]] = [:]
    private var events: [HTTPEvent] = []
    private var isAwake = false
    /// In this order: the doorbell, the end of a turn, and new connections.
    private var wakeups: [LoopEvent] = []

    init(
        settings: HTTPSettings, doorbell: Doorbell, judge: @escaping (HTTPHead) -> HTTPRefusal?
    ) throws(HTTPError) {
        self.settings = settings
        self.judge = judge
        // A client that leaves is an error of the call that writes to it.
        signal(SIGPIPE, SIG_IGN)
        // What goes wrong with a client is its own matter, and not for the log.
        unsafe event_set_log_callback { _, _ in }
        guard let base = unsafe event_base_new(), let http = unsafe evhttp_new(base) else {
            throw HTTPError(errno, "Can't set up the HTTP event loop")
        }
        unsafe self.base = base
        unsafe self.http = http
        unsafe evhttp_set_max_headers_size(http, settings.headerByteCount)
        unsafe evhttp_set_max_body_size(http, settings.bodyByteCount)
        unsafe evhttp_set_default_content_type(http, nil)
        // All that there are, and those that evhttp doesn't know.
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
        // Nobody is told any more.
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

    // MARK: turning

    /// Runs until there are events, somebody has rung, or the time is up.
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

    /// Binds the addresses, all or none.
    func listen(on addresses: [PeerAddress]) throws(HTTPError) -> [PeerAddress] {
        var bound: [PeerAddress] = []
        for address in addresses {
            let (descriptor, own) = try openListener(at: address)
            guard let listener = unsafe Listener(descriptor, for: http) else {
                close(descriptor)
                throw HTTPError(ENOMEM, at: address)
            }
            listeners.append(listener)
            bound.append(own)
        }
        return bound
    }

    func stopListening() {
        isStopped = true
        for listener in listeners { unsafe listener.end(of: http) }
        listeners = []
    }

    private var connectionCount: Int {
        unsafe connections.count + newcomers.count + farewells.count
    }

    private var canAccept: Bool {
        connectionCount < settings.connectionCount || longestSilent != nil
    }

    /// The connection whose client has sent nothing for the longest time.
    private var longestSilent: Connection? {
        unsafe connections.values.sorted { $0.spokeAt < $1.spokeAt }.first(where: \.isSilent)
    }

    /// Others wait in the system's queue.
    private func setListening(_ isOpen: Bool) {
        for listener in listeners { listener.setOpen(isOpen) }
    }

    /// evhttp accepts a connection, and wants a buffer for it.
    private func accept() -> OpaquePointer? {
        guard let buffer = unsafe bufferevent_socket_new(base, -1, 0) else { return nil }
        // Held until it is greeted: evhttp frees it where something fails.
        unsafe bufferevent_incref(buffer)
        unsafe newcomers.append(buffer)
        if connectionCount >= settings.connectionCount { setListening(false) }
        wakeups[2].activate()
        return unsafe buffer
    }

    /// Takes care of new connections, before anything is read from them.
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

    /// What has come of unfinished requests fills the memory. Whoever has most of it makes room.
    private func limitBodies() {
        let coming = unsafe connections.values.filter { $0.bodyByteCount > 0 }
        guard coming.reduce(0, { $0 + $1.bodyByteCount }) > settings.bodiesByteCount else { return }
        coming.max { $0.bodyByteCount < $1.bodyByteCount }?.refuse(.tooManyBodies)
    }

    /// evhttp is about to close a connection.
    private func closing(_ handle: OpaquePointer) {
        guard let connection = unsafe connections.removeValue(forKey: handle) else { return }
        if let id = connection.closed() {
            requests[id] = nil
            events.append(.left(id))
        }
        if connection.needsFarewell { takeLeave(of: connection.descriptor) }
        setListening(canAccept)
    }

    /// Closing a connection whose client still sends would make the system take back even the
    /// answer. So what comes is swallowed for a moment (RFC 9112 section 9.6).
    private func takeLeave(of descriptor: CInt) {
        var byte: UInt8 = 0
        let flags = CInt(MSG_PEEK | MSG_DONTWAIT)
        // The byte's own size is passed.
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
            // The array's own size is passed.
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

    func unsentByteCount(of id: ClientRequestID) -> Int { requests[id]?.unsentByteCount ?? 0 }
}
