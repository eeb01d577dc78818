public import Primitives

/// The request line and headers of a request, available before its body arrives.
public struct HTTPHead: Sendable {
    public var method: String
    /// An HTTP request's URL path, percent-decoded and without the query. It starts with a single
    /// slash.
    public var path: String
    /// The raw query string, or nil if there is none.
    public var query: String?
    public var headers: HTTPHeaders
    /// The remote address: the client or the nearest proxy.
    public var peer: PeerAddress
}

/// A complete HTTP error response that rejects a request and closes the connection.
public struct HTTPRefusal: Error, Sendable {
    public var status: Int
    public var headers: [(String, String)]
    public var body: String

    public init(status: Int, headers: [(String, String)], body: String) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    /// Creates an HTTP error response with the given status and a plain-text body.
    init(_ status: Int, _ sentence: String) {
        self.init(
            status: status, headers: [("Content-Type", "text/plain; charset=utf-8")],
            body: sentence)
    }

    static let tooManyBodies = HTTPRefusal(
        status: 503,
        headers: [("Content-Type", "text/plain; charset=utf-8"), ("Retry-After", "5")],
        body: "Too many large requests are being received. Try again shortly.")

    static func unreadable(_ settings: HTTPSettings, status: Int = 400) -> HTTPRefusal {
        HTTPRefusal(
            status,
            "The request is not valid HTTP/1.1, or its headers exceed \(settings.headerByteCount) "
                + "bytes.")
    }

    /// The HTTP error response as sent on the wire: status line, headers and body.
    var bytes: [UInt8] {
        let fields = headers + [("Content-Length", "\(body.utf8.count)"), ("Connection", "close")]
        let lines = fields.map { "\($0.0): \($0.1)\r\n" }.joined()
        return Array("HTTP/1.1 \(status) \(reason)\r\n\(lines)\r\n\(body)".utf8)
    }

    private var reason: String {
        let words = [
            400: "Bad Request", 401: "Unauthorized", 403: "Forbidden", 413: "Content Too Large",
            503: "Service Unavailable",
        ]
        return words[status] ?? "Refused"
    }
}

/// A strict HTTP parser that scans a client's input ahead of libevent's HTTP server, evhttp.
///
/// evhttp delivers a request only after its whole body, and accepts input that RFC 9112 forbids. A
/// proxy could then split the same bytes into different requests (request smuggling). This scanner
/// rejects all ambiguous input and exposes each request's headers before its body arrives.
struct RequestScanner {
    /// The part of an HTTP request that the parser is in.
    private enum Place {
        case requestLine, header, body, chunkSize, chunk, chunkEnd, trailer
    }

    private let settings: HTTPSettings
    private let peer: PeerAddress
    private var place = Place.requestLine
    /// The bytes received so far of the HTTP line being parsed, and the size of the header or
    /// trailer lines before it.
    private var line: [UInt8] = []
    private var headByteCount = 0
    private var requestLine: [Substring] = []
    private var headers = HTTPHeaders()
    /// The number of bytes still to arrive in an HTTP request's body, or in its current chunk.
    private var missingByteCount = 0
    /// The number of body bytes received so far for the HTTP request that is still arriving.
    private(set) var bodyByteCount = 0
    /// Whether that request's path is among `HTTPSettings.uploadPaths`.
    private(set) var isUpload = false

    init(_ settings: HTTPSettings, from peer: PeerAddress) {
        self.settings = settings
        self.peer = peer
    }

    /// Whether the HTTP parser is between requests: no bytes of the next one have arrived.
    var isBetweenRequests: Bool { place == .requestLine && line.isEmpty }
    var isInHead: Bool { place == .requestLine || place == .header }

    /// Advances the HTTP parser past `byteCount` new bytes without reading them, if they lie
    /// entirely inside a request body. Returns false if they need to be parsed.
    mutating func skip(_ byteCount: Int) -> Bool {
        guard byteCount < missingByteCount else { return false }
        missingByteCount -= byteCount
        bodyByteCount += byteCount
        return true
    }

    /// Parses HTTP request bytes and calls `found` whenever a request's headers are complete. The
    /// parser is unusable after it throws.
    mutating func read(_ bytes: [UInt8], found: (HTTPHead) -> Void) throws(HTTPRefusal) {
        var rest = bytes[...]
        while !rest.isEmpty {
            if missingByteCount > 0 {
                let count = min(missingByteCount, rest.count)
                rest = rest.dropFirst(count)
                missingByteCount -= count
                bodyByteCount += count
                if missingByteCount == 0 { endPart() }
                continue
            }
            let end = rest.firstIndex(of: UInt8(ascii: "\n"))
            line += rest[..<(end ?? rest.endIndex)]
            guard headByteCount + line.count <= settings.headerByteCount else {
                throw .unreadable(settings)
            }
            guard let end else { return }
            rest = rest[(end + 1)...]
            headByteCount += line.count
            if line.last == UInt8(ascii: "\r") { line.removeLast() }
            let text = String(decoding: line, as: UTF8.self)
            line = []
            if let head = try take(text) { found(head) }
        }
    }

    /// Advances the HTTP parser at the end of a request body, or of one chunk of a chunked body.
    private mutating func endPart() {
        if place == .chunk { place = .chunkEnd } else { beginRequest() }
    }

    private mutating func beginRequest() {
        place = .requestLine
        (headByteCount, bodyByteCount) = (0, 0)
        headers = HTTPHeaders()
    }

    private mutating func take(_ line: String) throws(HTTPRefusal) -> HTTPHead? {
        switch place {
        case .requestLine:
            requestLine = line.split(separator: " ", omittingEmptySubsequences: false)
            guard requestLine.count == 3, requestLine[0].allSatisfy(isOfName),
                !requestLine[0].isEmpty, ["HTTP/1.1", "HTTP/1.0"].contains(requestLine[2])
            else { throw .unreadable(settings) }
            place = .header
        case .header:
            guard line.isEmpty else {
                try readHeader(line)
                return nil
            }
            let head = HTTPHead(
                method: String(requestLine[0]), target: String(requestLine[1]), headers, peer)
            isUpload = settings.uploadPaths.contains(head.path)
            try beginBody()
            return head
        case .chunkSize: try beginChunk(line)
        case .chunkEnd:
            guard line.isEmpty else {
                throw HTTPRefusal(400, "A body chunk is longer than its declared size.")
            }
            place = .chunkSize
        case .trailer: if line.isEmpty { beginRequest() }
        case .body, .chunk: break
        }
        return nil
    }

    private mutating func readHeader(_ line: String) throws(HTTPRefusal) {
        let name = line.prefix { $0 != ":" }
        let value = line.dropFirst(name.count + 1)
        // This also rejects folded headers, whose lines start with a space.
        guard !name.isEmpty, name.count < line.count, name.allSatisfy(isOfName) else {
            throw HTTPRefusal(
                400, "A header must have the form 'Name: value', with no space before the colon.")
        }
        guard value.unicodeScalars.allSatisfy({ $0.value >= 0x20 || $0 == "\t" }) else {
            throw HTTPRefusal(400, "The header '\(name)' contains a control character.")
        }
        headers.append(String(name), String(value.trimmingSpaces))
    }

    /// Determines an HTTP request body's length from `Content-Length` and `Transfer-Encoding` (RFC
    /// 9112 section 6.3).
    private mutating func beginBody() throws(HTTPRefusal) {
        headByteCount = 0
        let lengths = Set(headers.all("Content-Length"))
        let codings = headers.all("Transfer-Encoding").map { $0.lowercased() }
        guard codings.isEmpty || codings == ["chunked"] && lengths.isEmpty else {
            throw HTTPRefusal(
                400,
                "'Transfer-Encoding' must be 'chunked' and can't be combined with "
                    + "'Content-Length'.")
        }
        guard codings.isEmpty else {
            place = .chunkSize
            return
        }
        guard let length = lengths.first else { return beginRequest() }
        guard lengths.count == 1, !length.isEmpty, length.utf8.allSatisfy(isDigit) else {
            throw HTTPRefusal(400, "'Content-Length' must be a single decimal number.")
        }
        // A length that overflows `Int` is too large as well.
        try expect(Int(length) ?? .max)
        place = .body
        if missingByteCount == 0 { beginRequest() }
    }

    private mutating func beginChunk(_ line: String) throws(HTTPRefusal) {
        // Chunk extensions are rejected, because neither evhttp nor clients use them.
        guard !line.isEmpty, line.allSatisfy({ $0.isASCII && $0.isHexDigit }) else {
            throw HTTPRefusal(400, "A chunk size must be a hexadecimal number.")
        }
        try expect(Int(line, radix: 16) ?? .max)
        headByteCount = 0
        place = missingByteCount == 0 ? .trailer : .chunk
    }

    private mutating func expect(_ byteCount: Int) throws(HTTPRefusal) {
        let limit = isUpload ? Limits.httpUploadByteCount : settings.bodyByteCount
        guard byteCount <= limit - bodyByteCount else {
            throw HTTPRefusal(
                413, "The request body exceeds the limit of \(limit) bytes.")
        }
        missingByteCount = byteCount
    }
}

/// Whether a character is allowed in header names and methods (RFC 9110 section 5.6.2).
private func isOfName(_ character: Character) -> Bool {
    character.isASCII
        && (character.isLetter || character.isNumber || "!#$%&'*+-.^_`|~".contains(character))
}

private func isDigit(_ byte: UInt8) -> Bool {
    (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
}
