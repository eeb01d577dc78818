import CEvent
public import Primitives

/// An event that the HTTP server delivers to the application: a new request, a disconnect, or the
/// end of backpressure.
public enum HTTPEvent: Sendable {
    case request(HTTPRequest)
    /// The client disconnected before the response ended. Nothing more can be sent.
    case left(ClientRequestID)
    /// A slow client has read all the response data that was buffered for it, so a paused response
    /// can resume.
    case drained(ClientRequestID)
}

/// A complete HTTP request, including its body.
public struct HTTPRequest: Sendable {
    public var id: ClientRequestID
    public var head: HTTPHead
    public var body: [UInt8]

    public var method: String { head.method }
    public var path: String { head.path }
    public var query: String? { head.query }
    public var headers: HTTPHeaders { head.headers }
    public var peer: PeerAddress { head.peer }
}

/// HTTP headers in order of arrival. Lookups are case-insensitive.
public struct HTTPHeaders: Sendable {
    public private(set) var fields: [(name: String, value: String)] = []

    public init(_ fields: [(name: String, value: String)] = []) { self.fields = fields }

    mutating func append(_ name: String, _ value: String) { fields.append((name, value)) }

    /// The first value of the HTTP header `name`, matched case-insensitively.
    public subscript(_ name: String) -> String? {
        let name = name.lowercased()
        return fields.first { $0.name.lowercased() == name }?.value
    }

    /// All values of the HTTP header `name`, in order of arrival.
    func all(_ name: String) -> [String] {
        let name = name.lowercased()
        return fields.filter { $0.name.lowercased() == name }.map(\.value)
    }
}

/// An error that prevents an HTTP server from starting.
public struct HTTPError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The address that the HTTP server could not bind, or nil if it failed to start for another
    /// reason.
    public var address: PeerAddress?
    /// The `errno` value of the failure that kept the HTTP server from starting.
    public var code: Int32
    /// A short message for the user that says why the HTTP server could not start, and what to do.
    public var description: String
}

extension HTTPHead {
    init(method: String, target: String, _ headers: HTTPHeaders, _ peer: PeerAddress) {
        var path = target.prefix { $0 != "?" && $0 != "#" }
        let query = target[path.endIndex...].prefix { $0 != "#" }
        if !path.hasPrefix("/"), let host = path.firstRange(of: "://") {
            // The absolute form, `http://host/path`, as sent to proxies.
            path = path[host.upperBound...].drop { $0 != "/" }
        }
        self.init(
            method: method,
            // A base URL with a trailing slash doubles the leading slash.
            path: "/" + path.drop { $0 == "/" }.percentDecoded,
            query: query.isEmpty ? nil : String(query.dropFirst()), headers: headers, peer: peer)
    }
}

/// Removes and returns all the bytes in a libevent buffer.
func takeBytes(_ buffer: OpaquePointer?) -> [UInt8] {
    let byteCount = unsafe evbuffer_get_length(buffer)
    // The array has capacity for the requested number of bytes.
    return unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { bytes, count in
        count = max(0, Int(unsafe evbuffer_remove(buffer, bytes.baseAddress, byteCount)))
    }
}
