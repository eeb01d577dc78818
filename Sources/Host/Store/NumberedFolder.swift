import Glibc
import Platform
import Primitives
import Synchronization

/// A numbered data directory for one of several nodes that share a disk, such as the containers of
/// a service. `/data/node-#` resolves to `/data/node-1`, or to the next directory not in use.
///
/// The directory's lock file holds the host name of its last user, so that other commands in the
/// same container find their node and a restarted node finds its keys.
struct NumberedFolder: Sendable {
    let path: String
    /// Keeps other nodes out of the newly chosen data directory until this node locks it.
    let reservation: Reservation?

    /// Holds the lock on a numbered data directory from the moment it is chosen until the starting
    /// node takes the lock over.
    final class Reservation: Sendable {
        private let lock: Mutex<FileLock?>

        fileprivate init(_ lock: consuming FileLock) { self.lock = Mutex(lock) }

        /// Hands over the lock on the reserved data directory; nil after the first call.
        func take() -> FileLock? { lock.withLock { $0.take() } }
    }

    /// Resolves a data directory pattern such as `/data/node-#` to this host's numbered directory,
    /// or to the first free one. Nil if the path does not end in `-#`, or if a directory has that
    /// literal name.
    init?(_ pattern: String) throws(DataError) {
        guard pattern.hasSuffix("-#"), !Files.isDirectory(pattern) else { return nil }
        let stem = String(pattern.dropLast())
        let host = Self.hostName
        let paths = (1...Limits.numberedFolderCount).map { stem + String($0) }
        if let own = paths.first(where: { Files.text($0 + "/lock") == host }) {
            path = own
            reservation = nil
            return
        }
        for path in paths {
            do throws(SystemError) {
                try Files.makeDirectory(path, mode: 0o700)
                let file = try File(path + "/lock", O_RDWR | O_CREAT, mode: 0o600)
                guard let lock = FileLock(file) else { continue }
                // If the disk is full, the next start takes any directory.
                try? lock.file.resize(0)
                try? lock.file.write(Array(host.utf8), at: 0)
                self.path = path
                reservation = Reservation(lock)
                return
            } catch {
                throw DataError(error)
            }
        }
        throw DataError(
            "All \(Limits.numberedFolderCount) directories matching \(pattern) are in use by "
                + "other nodes. Choose another path.")
    }

    private static var hostName: String {
        var name = [CChar](repeating: 0, count: 256)
        // The last byte stays zero.
        guard unsafe gethostname(&name, name.count - 1) == 0 else { return "unknown" }
        return String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
