import Glibc

/// An exclusive file lock, held until this value is destroyed or the process exits.
///
/// It is unlocked explicitly instead of by closing the file: a child process that another thread is
/// spawning has a copy of the descriptor until it calls exec, and would keep the lock.
///
/// On file systems without locks, a `LocalName` excludes the other processes on this machine.
package struct FileLock: ~Copyable, Sendable {
    package let file: File
    private let name: LocalName?

    /// Takes an exclusive lock on an open file without blocking; nil if another process holds it.
    package init?(_ file: consuming File) {
        if flock(file.number, LOCK_EX | LOCK_NB) == 0 {
            name = nil
        } else {
            guard errno != EWOULDBLOCK else { return nil }
            // If abstract sockets are unavailable too, proceed without mutual exclusion.
            do throws(SystemError) {
                guard let taken = try LocalName(standingFor: file.path) else { return nil }
                name = consume taken
            } catch {
                name = nil
            }
        }
        self.file = file
    }

    deinit { flock(file.number, LOCK_UN) }
}
