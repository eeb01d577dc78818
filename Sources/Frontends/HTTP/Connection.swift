import CEvent
import Glibc
import Primitives

/// A client's connection. evhttp reads a request from it, hands it over, writes the answer, and
/// reads the next one.
///
/// While an answer is due this object stands between evhttp and the socket. evhttp would take every
/// client that has sent all it wants to send for one that has left, and would end the program when
/// one sends its next request early. Before that it reads along, and takes the connection over
/// where a request is to be refused before its body has come.
@safe final class Connection {
    enum Phase {
        /// evhttp waits for a request, or reads one.
        case receiving
        /// The server's owner has the request, and may have begun the answer.
        case answering(ClientRequestID, hasBegun: Bool)
        /// The answer has ended; its last bytes are on their way.
        case sending
        /// A refusal is on its way. evhttp gets nothing more of this connection.
        case refusing
    }

    /// What the client has to send next, for which it has some time.
    private enum Awaited { case request, head, body }

    /// What a connection tells its server.
    struct Owner {
        /// A slow client has taken what waited.
        var drained: (ClientRequestID) -> Void
        /// Why this request is refused before its body comes; nil where it isn't.
        var judge: (HTTPHead) -> HTTPRefusal?
        /// More of a body has come.
        var grown: () -> Void
        /// Counts what comes on all connections.
        var count: () -> UInt64
    }

    private(set) var phase = Phase.receiving
    /// evhttp's own object.
    private let handle: OpaquePointer
    /// The socket with what is read and not yet written.
    private let buffer: OpaquePointer
    /// What evhttp wants to know of the socket.
    private let hasWritten: bufferevent_data_cb
    private let hasFailed: bufferevent_event_cb
    private let settings: HTTPSettings
    private var timer: LoopEvent?
    /// Comes as soon as evhttp has written a refusal.
    private var refusal: LoopEvent?
    /// Valid while an answer is due.
    private var request: UnsafeMutablePointer<evhttp_request>?
    /// Something was sent to see whether the client is still there.
    private var isProbed = false
    /// More than the limit waits for the client.
    private var isBehind = false
    private let owner: Owner
    private var scanner: RequestScanner
    /// Heads that evhttp hasn't told of yet. The connection ends with a refused one.
    private var heads: [Result<HTTPHead, HTTPRefusal>] = []
    private var awaited = Awaited.head
    /// When the client has sent something, in the order of all connections.
    private(set) var spokeAt: UInt64
    /// Whether it may still wait for something that it was sent.
    private(set) var needsFarewell = true

    /// A connection that evhttp has just accepted; nil where that failed.
    init?(
        _ buffer: OpaquePointer, on base: OpaquePointer, _ settings: HTTPSettings,
        _ owner: Owner
    ) {
        var hasWritten: bufferevent_data_cb?
        var hasFailed: bufferevent_event_cb?
        var argument: UnsafeMutableRawPointer?
        // evhttp's functions get evhttp's connection: it tells nobody before the first request.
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
                // The change is the library's, for the length of this call.
                guard let change = unsafe change?.pointee, change.n_added > 0 else { return }
                unsafe Connection.from(owner)?.scan(behind: change.orig_size, change.n_added)
            }, pointer)
        receive()
        timer?.start(after: settings.headTime)
    }

    /// Which connection of evhttp's this is.
    @unsafe
    var key: OpaquePointer { unsafe handle }

    var descriptor: CInt { unsafe bufferevent_getfd(buffer) }

    // MARK: phases

    /// Waits for a request.
    private func receive() {
        phase = .receiving
        (isProbed, isBehind) = (false, false)
        var (idle, stall) = (timeval(settings.idleTime), timeval(settings.stallTime))
        // Both are copied.
        unsafe bufferevent_set_timeouts(buffer, &idle, &stall)
        unsafe bufferevent_setwatermark(buffer, CShort(EV_READ), 0, 0)
        waitForMore()
    }

    /// Gives the client its time for what it has to send next.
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

    // MARK: reading along

    /// Bytes have come, and evhttp is told of them next.
    private func scan(behind offset: Int, _ byteCount: Int) {
        spokeAt = owner.count()
        guard !isBroken else { return }
        if !scanner.skip(byteCount) {
            do throws(HTTPRefusal) {
                try scanner.read(bytes(behind: offset, byteCount)) { head in
                    heads.append(owner.judge(head).map { .failure($0) } ?? .success(head))
                }
            } catch {
                // What is wrong with a body is wrong with its request.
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

    /// Whether nobody can tell any more where the next request begins, or nobody wants to.
    private var isBroken: Bool {
        heads.contains { if case .failure = $0 { true } else { false } }
    }

    private func bytes(behind offset: Int, _ byteCount: Int) -> [UInt8] {
        let input = unsafe bufferevent_get_input(buffer)
        var place = unsafe evbuffer_ptr()
        guard unsafe evbuffer_ptr_set(input, &place, offset, EVBUFFER_PTR_SET) == 0 else {
            return []
        }
        // The array has room for as many bytes as are asked for.
        return unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { bytes, count in
            count = max(
                0, Int(unsafe evbuffer_copyout_from(input, &place, bytes.baseAddress, byteCount)))
        }
    }

    /// What the client has sent of a request that isn't whole.
    var bodyByteCount: Int { if case .receiving = phase { scanner.bodyByteCount } else { 0 } }

    /// Whether the client has sent nothing that waits for us.
    var isSilent: Bool {
        guard case .receiving = phase, scanner.isInHead else { return false }
        var byte: UInt8 = 0
        // The byte's own size is passed.
        return unsafe recv(descriptor, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT)) <= 0
    }

    /// The head of the request that evhttp tells of.
    func takeHead() -> Result<HTTPHead, HTTPRefusal> {
        // evhttp forgives more than a scanner, and may find a request where that one found none.
        heads.isEmpty ? .failure(.unreadable(settings)) : heads.removeFirst()
    }

    /// Answers in place of evhttp, and ends the connection.
    func refuse(_ refusal: HTTPRefusal) {
        phase = .refusing
        timer?.stop()
        unsafe bufferevent_setcb(
            buffer, { _, owner in unsafe Connection.from(owner)?.swallow() },
            { _, owner in unsafe Connection.from(owner)?.close() },
            { _, _, owner in unsafe Connection.from(owner)?.close() }, pointer)
        swallow()
        let text = refusal.bytes
        // The array's own size is passed, and its bytes are copied.
        _ = unsafe bufferevent_write(buffer, text, text.count)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_READ | EV_WRITE))
    }

    private func swallow() {
        let input = unsafe bufferevent_get_input(buffer)
        _ = unsafe evbuffer_drain(input, evbuffer_get_length(input))
    }

    /// Makes room for others.
    func giveWay() {
        needsFarewell = false
        close()
    }

    /// Ends the connection at once.
    func close() { unsafe evhttp_connection_free(handle) }

    // MARK: answers

    /// evhttp has read a whole request.
    func answer(_ request: UnsafeMutablePointer<evhttp_request>, _ id: ClientRequestID) {
        timer?.stop()
        phase = .answering(id, hasBegun: false)
        unsafe self.request = request
        var stall = timeval(settings.stallTime)
        // No time is too long for an answer, and little is read ahead meanwhile.
        unsafe bufferevent_set_timeouts(buffer, nil, &stall)
        unsafe bufferevent_setwatermark(buffer, CShort(EV_READ), 0, Limits.httpAheadByteCount)
        // Called when all is sent, and before evhttp goes on with the connection.
        unsafe evhttp_request_set_on_complete_cb(
            request,
            { _, owner in unsafe Connection.from(owner)?.receive() }, pointer)
        watch()
    }

    func reply(_ reply: Reply, _ body: [UInt8]) {
        guard let request = unsafe request else { return }
        unsafe reply.add(to: request, byteCount: body.count)
        if unsafe reply.hasBody(request) {
            // evhttp writes whatever is here, even after HEAD.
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
        // HTTP/1.0 knows an end without a length only from the end of the connection.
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
        // The array's own size is passed, and its bytes are copied.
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

    /// Gives the request back to evhttp, which may close this connection at once.
    private func finish(_ end: (UnsafeMutablePointer<evhttp_request>) -> Void) {
        guard let request = unsafe request else { return }
        unsafe self.request = nil
        phase = .sending
        unsafe end(request)
        if case .sending = phase { watch() }
    }

    /// Bytes that the system has not taken yet: it takes few ahead of the client.
    var unsentByteCount: Int { unsafe evbuffer_get_length(bufferevent_get_output(buffer)) }

    private func hasDrained() {
        guard isBehind, case .answering(let id, _) = phase else { return }
        isBehind = false
        owner.drained(id)
    }

    /// Sets what evhttp calls when it is about to close the connection.
    func isClosing(
        _ tell: (@convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> Void)?,
        _ argument: UnsafeMutableRawPointer?
    ) {
        unsafe evhttp_connection_set_closecb(handle, tell, argument)
    }

    /// evhttp is about to close the connection. Returns the request whose answer was due.
    func closed() -> ClientRequestID? {
        (timer, refusal) = (nil, nil)
        guard let request = unsafe request, case .answering(let id, _) = phase else { return nil }
        phase = .sending
        unsafe self.request = nil
        // Requests of lost connections belong to whoever was to answer them.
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

    /// Takes the news of the socket, which evhttp claims with everything that it writes.
    private func watch() {
        unsafe bufferevent_setcb(
            buffer, nil, { _, owner in unsafe Connection.from(owner)?.written() },
            { _, what, owner in unsafe Connection.from(owner)?.failed(what) }, pointer)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_READ))
    }

    private func written() {
        // Before an answer begins evhttp still thinks of the one before it.
        if case .answering(_, hasBegun: false) = phase { return }
        unsafe hasWritten(buffer, UnsafeMutableRawPointer(handle))
    }

    private func failed(_ what: CShort) {
        guard what == CShort(BEV_EVENT_READING | BEV_EVENT_EOF) else {
            unsafe hasFailed(buffer, what, UnsafeMutableRawPointer(handle))
            return
        }
        // The client sends nothing more: it has left, or only closed its half.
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

    /// evhttp writes something to the client.
    private func isWriting() {
        if case .receiving = phase { refusal?.activate() }
    }

    /// What evhttp can't read it refuses itself, in HTML. Most clients show the body of an error
    /// as it is, so it becomes a sentence. Nothing of it has gone out yet.
    private func putInWords() {
        guard case .receiving = phase, let output = unsafe bufferevent_get_output(buffer) else {
            return
        }
        var line = [UInt8](repeating: 0, count: "HTTP/1.1 400".utf8.count)
        // The array's own size is passed.
        _ = unsafe evbuffer_copyout(output, &line, line.count)
        guard let status = Int(String(decoding: line.suffix(3), as: UTF8.self)), status >= 400
        else { return }
        // The connection ends with it.
        refusal = nil
        let text = HTTPRefusal.unreadable(settings, status: status).bytes
        // The library guards the beginning of what it sends.
        unsafe evbuffer_unfreeze(output, 1)
        unsafe evbuffer_drain(output, evbuffer_get_length(output))
        unsafe evbuffer_freeze(output, 1)
        _ = unsafe evbuffer_add(output, text, text.count)
    }

    /// Sends something without a meaning. The system of a client that has left refuses it, and
    /// `hasLeft` tells the next time. False where HTTP has no such thing.
    private func probe(hasBegun: Bool) -> Bool {
        guard let request = unsafe request, unsafe request.pointee.minor >= 1 else { return false }
        var bytes = Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)
        if hasBegun {
            guard unsafe request.pointee.chunked == 1 else { return false }
            // The next part's size gets a leading zero.
            bytes = Array("0".utf8)
        }
        _ = unsafe evbuffer_add(bufferevent_get_output(buffer), bytes, bytes.count)
        _ = unsafe bufferevent_enable(buffer, CShort(EV_WRITE))
        isProbed = true
        return true
    }
}

/// Whether neither end of a connection can send any more.
func hasLeft(_ descriptor: CInt) -> Bool {
    var state = pollfd(fd: descriptor, events: 0, revents: 0)
    // One structure, of this function's own.
    return unsafe poll(&state, 1, 0) > 0 && Int32(state.revents) & (POLLHUP | POLLERR) != 0
}

/// The beginning of an answer.
struct Reply {
    var status: CInt
    var headers: [(String, String)]
    /// The connection is not used again.
    var isLast: Bool

    /// Nil for evhttp's own words, which end with 417.
    var reason: String? { status == 429 ? "Too Many Requests" : nil }

    /// Whether a body may follow (RFC 9110 section 6.4.1).
    func hasBody(_ request: UnsafeMutablePointer<evhttp_request>) -> Bool {
        unsafe hasLength && request.pointee.type != EVHTTP_REQ_HEAD
    }

    /// HEAD gets the length, too.
    private var hasLength: Bool { status >= 200 && status != 204 && status != 304 }

    /// Writes the headers. `byteCount` is the body's; nil where nobody knows yet.
    func add(to request: UnsafeMutablePointer<evhttp_request>, byteCount: Int?) {
        let fields = unsafe evhttp_request_get_output_headers(request)
        // evhttp copies the texts, and leaves out those with line breaks.
        for (name, value) in headers { _ = unsafe evhttp_add_header(fields, name, value) }
        if let byteCount, hasLength {
            _ = unsafe evhttp_add_header(fields, "Content-Length", "\(byteCount)")
        }
        if unsafe isLast || hasUnreadBody(request) {
            _ = unsafe evhttp_add_header(fields, "Connection", "close")
        }
    }

    /// evhttp reads no body with some methods, and none in encodings that it doesn't know. It would
    /// take the body for the next request.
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
