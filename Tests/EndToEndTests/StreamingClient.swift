import Glibc
import JSON
import Primitives
import TestProcesses

/// A non-blocking client for streamed responses from `bored serve`, so that one test can run many
/// at once. It uses HTTP/1.0, so a response ends when its connection closes.
final class StreamingClient {
    private let descriptor: CInt
    private var bytes: [UInt8] = []
    private(set) var hasEnded = false

    /// - Parameter fields: The request's JSON members other than `stream` and `messages`.
    init(_ address: PeerAddress, question: String, _ fields: String, key: String? = nil) {
        let body = """
            {"stream":true,\(fields),"messages":[{"role":"user","content":"\(question)"}]}
            """
        descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var place = sockaddr_in()
        place.sin_family = sa_family_t(AF_INET)
        place.sin_port = address.port.bigEndian
        place.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        // The pointer refers to a local variable.
        _ = unsafe withUnsafePointer(to: &place) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                unsafe connect(descriptor, pointer, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        let authorization = key.map { "Authorization: Bearer \($0)\r\n" } ?? ""
        let text = """
            POST /v1/chat/completions HTTP/1.0\r\n\(authorization)Host: localhost\r
            Content-Length: \(body.utf8.count)\r\n\r\n\(body)
            """
        let request = Array(text.utf8)
        _ = unsafe send(descriptor, request, request.count, CInt(MSG_NOSIGNAL))
        _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
    }

    deinit { close() }

    /// Disconnects, even if the response is unfinished.
    func close() {
        guard !hasEnded else { return }
        hasEnded = true
        _ = Glibc.close(descriptor)
    }

    /// Reads the available data.
    func read() {
        var buffer = [UInt8](repeating: 0, count: 16_384)
        while !hasEnded {
            // The count is the array's size.
            let count = unsafe recv(descriptor, &buffer, buffer.count, 0)
            if count < 0, errno == EAGAIN || errno == EINTR { return }
            if count <= 0 { return close() }
            bytes += buffer[..<count]
        }
    }

    var status: Int? {
        let line = String(decoding: bytes.prefix(64), as: UTF8.self).split(separator: " ")
        return line.count > 1 ? Int(line[1]) : nil
    }

    /// The events of the stream so far.
    var events: [JSONValue] {
        String(decoding: bytes, as: UTF8.self).split(separator: "\n").compactMap { line in
            guard line.hasPrefix("data: {") else { return nil }
            return try? JSONValue(parsing: Array(line.dropFirst(6).utf8))
        }
    }

    var text: String {
        events.compactMap { event in
            event["choices"]?.array?.first?["delta"]?["content"]?.string
        }.joined()
    }

    var finishReason: String? {
        events.compactMap { $0["choices"]?.array?.first?["finish_reason"]?.string }.last
    }
}

extension [StreamingClient] {
    /// Reads from all clients until `isDone` holds.
    func read(
        file: String = #fileID, line: Int = #line, until isDone: ([StreamingClient]) -> Bool
    ) throws {
        try eventually(within: .seconds(60), file: file, line: line) {
            for client in self { client.read() }
            return isDone(self)
        }
    }
}
