import CEvent
import Glibc
import Primitives

/// One client connection, on which evhttp alternates between reading a request and writing its
/// response.
///
/// While a response is pending, this object intercepts the socket's callbacks. Otherwise evhttp
/// would treat a half-close as a disconnect, and would abort the process on a pipelined request.
/// While a request arrives, this object scans it too, and takes over the connection to reject a
/// request before its body is received.
@safe final class Connection {
    /// The connection's position in the request and response cycle.
    enum Phase {
        /// evhttp is waiting for a request or reading one.
        case receiving
        /// The server's owner has the request and may have started the response.
        case answering(ClientRequestID, hasBegun: Bool)
        /// The response is complete, and its last bytes are being sent.
        case sending
        /// A rejection is being sent. evhttp gets no more data from this connection.
        case refusing
    }

    /// The input that the client must send next, which determines the timeout.
    private enum Awaited { case request, head, body }

    /// The callbacks from a connection to its server.
    struct Owner {
        /// Called when a slow client has read the backlog.
        var drained: (ClientRequestID) -> Void
        /// Returns a rejection for a request before its body arrives, or nil to accept it.
        var judge: (HTTPHead) -> HTTPRefusal?
        /// Called when more of a body arrives.
        var grown: () -> Void
        /// Returns the next value of a counter that orders activity across all connections.
        var count: () -> UInt64
    }

    private(set) var phase = Phase.receiving
    /// The `evhttp_connection`.
    private let handle: OpaquePointer
    /// The `bufferevent`: the socket with its input and output buffers.
    private let buffer: OpaquePointer
    /// evhttp's original socket callbacks.
    private let hasWritten: bufferevent_data_cb
    private let hasFailed: bufferevent_event_cb
    private let settings: HTTPSettings
    private var timer: LoopEvent?
    /// Fires after evhttp has written an error response of its own.
    private var refusal: LoopEvent?
    /// The current request, valid while a response is pending.
    private var request: UnsafeMutablePointer<evhttp_request>?
    /// Whether a probe was sent to check that the client is still connected.
    private var isProbed = false
    /// Whether the unsent output exceeds the limit.
    private var isBehind = false
    private let owner: Owner
    private var scanner: RequestScanner
    /// Request heads that evhttp has not delivered yet. A rejected one ends the connection.
    private var heads: [Result<HTTPHead, HTTPRefusal>] = []
    private var awaited = Awaited.head
    /// The activity counter's value when the client last sent data.
    private(set) var spokeAt: UInt64
    /// Whether to linger on close, because the client may still be waiting for output.
    private(set) var needsFarewell = true

    /// Wraps a connection that evhttp has just accepted. Returns nil if accepting failed.
    init?(
        _ buffer: OpaquePointer, on base: OpaquePointer, _ settings: HTTPSettings,
        _ owner: Owner
    ) {
        var hasWritten: bufferevent_data_cb?
        var hasFailed: bufferevent_event_cb?
        var argument: UnsafeMutableRawPointer?
        // The callback argument is evhttp's connection, which is not otherwise exposed before the
        // first request.
        unsafe bufferevent_getcb(buffer, nil, &hasWritten, &hasFailed, &argument)
        guard let hasWritten = unsafe hasWritten, let hasFailed = unsafe hasFailed,
            let argument = unsafe argument
        else { return nil }
        unsafe handle = OpaquePointer(argument)
        unsafe self.buffer = buffer
        unsafe self.hasWritten = hasWritten
        unsafe self.hasFailed = hasFailed
        self.settings = settings
        self.owner = owner
        spokeAt = owner.count()
        let peer =
            unsafe SocketName(peerOf: bufferevent_getfd(buffer)).address
            ?? PeerAddress(0, 0, 0, 0, port: 0)
        scanner = RequestScanner(settings, from: peer)
        timer = unsafe LoopEvent(base) { [unowned self] in timeIsUp() }
        refusal = unsafe LoopEvent(base) { [unowned self] in putInWords() }
        unsafe evbuffer_add_cb(
            bufferevent_get_output(buffer),
            { _, _, owner in unsafe Connection.from(owner)?.isWriting() }, pointer)
        unsafe evbuffer_add_cb(
            bufferevent_get_input(buffer),
            { _, change, owner in
                // libevent keeps `change` valid for the duration of this call.
                guard let change = unsafe change?.pointee, change.n_added > 0 else { return }
                unsafe Connection.from(owner)?.scan(behind: change.orig_size, change.n_added)
            }, pointer)
        receive()
        timer?.start(after: settings.headTime)
    }

    /// The evhttp connection, used as a dictionary key.
    @unsafe
    var key: OpaquePointer { unsafe handle }

    var descriptor: CInt { unsafe bufferevent_getfd(buffer) }

    // MARK: phases

    /// Waits for a request.
    private func receive() {
        phase = .receiving
        (isProbed, isBehind) = (false, false)
        var (idle, stall) = (timeval(settings.idleTime), timeval(settings.stallTime))
        // libevent copies both values.
        unsafe bufferevent_set_timeouts(buffer, &idle, &stall)
        unsafe bufferevent_setwatermark(buffer, CShort(EV_READ), 0, 0)
        waitForMore()
    }

    /// Starts the timeout for the input that the client must send next.
    private func waitForMore() {
        let next: Awaited =
            scanner.isBetweenRequests ? .request : scanner.isInHead ? .head : .body
        guard next != awaited else { return }
        awaited = next
        switch next {
        case .request: timer?.stop()
        case .head: timer?.start(after: settings.headTime)
        case .body: timer?.start(after: settings.requestTime)
        }
    }

    // MARK: scanning requests

    /// Scans newly arrived bytes before evhttp sees them.
    private func scan(behind offset: Int, _ byteCount: Int) {
        spokeAt = owner.count()
        guard !isBroken else { return }
        if !scanner.skip(byteCount) {
            do throws(HTTPRefusal) {
                try scanner.read(bytes(behind: offset, byteCount)) { head in
                    heads.append(owner.judge(head).map { .failure($0) } ?? .success(head))
                }
            } catch {
                // An invalid body invalidates its request.
                if !scanner.isInHead, !heads.isEmpty { heads.removeLast() }
                heads.append(.failure(error))
            }
        }
        guard case .receiving = phase else { return }
        if case .failure(let refusal) = heads.first {
            refuse(refusal)
        } else {
            waitForMore()
            if scanner.bodyByteCount > 0 { owner.grown() }
        }
    }

    /// Whether a request was rejected, after which the remaining input is ignored.
    private var isBroken: Bool {
        heads.contains { if case .failure = $0 { true } else { false } }
    }

    private func bytes(behind offset: Int, _ byteCount: Int) -> [UInt8] {
        let input = unsafe bufferevent_get_input(buffer)
        var place = unsafe evbuffer_ptr()
        guard unsafe evbuffer_ptr_set(input, &place, offset, EVBUFFER_PTR_SET) == 0 else {
            return []
        }
        // The array has capacity for the requested number of bytes.
        return unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { bytes, count in
            count = max(
                0, Int(unsafe evbuffer_copyout_from(input, &place, bytes.baseAddress, byteCount)))
        }
    }

    /// The number of body bytes received for an incomplete request.
    var bodyByteCount: Int { if case .receiving = phase { scanner.bodyByteCount } else { 0 } }

    /// Whether the connection is waiting for a request head and has no unread input.
    var isSilent: Bool {
        guard case .receiving = phase, scanner.isInHead else { return false }
        var byte: UInt8 = 0
        // The length passed is that of the single byte.
        return unsafe recv(descriptor, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT)) <= 0
    }

    /// Takes the head of the request that evhttp is delivering.
    func takeHead() -> Result<HTTPHead, HTTPRefusal> {
        // evhttp is more lenient than the scanner, and may find a request where the scanner found
        // none.
        heads.isEmpty ? .failure(.unreadable(settings)) : heads.removeFirst()
    }

    /// Sends a rejection, bypassing evhttp, and closes the connection.
    func refuse(_ refusal: HTTPRefusal) {
        phase = .refusing
        timer?.stop()
        unsafe bufferevent_setcb(
            buffer, { _, owner in unsafe Connection.from(owner)?.swallow() },
            { _, owner in unsafe Connection.from(owner)?.close() },
            { _, _, owner in unsafe Connection.from(owner)?.close() }, pointer)
        swallow()
        let text = refusal.bytes
        // The length passed is the array's, and its bytes are copied.
        _ = unsafe bufferevent_write(buffer, text, text.count)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_READ | EV_WRITE))
    }

    private func swallow() {
        let input = unsafe bufferevent_get_input(buffer)
        _ = unsafe evbuffer_drain(input, evbuffer_get_length(input))
    }

    /// Evicts the connection, closing it without lingering.
    func giveWay() {
        needsFarewell = false
        close()
    }

    /// Closes the connection immediately.
    func close() { unsafe evhttp_connection_free(handle) }

    // MARK: responses

    /// Enters the response phase, once evhttp has read a complete request.
    func answer(_ request: UnsafeMutablePointer<evhttp_request>, _ id: ClientRequestID) {
        timer?.stop()
        phase = .answering(id, hasBegun: false)
        unsafe self.request = request
        var stall = timeval(settings.stallTime)
        // A response may take any time, so disable the read timeout and limit read-ahead.
        unsafe bufferevent_set_timeouts(buffer, nil, &stall)
        unsafe bufferevent_setwatermark(buffer, CShort(EV_READ), 0, Limits.httpAheadByteCount)
        // Called when everything is sent, before evhttp reuses the connection.
        unsafe evhttp_request_set_on_complete_cb(
            request,
            { _, owner in unsafe Connection.from(owner)?.receive() }, pointer)
        watch()
    }

    func reply(_ reply: Reply, _ body: [UInt8]) {
        guard let request = unsafe request else { return }
        unsafe reply.add(to: request, byteCount: body.count)
        if unsafe reply.hasBody(request) {
            // evhttp sends whatever is in this buffer, even for HEAD.
            _ = unsafe evbuffer_add(evhttp_request_get_output_buffer(request), body, body.count)
        }
        unsafe finish { request in
            unsafe evhttp_send_reply(request, reply.status, reply.reason, nil)
        }
    }

    func begin(_ reply: Reply) {
        guard let request = unsafe request, case .answering(let id, false) = phase else { return }
        phase = .answering(id, hasBegun: true)
        unsafe reply.add(to: request, byteCount: nil)
        // In HTTP/1.0, only closing the connection ends a body of unknown length.
        if unsafe request.pointee.minor < 1 {
            _ = unsafe evhttp_remove_header(request.pointee.input_headers, "Connection")
        }
        unsafe evhttp_send_reply_start(request, reply.status, reply.reason)
        watch()
    }

    func send(_ bytes: [UInt8]) {
        guard let request = unsafe request, case .answering(_, true) = phase else { return }
        guard let part = unsafe evbuffer_new() else { return }
        defer { unsafe evbuffer_free(part) }
        // The length passed is the array's, and its bytes are copied.
        _ = unsafe evbuffer_add(part, bytes, bytes.count)
        unsafe evhttp_send_reply_chunk_with_cb(
            request, part, { _, owner in unsafe Connection.from(owner)?.hasDrained() }, pointer)
        if unsentByteCount > settings.unsentByteCount { isBehind = true }
        watch()
    }

    func end() {
        guard case .answering(_, true) = phase else { return }
        unsafe finish { request in unsafe evhttp_send_reply_end(request) }
    }

    /// Returns the request to evhttp, which may close the connection immediately.
    private func finish(_ end: (UnsafeMutablePointer<evhttp_request>) -> Void) {
        guard let request = unsafe request else { return }
        unsafe self.request = nil
        phase = .sending
        unsafe end(request)
        if case .sending = phase { watch() }
    }

    /// The number of bytes that the kernel has not accepted yet. The kernel buffers little ahead of
    /// the client.
    var unsentByteCount: Int { unsafe evbuffer_get_length(bufferevent_get_output(buffer)) }

    private func hasDrained() {
        guard isBehind, case .answering(let id, _) = phase else { return }
        isBehind = false
        owner.drained(id)
    }

    /// Sets the callback that evhttp calls before it closes the connection.
    func isClosing(
        _ tell: (@convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> Void)?,
        _ argument: UnsafeMutableRawPointer?
    ) {
        unsafe evhttp_connection_set_closecb(handle, tell, argument)
    }

    /// Cleans up before evhttp closes the connection. Returns the request whose response was
    /// pending.
    func closed() -> ClientRequestID? {
        (timer, refusal) = (nil, nil)
        guard let request = unsafe request, case .answering(let id, _) = phase else { return nil }
        phase = .sending
        unsafe self.request = nil
        // The responder must free a request whose connection was lost.
        if unsafe evhttp_request_get_connection(request) == nil {
            unsafe evhttp_request_free(request)
        }
        return id
    }

    // MARK: between evhttp and the socket

    private var pointer: UnsafeMutableRawPointer {
        unsafe Unmanaged.passUnretained(self).toOpaque()
    }

    private static func from(_ pointer: UnsafeMutableRawPointer?) -> Connection? {
        unsafe pointer.map { unsafe Unmanaged<Connection>.fromOpaque($0).takeUnretainedValue() }
    }

    /// Reinstalls this object's socket callbacks, which evhttp replaces on every write.
    private func watch() {
        unsafe bufferevent_setcb(
            buffer, nil, { _, owner in unsafe Connection.from(owner)?.written() },
            { _, what, owner in unsafe Connection.from(owner)?.failed(what) }, pointer)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_READ))
    }

    private func written() {
        // Until the response starts, evhttp would attribute the write to the previous one.
        if case .answering(_, hasBegun: false) = phase { return }
        unsafe hasWritten(buffer, UnsafeMutableRawPointer(handle))
    }

    private func failed(_ what: CShort) {
        guard what == CShort(BEV_EVENT_READING | BEV_EVENT_EOF) else {
            unsafe hasFailed(buffer, what, UnsafeMutableRawPointer(handle))
            return
        }
        // EOF means either a disconnect or a half-close.
        if case .answering = phase { timer?.start(after: Limits.httpPresenceTime) }
    }

    private func timeIsUp() {
        switch phase {
        case .receiving: close()
        case .answering(_, let hasBegun):
            guard !hasLeft(descriptor), isProbed || probe(hasBegun: hasBegun) else {
                let what = CShort(BEV_EVENT_READING | BEV_EVENT_EOF)
                unsafe hasFailed(buffer, what, UnsafeMutableRawPointer(handle))
                return
            }
            timer?.start(after: Limits.httpPresenceTime)
        case .sending, .refusing: break
        }
    }

    /// Called when evhttp writes to the output buffer.
    private func isWriting() {
        if case .receiving = phase { refusal?.activate() }
    }

    /// Replaces the unsent HTML error page that evhttp writes for an unparsable request with plain
    /// text, because most clients show error bodies verbatim.
    private func putInWords() {
        guard case .receiving = phase, let output = unsafe bufferevent_get_output(buffer) else {
            return
        }
        var line = [UInt8](repeating: 0, count: "HTTP/1.1 400".utf8.count)
        // The length passed is the array's.
        _ = unsafe evbuffer_copyout(output, &line, line.count)
        guard let status = Int(String(decoding: line.suffix(3), as: UTF8.self)), status >= 400
        else { return }
        // The error response ends the connection.
        refusal = nil
        let text = HTTPRefusal.unreadable(settings, status: status).bytes
        // libevent freezes the front of an output buffer.
        unsafe evbuffer_unfreeze(output, 1)
        unsafe evbuffer_drain(output, evbuffer_get_length(output))
        unsafe evbuffer_freeze(output, 1)
        _ = unsafe evbuffer_add(output, text, text.count)
    }

    /// Sends harmless bytes. If the client is gone, its host resets the connection, and the next
    /// `hasLeft` detects that. Returns false if HTTP allows no such bytes at this point.
    private func probe(hasBegun: Bool) -> Bool {
        guard let request = unsafe request, unsafe request.pointee.minor >= 1 else { return false }
        var bytes = Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)
        if hasBegun {
            guard unsafe request.pointee.chunked == 1 else { return false }
            // Send a leading zero of the next chunk's size.
            bytes = Array("0".utf8)
        }
        _ = unsafe evbuffer_add(bufferevent_get_output(buffer), bytes, bytes.count)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_WRITE))
        isProbed = true
        return true
    }
}

/// Whether a connection is closed in both directions or has failed.
func hasLeft(_ descriptor: CInt) -> Bool {
    var state = pollfd(fd: descriptor, events: 0, revents: 0)
    // The pointer is to a single local structure.
    return unsafe poll(&state, 1, 0) > 0 && Int32(state.revents) & (POLLHUP | POLLERR) != 0
}

/// The status line and headers of a response.
struct Reply {
    var status: CInt
    var headers: [(String, String)]
    /// Whether the connection closes after this response.
    var isLast: Bool

    /// The reason phrase, or nil for evhttp's default. evhttp's 4xx phrases end at 417.
    var reason: String? { status == 429 ? "Too Many Requests" : nil }

    /// Whether a body may follow (RFC 9110 section 6.4.1).
    func hasBody(_ request: UnsafeMutablePointer<evhttp_request>) -> Bool {
        unsafe hasLength && request.pointee.type != EVHTTP_REQ_HEAD
    }

    /// Whether the response has a `Content-Length`. Responses to HEAD do too.
    private var hasLength: Bool { status >= 200 && status != 204 && status != 304 }

    /// Writes the headers. `byteCount` is the body's length, or nil if it is unknown.
    func add(to request: UnsafeMutablePointer<evhttp_request>, byteCount: Int?) {
        let fields = unsafe evhttp_request_get_output_headers(request)
        // evhttp copies the strings and drops those that contain line breaks.
        for (name, value) in headers { _ = unsafe evhttp_add_header(fields, name, value) }
        if let byteCount, hasLength {
            _ = unsafe evhttp_add_header(fields, "Content-Length", "\(byteCount)")
        }
        if unsafe isLast || hasUnreadBody(request) {
            _ = unsafe evhttp_add_header(fields, "Connection", "close")
        }
    }

    /// Whether the request has a body that evhttp skipped because of its method or encoding. evhttp
    /// would parse that body as the next request.
    private func hasUnreadBody(_ request: UnsafeMutablePointer<evhttp_request>) -> Bool {
        let fields = unsafe evhttp_request_get_input_headers(request)
        let isBodyless = unsafe ![
            EVHTTP_REQ_GET, EVHTTP_REQ_POST, EVHTTP_REQ_PUT, EVHTTP_REQ_PATCH, EVHTTP_REQ_DELETE,
            EVHTTP_REQ_OPTIONS, EVHTTP_REQ_CONNECT,
        ].contains(request.pointee.type)
        if let encoding = unsafe evhttp_find_header(fields, "Transfer-Encoding") {
            return unsafe isBodyless || String(cString: encoding).lowercased() != "chunked"
        }
        guard let length = unsafe evhttp_find_header(fields, "Content-Length") else { return false }
        return unsafe isBodyless && String(cString: length) != "0"
    }
}
