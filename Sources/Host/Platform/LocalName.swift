import CLinux
import Glibc
import Identity
import Primitives

/// A name in the kernel that one process at a time can have: an abstract Unix socket (unix(7)),
/// gone with its process.
///
/// It stands in for what some file systems lack: locks (NFS without its lock service, some shares)
/// and sockets (exFAT, shares). It works within one machine, and not from one container to another.
package struct LocalName: ~Copyable, Sendable {
    let descriptor: Descriptor

    /// Takes the name that stands for a path; nil if another process has it.
    package init?(standingFor path: String) throws(SystemError) {
        let descriptor = try Self.socket(SOCK_NONBLOCK.rawValue)
        let status = unsafe Self.withAddress(of: path) { address, length in
            // The address lives for the length of the call.
            unsafe bind(descriptor.number, address, length)
        }
        guard status == 0 else {
            if errno == EADDRINUSE { return nil }
            throw .last("bind a name for \(path)")
        }
        self.descriptor = descriptor
    }

    /// From now on others of the same user can connect.
    package consuming func listen() throws(SystemError) -> Descriptor {
        guard Glibc.listen(descriptor.number, 8) == 0 else { throw .last("listen") }
        return descriptor
    }

    /// Whether a process has the name of this path. Takes it for the length of the call.
    static func isTaken(_ path: String) -> Bool {
        do { return try LocalName(standingFor: path) == nil } catch { return false }
    }

    /// Connects to whoever listens by this name, if it is the same user; reads and writes give up
    /// after two seconds.
    package static func connect(to path: String) -> Descriptor? {
        guard let descriptor = try? socket(0) else { return nil }
        var patience = timeval(tv_sec: 2, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            // The structure is this function's own, and its size is passed.
            unsafe setsockopt(
                descriptor.number, SOL_SOCKET, option, &patience,
                socklen_t(MemoryLayout<timeval>.size))
        }
        let status = unsafe withAddress(of: path) { address, length in
            // The address lives for the length of the call.
            unsafe Glibc.connect(descriptor.number, address, length)
        }
        guard status == 0, isOwn(descriptor.number) else { return nil }
        return consume descriptor
    }

    /// Whether the other end of a connection is this user's, or root's: a name has no permissions.
    package static func isOwn(_ number: CInt) -> Bool {
        // The process, its user and its group (unix(7), SO_PEERCRED).
        var peer: [UInt32] = [0, .max, .max]
        var byteCount = socklen_t(12)
        // The array's own size is passed.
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

    /// The address: a zero byte, then a hash of the path without links, which may be of any length.
    private static func withAddress(
        of path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt
    ) -> CInt {
        let text = Array("bored-\(Digest.of(Array(Files.realPath(path).utf8), for: .token))".utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { place in
            // 70 of its 108 bytes, behind the zero.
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
