import CLinux
import Glibc
import Identity
import Primitives

/// A kernel name that only one process can hold at a time: an abstract Unix socket (unix(7)),
/// released when the process exits.
///
/// It is the fallback for file systems that lack locks (NFS without its lock service, some network
/// shares) or sockets (exFAT, network shares). It works only within one machine, and not across
/// containers.
package struct LocalName: ~Copyable, Sendable {
    let descriptor: Descriptor

    /// Binds the abstract Unix socket name derived from a file path, as a lock on that path; nil if
    /// another process holds the name.
    package init?(standingFor path: String) throws(SystemError) {
        let descriptor = try Self.socket(SOCK_NONBLOCK.rawValue)
        let status = unsafe Self.withAddress(of: path) { address, length in
            // The address is valid for the duration of the call.
            unsafe bind(descriptor.number, address, length)
        }
        guard status == 0 else {
            if errno == EADDRINUSE { return nil }
            throw .last("bind a name for \(path)")
        }
        self.descriptor = descriptor
    }

    /// Starts listening on the abstract Unix socket, so that other processes of the same user can
    /// connect.
    package consuming func listen() throws(SystemError) -> Descriptor {
        guard Glibc.listen(descriptor.number, 8) == 0 else { throw .last("listen") }
        return descriptor
    }

    /// Whether a process holds the abstract Unix socket name derived from a path. The check briefly
    /// binds the name.
    static func isTaken(_ path: String) -> Bool {
        do { return try LocalName(standingFor: path) == nil } catch { return false }
    }

    /// Connects to the abstract Unix socket derived from a path, if its listener runs as the same
    /// user or root. Reads and writes time out after two seconds.
    package static func connect(to path: String) -> Descriptor? {
        guard let descriptor = try? socket(0) else { return nil }
        var patience = timeval(tv_sec: 2, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            // The structure is a local variable, and its size is passed.
            unsafe setsockopt(
                descriptor.number, SOL_SOCKET, option, &patience,
                socklen_t(MemoryLayout<timeval>.size))
        }
        let status = unsafe withAddress(of: path) { address, length in
            // The address is valid for the duration of the call.
            unsafe Glibc.connect(descriptor.number, address, length)
        }
        guard status == 0, isOwn(descriptor.number) else { return nil }
        return consume descriptor
    }

    /// Whether the connected peer runs as this user or root. Abstract sockets have no permissions,
    /// so this has to be checked.
    package static func isOwn(_ number: CInt) -> Bool {
        // The peer's process, user and group IDs (unix(7), SO_PEERCRED).
        var peer: [UInt32] = [0, .max, .max]
        var byteCount = socklen_t(12)
        // The array's size is passed with it.
        guard unsafe getsockopt(number, SOL_SOCKET, SO_PEERCRED, &peer, &byteCount) == 0 else {
            return false
        }
        return peer[1] == geteuid() || peer[1] == 0
    }

    private static func socket(_ flags: UInt32) throws(SystemError) -> Descriptor {
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | flags)
        let number = Glibc.socket(AF_UNIX, kind, 0)
        return try Descriptor(number >= 0 ? number : -errno, "socket")
    }

    /// Calls `body` with the abstract Unix socket address for a path: a zero byte and a hash of the
    /// resolved path, so the path may be of any length.
    private static func withAddress(
        of path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        let text = Array("bored-\(Digest.of(Array(Files.realPath(path).utf8), for: .token))".utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { place in
            // Fills 70 of the 108 bytes of `sun_path`, after the leading zero.
            for (index, byte) in text.enumerated() { unsafe place[index + 1] = byte }
        }
        let length = MemoryLayout<sa_family_t>.size + 1 + text.count
        return unsafe withUnsafePointer(to: &address) { address in
            unsafe address.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                unsafe body(address, socklen_t(length))
            }
        }
    }
}
