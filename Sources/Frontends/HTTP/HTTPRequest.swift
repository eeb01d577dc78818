import CEvent
public import Primitives

/// What a server tells its owner.
public enum HTTPEvent: Sendable {
    case request(HTTPRequest)
    /// The client has gone before its answer ended; nothing more can be sent.
    case left(ClientRequestID)
    /// The client has taken what was unsent, after that had been more than the limit.
    case drained(ClientRequestID)
}

/// A whole request.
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

/// Headers in the order in which they came. Names differ by more than case.
public struct HTTPHeaders: Sendable {
    public private(set) var fields: [(name: String, value: String)] = []

    public init(_ fields: [(name: String, value: String)] = []) { self.fields = fields }

    mutating func append(_ name: String, _ value: String) { fields.append((name, value)) }

    /// The first value of this name.
    public subscript(_ name: String) -> String? {
        let name = name.lowercased()
        return fields.first { $0.name.lowercased() == name }?.value
    }

    /// The values of this name.
    func all(_ name: String) -> [String] {
        let name = name.lowercased()
        return fields.filter { $0.name.lowercased() == name }.map(\.value)
    }
}

/// Why no server can be opened.
public struct HTTPError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The address that can't be had; nil where the cause is another.
    public var address: PeerAddress?
    /// The errno.
    public var code: Int32
    /// One sentence: what is wrong, and what to do.
    public var description: String
}

extension HTTPHead {
    init(method: String, target: String, _ headers: HTTPHeaders, _ peer: PeerAddress) {
        var path = target.prefix { $0 != "?" && $0 != "#" }
        let query = target[path.endIndex...].prefix { $0 != "#" }
        if !path.hasPrefix("/"), let host = path.firstRange(of: "://") {
            // `http://host/path`, as to a proxy.
            path = path[host.upperBound...].drop { $0 != "/" }
        }
        self.init(
            method: method,
            // People write a server's address with a slash at its end.
            path: "/" + path.drop { $0 == "/" }.percentDecoded,
            query: query.isEmpty ? nil : String(query.dropFirst()), headers: headers, peer: peer)
    }
}

/// Moves everything out of a buffer.
func takeBytes(_ buffer: OpaquePointer?) -> [UInt8] {
    let byteCount = unsafe evbuffer_get_length(buffer)
    // The array has room for as many bytes as are asked for.
    return unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { bytes, count in
        count = max(0, Int(unsafe evbuffer_remove(buffer, bytes.baseAddress, byteCount)))
    }
}
