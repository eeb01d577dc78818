import Glibc
public import Primitives

/// A request to this computer's own API server. It uses HTTP/1.0, so that the response's body is
/// not chunked and ends with the connection.
public final class LocalHTTPCall: Sendable {
    private let descriptor: CInt

    /// Sends a GET, or a POST of JSON if there is a body. Nil if nothing listens at the address.
    ///
    /// - Parameter patience: How long the server may stay silent.
    public init?(
        _ path: String, body: String? = nil, headers: [String: String] = [:],
        at address: PeerAddress,
        patience: Interval
    ) {
        guard let descriptor = HTTPProbe.connection(to: address, patience: patience) else {
            return nil
        }
        self.descriptor = descriptor
        var lines = ["\(body == nil ? "GET" : "POST") \(path) HTTP/1.0", "Host: \(address)"]
        lines += headers.map { "\($0): \($1)" }
        if let body {
            lines += ["Content-Type: application/json", "Content-Length: \(body.utf8.count)"]
        }
        let bytes = Array((lines + ["", body ?? ""]).joined(separator: "\r\n").utf8)
        // The length passed is the array's. If the server refuses early, its response says why.
        _ = unsafe send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL))
    }

    deinit { close(descriptor) }

    /// Passes on each line of the response's body as it arrives, until the connection ends.
    public func readLines(_ take: ([UInt8]) -> Void) {
        var (line, isBody) = ([UInt8](), false)
        var part = [UInt8](repeating: 0, count: 16_384)
        while line.count <= Limits.messageByteCount {
            // The length passed is the array's.
            let count = unsafe recv(descriptor, &part, part.count, 0)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            for byte in part[..<count] where byte != 0x0D {
                guard byte == 0x0A else {
                    line.append(byte)
                    continue
                }
                if isBody { take(line) }
                (isBody, line) = (isBody || line.isEmpty, [])
            }
        }
        if isBody, !line.isEmpty { take(line) }
    }

    /// Ends `readLines`, from any thread.
    public func cancel() { shutdown(descriptor, CInt(SHUT_RDWR)) }
}
