import CEvent
import Glibc
import Primitives

/// A listening TCP socket on which libevent's HTTP server accepts connections.
@safe struct Listener {
    private let handle: OpaquePointer

    /// Hands a listening socket to libevent's HTTP server, which takes ownership of the descriptor.
    init?(_ descriptor: CInt, for http: OpaquePointer) {
        guard let handle = unsafe evhttp_accept_socket_with_handle(http, descriptor) else {
            return nil
        }
        unsafe self.handle = handle
        // Out of file descriptors: pause until the server's next turn.
        unsafe evconnlistener_set_error_cb(
            evhttp_bound_socket_get_listener(handle),
            { listener, _ in _ = unsafe evconnlistener_disable(listener) })
    }

    /// Pauses or resumes accepting connections on a listening socket. While paused, new ones wait
    /// in the kernel's backlog.
    func setOpen(_ isOpen: Bool) {
        let listener = unsafe evhttp_bound_socket_get_listener(handle)
        _ = unsafe isOpen ? evconnlistener_enable(listener) : evconnlistener_disable(listener)
    }

    func end(of http: OpaquePointer) { unsafe evhttp_del_accept_socket(http, handle) }
}

/// Opens a listening socket and returns it with its bound address.
///
/// IPv6 sockets are IPv6-only, so that 127.0.0.1 and ::1 can use the same port.
func openListener(at address: PeerAddress) throws(HTTPError) -> (CInt, PeerAddress) {
    let family = address.isIPv4 ? AF_INET : AF_INET6
    let kind = CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let descriptor = socket(family, kind, 0)
    guard descriptor >= 0 else { throw HTTPError(errno, at: address) }
    setOption(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
    if !address.isIPv4 { setOption(descriptor, CInt(IPPROTO_IPV6), IPV6_V6ONLY, 1) }
    // Connections inherit both options. Small chunks go out immediately, and a slow client's
    // backlog stays in this process, where it is counted, rather than in the kernel.
    setOption(descriptor, CInt(IPPROTO_TCP), TCP_NODELAY, 1)
    setOption(descriptor, CInt(IPPROTO_TCP), TCP_NOTSENT_LOWAT, 16 * 1_024)
    var name = SocketName(address)
    let isBound = unsafe name.withPointer { pointer, size in
        // `size` is the size of the structure behind `pointer`.
        unsafe bind(descriptor, pointer, size) == 0
    }
    guard isBound, Glibc.listen(descriptor, CInt(Limits.httpBacklogCount)) == 0 else {
        let code = errno
        close(descriptor)
        throw HTTPError(code, at: address)
    }
    return (descriptor, SocketName(ownOf: descriptor).address ?? address)
}

private func setOption(_ descriptor: CInt, _ level: CInt, _ option: CInt, _ value: CInt) {
    var value = value
    // The length passed is the value's. Errors are ignored, because the options are not essential.
    _ = unsafe setsockopt(
        descriptor, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
}

/// A socket address in the form that system calls use.
struct SocketName {
    private var storage = sockaddr_storage()

    init(_ address: PeerAddress) {
        var bytes = [UInt8]()
        for word in [address.high, address.low] {
            bytes += stride(from: 56, through: 0, by: -8).map {
                UInt8(truncatingIfNeeded: word >> $0)
            }
        }
        let port = in_port_t(address.port).bigEndian
        // The storage is large enough for either address family.
        unsafe withUnsafeMutableBytes(of: &storage) { storage in
            if address.isIPv4 {
                var name = sockaddr_in()
                name.sin_family = sa_family_t(AF_INET)
                name.sin_port = port
                unsafe withUnsafeMutableBytes(of: &name.sin_addr) {
                    unsafe $0.copyBytes(from: bytes[12...])
                }
                unsafe storage.storeBytes(of: name, as: sockaddr_in.self)
            } else {
                var name = sockaddr_in6()
                name.sin6_family = sa_family_t(AF_INET6)
                name.sin6_port = port
                unsafe withUnsafeMutableBytes(of: &name.sin6_addr) {
                    unsafe $0.copyBytes(from: bytes)
                }
                unsafe storage.storeBytes(of: name, as: sockaddr_in6.self)
            }
        }
    }

    /// The local address of a socket.
    init(ownOf descriptor: CInt) {
        unsafe withPointer(isRoomy: true) { pointer, size in
            var size = size
            return unsafe getsockname(descriptor, pointer, &size) == 0
        }
    }

    /// The remote address of a connection.
    init(peerOf descriptor: CInt) {
        unsafe withPointer(isRoomy: true) { pointer, size in
            var size = size
            return unsafe getpeername(descriptor, pointer, &size) == 0
        }
    }

    /// The IP address and port in this socket address, or nil if its family is not IPv4 or IPv6.
    var address: PeerAddress? {
        // The storage is only read as the structure of its own family.
        unsafe withUnsafeBytes(of: storage) { storage in
            switch CInt(unsafe storage.load(as: sa_family_t.self)) {
            case AF_INET:
                let name = unsafe storage.load(as: sockaddr_in.self)
                let word = UInt64(UInt32(bigEndian: name.sin_addr.s_addr))
                return PeerAddress(
                    high: 0, low: 0x0000_FFFF_0000_0000 | word,
                    port: UInt16(bigEndian: name.sin_port))
            case AF_INET6:
                let name = unsafe storage.load(as: sockaddr_in6.self)
                let words = unsafe withUnsafeBytes(of: name.sin6_addr) { bytes in
                    unsafe (
                        bytes.loadUnaligned(as: UInt64.self),
                        bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
                    )
                }
                return PeerAddress(
                    high: UInt64(bigEndian: words.0), low: UInt64(bigEndian: words.1),
                    port: UInt16(bigEndian: name.sin6_port))
            default: return nil
            }
        }
    }

    /// Calls `body` with a `sockaddr` pointer and size for a socket system call. The size is that
    /// of the address family, or the full capacity if `isRoomy`, for calls that fill in an address.
    @discardableResult
    mutating func withPointer(
        isRoomy: Bool = false, _ body: (UnsafeMutablePointer<sockaddr>, socklen_t) -> Bool
    ) -> Bool {
        let isIPv4 = storage.ss_family == sa_family_t(AF_INET)
        let size =
            isRoomy
            ? MemoryLayout<sockaddr_storage>.size
            : isIPv4 ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        // `sockaddr_storage` is designed to be cast to any address type.
        return unsafe withUnsafeMutablePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                unsafe body(pointer, socklen_t(size))
            }
        }
    }
}

extension HTTPError {
    /// Creates an HTTP server startup error whose message is `subject` followed by the system's
    /// description of the errno `code`.
    init(_ code: CInt, _ subject: String) {
        // The string is constant, or thread-local and valid until the next call.
        let reason = unsafe String(cString: strerror(code))
        self.init(address: nil, code: code, description: "\(subject): \(reason).")
    }

    /// An error for an address that can't be listened on.
    init(_ code: CInt, at address: PeerAddress) {
        self.init(code, "Can't listen on \(address)")
        self.address = address
        switch code {
        case EADDRINUSE:
            description =
                "Another program is already listening on \(address). Stop it, or choose another "
                + "port."
        case EADDRNOTAVAIL, EAFNOSUPPORT:
            description =
                "This machine has no address \(address.host). Run `ip address` to list its "
                + "addresses."
        case EACCES:
            description =
                "Only root can listen on port \(address.port). Choose port 1024 or higher."
        default: break
        }
    }
}
