import Glibc
public import Primitives

/// A minimal blocking HTTP client for checking whether a server is running.
public enum HTTPProbe {
    /// Sends a GET request and returns the raw response with its headers, or nil on failure.
    /// `patience` is the timeout for each step.
    public static func get(
        _ path: String, at address: PeerAddress, patience: Interval
    ) -> String? {
        guard let descriptor = connection(to: address, patience: patience) else { return nil }
        defer { close(descriptor) }
        let question = Array(
            "GET \(path) HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\r\n".utf8)
        guard
            unsafe send(descriptor, question, question.count, CInt(MSG_NOSIGNAL))
                == question.count
        else { return nil }
        // The half-close makes even a keep-alive server close the connection.
        shutdown(descriptor, CInt(SHUT_WR))
        return answer(descriptor)
    }

    /// Opens a TCP connection whose reads and writes time out. The caller closes it.
    static func connection(to address: PeerAddress, patience: Interval) -> CInt? {
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.isIPv4 ? AF_INET : AF_INET6, kind, 0)
        guard descriptor >= 0 else { return nil }
        var time = timeval(patience)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            // The length passed is the structure's.
            _ = unsafe setsockopt(
                descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
        var name = SocketName(address)
        let isConnected = unsafe name.withPointer { pointer, size in
            // `size` is the size of the structure behind `pointer`.
            unsafe connect(descriptor, pointer, size) == 0
        }
        if !isConnected { close(descriptor) }
        return isConnected ? descriptor : nil
    }

    /// Reads an HTTP response from a socket until EOF or a size limit. Returns nil on an error or a
    /// timeout.
    private static func answer(_ descriptor: CInt) -> String? {
        var text: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 4_096)
        while text.count < Limits.httpProbeByteCount {
            // The length passed is the array's.
            let count = unsafe recv(descriptor, &part, part.count, 0)
            guard count >= 0 else { return nil }
            guard count > 0 else { break }
            text += part[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }
}
