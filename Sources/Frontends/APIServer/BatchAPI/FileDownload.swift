import Glibc
import HTTP
import Platform
import Primitives

/// Sends a file as a response, no faster than the client reads it. One thread uses it at a time.
final class FileDownload: @unchecked Sendable {
    private let file: File
    private let byteCount: Int
    private var offset = 0

    init(_ path: String, byteCount: Int) throws {
        guard Files.byteCount(path) == byteCount else {
            throw DataError("\(path) is missing or damaged. Restore it from a backup.")
        }
        file = try File(path, O_RDONLY)
        self.byteCount = byteCount
    }

    /// Sends the next part, after the headers or when the last part has drained. Returns whether
    /// the response has ended.
    func send(to id: ClientRequestID, headers: [String: String], on http: inout HTTPServer) -> Bool
    {
        if offset == 0 {
            // With these, the client notices at once if the file can't be read to its end.
            let own = [
                ("Content-Length", "\(byteCount)"), ("Connection", "close"),
                ("Content-Type", "application/octet-stream"), ("Cache-Control", "no-store"),
            ]
            http.begin(id, status: 200, headers: Array(headers) + own)
        }
        // Only a part above the threshold of backpressure is reported as drained.
        let wanted = 2 * Limits.httpUnsentByteCount
        let part = (try? file.read(at: offset, count: wanted)) ?? []
        offset += part.count
        if !part.isEmpty { http.send(part, to: id) }
        guard part.count < wanted || offset >= byteCount else { return false }
        http.end(id)
        return true
    }
}
