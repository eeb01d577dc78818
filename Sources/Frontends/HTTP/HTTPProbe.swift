import Glibc
public import Primitives

/// Asks whether a server is there.
public enum HTTPProbe {
    /// The whole answer to GET, with its headers; nil where nobody gives one. `patience` is for
    /// each step of it.
    public static func get(
        _ path: String, at address: PeerAddress, patience: Interval
    ) -> String? {
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.isIPv4 ? AF_INET : AF_INET6, kind, 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var time = timeval(patience)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            // The structure's own size is passed.
            _ = unsafe setsockopt(
                descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
        var name = SocketName(address)
        let isConnected = unsafe name.withPointer { pointer, size in
            // The structure has the size that is passed with it.
            unsafe connect(descriptor, pointer, size) == 0
        }
        let question = Array(
            "GET \(path) HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\r\n".utf8)
        guard isConnected,
            unsafe send(descriptor, question, question.count, CInt(MSG_NOSIGNAL))
                == question.count
        else { return nil }
        // Even a server that would keep the connection ends it now.
        shutdown(descriptor, CInt(SHUT_WR))
        return answer(descriptor)
    }

    /// What comes until the end, or until it is too much for a short answer.
    private static func answer(_ descriptor: CInt) -> String? {
        var text: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 4_096)
        while text.count < Limits.httpProbeByteCount {
            // The array's own size is passed.
            let count = unsafe recv(descriptor, &part, part.count, 0)
            guard count >= 0 else { return nil }
            guard count > 0 else { break }
            text += part[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }
}
