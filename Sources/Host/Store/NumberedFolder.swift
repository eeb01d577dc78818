import Glibc
import Platform
import Primitives
import Synchronization

/// The folder of one of several nodes that share a disk, as the containers of a service do: for
/// `/data/node-#` it is `/data/node-1`, or the next one that no other node uses.
///
/// The lock file of such a folder has the name of the machine that took it last, so that other
/// commands in the same container find their node, and a restarted node finds its keys.
struct NumberedFolder: Sendable {
    let path: String
    /// Keeps the folder from other nodes until this one locks it.
    let reservation: Reservation?

    final class Reservation: Sendable {
        private let lock: Mutex<FileLock?>

        fileprivate init(_ lock: consuming FileLock) { self.lock = Mutex(lock) }

        /// The lock, at the first call.
        func take() -> FileLock? { lock.withLock { $0.take() } }
    }

    /// Nil for every other path, and for a folder that is really called so.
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
                let descriptor = file.number
                guard let lock = FileLock(file) else { continue }
                // The lock keeps the file open. On a full disk the next start takes any folder.
                let text = Array(host.utf8)
                _ = ftruncate(descriptor, 0)
                _ = unsafe pwrite(descriptor, text, text.count, 0)
                self.path = path
                reservation = Reservation(lock)
                return
            } catch {
                throw DataError(error)
            }
        }
        throw DataError(
            "Other nodes use all \(Limits.numberedFolderCount) folders \(pattern): name another.")
    }

    private static var hostName: String {
        var name = [CChar](repeating: 0, count: 256)
        // The last byte stays zero.
        guard unsafe gethostname(&name, name.count - 1) == 0 else { return "unknown" }
        return String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
