import CEvent
import Glibc
import Primitives

/// One client connection of the HTTP server, on which libevent's evhttp alternates between reading
/// a request and writing its response.
///
/// While a response is pending, this object intercepts the socket's callbacks. Otherwise evhttp
/// would treat a half-close as a disconnect, and would abort the process on a pipelined request.
/// While a request arrives, this object scans it too, and takes over the connection to reject a
/// request before its body is received.
@safe final class Connection {
    /// An HTTP connection's position in the request and response cycle.
    enum Phase {
        /// The HTTP connection is waiting for a request or reading one.
        case receiving
        /// An HTTP request has been handed to the application, which may have started the response.
        case answering(ClientRequestID, hasBegun: Bool)
        /// The HTTP response is complete, and its last bytes are being sent.
        case sending
        /// The server is sending an error response that ends the connection, and discards any
        /// further input from the client.
        case refusing
    }

    /// What an HTTP client must send next, which determines the timeout: a new request, the rest of
    /// the headers, or the body.
    private enum Awaited { case request, head, body }

    /// The callbacks from an HTTP connection to the server that accepted it.
    struct Owner {
        /// Called when a slow HTTP client has caught up with the response data that was buffered
        /// for it.
        var drained: (ClientRequestID) -> Void
        /// Decides from an HTTP request's headers, before its body arrives, whether to reject it.
        /// Returns the error response, or nil to accept.
        var judge: (HTTPHead) -> HTTPRefusal?
        /// Called when more of an HTTP request body arrives, so that the server can limit the
        /// memory that incomplete bodies use.
        var grown: () -> Void
        /// Returns the next value of a counter shared by all HTTP connections, which the server
        /// uses to find the one that has been idle longest.
        var count: () -> UInt64
    }

    private(set) var phase = Phase.receiving
    /// libevent's `evhttp_connection` object for this HTTP connection.
    private let handle: OpaquePointer
    /// libevent's `bufferevent` for this connection: the socket with its input and output buffers.
    private let buffer: OpaquePointer
    /// The socket callbacks for writes and errors that libevent's HTTP server installed, kept so
    /// that intercepted events can be forwarded to it.
    private let hasWritten: bufferevent_data_cb
    private let hasFailed: bufferevent_event_cb
    private let settings: HTTPSettings
    private var timer: LoopEvent?
    /// Fires after libevent has written its own response to an invalid HTTP request, so that the
    /// HTML error page can be replaced with plain text.
    private var refusal: LoopEvent?
    /// libevent's object for the HTTP request being answered, valid while the response is pending.
    private var request: UnsafeMutablePointer<evhttp_request>?
    /// Whether the server has sent harmless bytes during this request to check that the HTTP client
    /// is still connected.
    private var isProbed = false
    private var allowsHalfClose = true
    private var hasReadEnd = false
    /// Whether the response data buffered for a slow HTTP client has exceeded the backpressure
    /// limit and not yet drained.
    private var isBehind = false
    private let owner: Owner
    private var scanner: RequestScanner
    /// The parsed headers of each request on this connection that libevent has not delivered yet,
    /// or the request's rejection. A rejection ends the connection.
    private var heads: [Result<HTTPHead, HTTPRefusal>] = []
    private var awaited = Awaited.head
    /// A logical timestamp of when this HTTP client last sent data. At the connection limit, the
    /// idle connection with the oldest one is evicted.
    private(set) var spokeAt: UInt64
    /// Whether the connection needs a lingering close, so that a TCP reset does not discard a
    /// response that the client has yet to read.
    private(set) var needsFarewell = true

    /// Wraps a connection that libevent's HTTP server has just accepted. Returns nil if accepting
    /// failed.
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

    /// The pointer to libevent's connection object, by which the HTTP server looks up this
    /// connection.
    @unsafe
    var key: OpaquePointer { unsafe handle }

    var descriptor: CInt { unsafe bufferevent_getfd(buffer) }

    // MARK: phases

    /// Resets the HTTP connection's state and timeouts to wait for the client's next request.
    private func receive() {
        phase = .receiving
        (isProbed, isBehind, allowsHalfClose) = (false, false, true)
        var (idle, stall) = (timeval(settings.idleTime), timeval(settings.stallTime))
        // libevent copies both values.
        unsafe bufferevent_set_timeouts(buffer, &idle, &stall)
        unsafe bufferevent_setwatermark(buffer, CShort(EV_READ), 0, 0)
        waitForMore()
    }

    /// Starts the timeout for the part of an HTTP request that the client must send next: headers
    /// or body.
    private func waitForMore() {
        let next: Awaited =
            scanner.isBetweenRequests ? .request : scanner.isInHead ? .head : .body
        guard next != awaited else { return }
        awaited = next
        switch next {
        case .request: timer?.stop()
        case .head: timer?.start(after: settings.headTime)
        case .body: timer?.start(after: isUpload ? Limits.httpUploadTime : settings.requestTime)
        }
    }

    // MARK: scanning requests

    /// Validates newly arrived HTTP request bytes before libevent parses them, so that a request
    /// can be rejected early.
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

    /// Whether a request on this HTTP connection was rejected, after which the remaining input is
    /// ignored.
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

    /// The number of body bytes received so far for the HTTP request that is still arriving.
    var bodyByteCount: Int { if case .receiving = phase { scanner.bodyByteCount } else { 0 } }
    var isUpload: Bool { scanner.isUpload }

    /// Whether the HTTP connection is waiting for request headers and has no unread input, which
    /// makes it eligible for eviction.
    var isSilent: Bool {
        guard case .receiving = phase, scanner.isInHead else { return false }
        var byte: UInt8 = 0
        // The length passed is that of the single byte.
        return unsafe recv(descriptor, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT)) <= 0
    }

    /// Removes and returns the validated request line and headers of the HTTP request that libevent
    /// is delivering, or that request's rejection.
    func takeHead() -> Result<HTTPHead, HTTPRefusal> {
        // evhttp is more lenient than the scanner, and may find a request where the scanner found
        // none.
        heads.isEmpty ? .failure(.unreadable(settings)) : heads.removeFirst()
    }

    /// Writes an HTTP error response directly to the socket, bypassing libevent's HTTP layer, and
    /// closes the connection.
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

    /// Closes an idle HTTP connection at once, without a lingering close, to make room for a new
    /// one.
    func giveWay() {
        needsFarewell = false
        close()
    }

    /// Closes the connection immediately.
    func close() { unsafe evhttp_connection_free(handle) }

    // MARK: responses

    /// Switches the HTTP connection from reading to responding, once libevent has read a complete
    /// request.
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

    /// Completes an HTTP response by calling `end`, which hands the request back to libevent.
    /// libevent may close the connection immediately.
    private func finish(_ end: (UnsafeMutablePointer<evhttp_request>) -> Void) {
        guard let request = unsafe request else { return }
        unsafe self.request = nil
        phase = .sending
        unsafe end(request)
        if case .sending = phase { watch() }
    }

    /// The number of HTTP response bytes buffered in this process because the kernel has not
    /// accepted them yet. The kernel buffers little ahead of the client.
    var unsentByteCount: Int { unsafe evbuffer_get_length(bufferevent_get_output(buffer)) }

    private func hasDrained() {
        guard isBehind, case .answering(let id, _) = phase else { return }
        isBehind = false
        owner.drained(id)
    }

    /// Sets the callback that libevent calls before it closes this HTTP connection.
    func isClosing(
        _ tell: (@convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> Void)?,
        _ argument: UnsafeMutableRawPointer?
    ) {
        unsafe evhttp_connection_set_closecb(handle, tell, argument)
    }

    /// Cleans up before libevent closes this HTTP connection. Returns the ID of the request whose
    /// response was still pending, if any.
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

    /// Reinstalls the socket callbacks that intercept an HTTP connection's events during a
    /// response, because libevent replaces them on every write.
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
        guard what == CShort(BEV_EVENT_READING | BEV_EVENT_EOF), allowsHalfClose else {
            unsafe hasFailed(buffer, what, UnsafeMutableRawPointer(handle))
            return
        }
        // EOF means either a disconnect or a half-close.
        hasReadEnd = true
        if case .answering = phase { timer?.start(after: Limits.httpPresenceTime) }
    }

    /// Takes the end of a client's input for a disconnect, from now on.
    func forbidHalfClose() {
        allowsHalfClose = false
        if hasReadEnd { timer?.start(after: .zero) }
    }

    private func timeIsUp() {
        switch phase {
        case .receiving: close()
        case .answering(_, let hasBegun):
            guard allowsHalfClose, !hasLeft(descriptor), isProbed || probe(hasBegun: hasBegun)
            else {
                let what = CShort(BEV_EVENT_READING | BEV_EVENT_EOF)
                unsafe hasFailed(buffer, what, UnsafeMutableRawPointer(handle))
                return
            }
            timer?.start(after: Limits.httpPresenceTime)
        case .sending, .refusing: break
        }
    }

    /// Called when data is added to an HTTP connection's output buffer. While a request is still
    /// being read, that may be libevent's own error page, so this schedules its replacement.
    private func isWriting() {
        if case .receiving = phase { refusal?.activate() }
    }

    /// Replaces the unsent HTML error page that libevent writes for an unparsable HTTP request with
    /// plain text, because most clients show error bodies verbatim.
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

    /// Sends harmless bytes to tell an HTTP client that has only half-closed its connection from
    /// one that is gone, whose host replies with a TCP reset. Returns false if HTTP allows no such
    /// bytes at this point.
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

/// The status line and headers of an HTTP response.
struct Reply {
    var status: CInt
    var headers: [(String, String)]
    /// Whether the connection closes after this response.
    var isLast: Bool

    /// The reason phrase of the HTTP status line, or nil for libevent's default. libevent knows no
    /// 4xx phrases above 417.
    var reason: String? { status == 429 ? "Too Many Requests" : nil }

    /// Whether an HTTP response may have a body, given its status and the request's method (RFC
    /// 9110 section 6.4.1).
    func hasBody(_ request: UnsafeMutablePointer<evhttp_request>) -> Bool {
        unsafe hasLength && request.pointee.type != EVHTTP_REQ_HEAD
    }

    /// Whether an HTTP response's status allows a `Content-Length` header. Responses to HEAD have
    /// one too.
    private var hasLength: Bool { status >= 200 && status != 204 && status != 304 }

    /// Adds an HTTP response's headers to libevent's request object. `byteCount` is the body's
    /// length, or nil if it is unknown.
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

    /// Whether an HTTP request has a body that libevent skipped because of its method or encoding.
    /// The connection must then close, or libevent would parse that body as the next request.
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
