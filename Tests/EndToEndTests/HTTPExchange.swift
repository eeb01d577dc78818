import Glibc
import JSON
import Primitives
import Testing

/// One HTTP request and its complete response.
struct HTTPExchange {
    let status: Int
    /// The status line and the headers.
    let head: String
    let body: String

    /// - Parameter body: The JSON body, or nil for none.
    init(
        _ method: String, _ path: String, at address: PeerAddress, body: String? = nil,
        headers: [String] = [], host: String = "localhost"
    ) throws {
        try self.init(
            method, path, at: address, bytes: body.map { Array($0.utf8) }, headers: headers,
            host: host)
    }

    /// Sends an HTTP request whose body, `bytes`, need not be text, and reads the whole response.
    init(
        _ method: String, _ path: String, at address: PeerAddress, bytes: [UInt8]?,
        headers: [String], host: String = "localhost"
    ) throws {
        let client = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(client) }
        var place = sockaddr_in()
        place.sin_family = sa_family_t(AF_INET)
        place.sin_port = address.port.bigEndian
        place.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        // The length is the struct's size.
        let status = unsafe withUnsafePointer(to: &place) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe connect(client, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        try #require(status == 0)
        var lines = ["\(method) \(path) HTTP/1.0", "Host: \(host)"] + headers
        if let bytes { lines.append("Content-Length: \(bytes.count)") }
        let request = Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8) + (bytes ?? [])
        // The counts are the arrays' sizes.
        try #require(unsafe write(client, request, request.count) == request.count)
        var answer: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while case let count = unsafe read(client, &buffer, buffer.count), count > 0 {
            answer += buffer.prefix(count)
        }
        let text = String(decoding: answer, as: UTF8.self)
        let end = try #require(text.firstRange(of: "\r\n\r\n"), "no answer: \(text)")
        head = String(text[..<end.lowerBound])
        self.body = String(text[end.upperBound...])
        self.status = try #require(Int(head.split(separator: " ")[1].prefix(3)))
    }

    func json() throws -> JSONValue { try JSONValue(parsing: Array(body.utf8)) }
}
