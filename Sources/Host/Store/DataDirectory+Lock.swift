import Glibc
public import Platform

/// A process's exclusive lock on a data directory, released however the process exits.
public struct DataLock: ~Copyable, Sendable {
    private let lock: FileLock
    fileprivate init(_ lock: consuming FileLock) { self.lock = lock }
}

extension DataDirectory {
    /// Locks the data directory for this process. If another process has the lock, throws an error
    /// with `sentence` as its message.
    public func lock(otherwise sentence: String? = nil) throws(DataError) -> DataLock {
        if let lock = reservation?.take() { return DataLock(lock) }
        // `runningNode` of another process may hold the lock for microseconds.
        for attempt in 0..<6 {
            if attempt > 0 { usleep(10_000) }
            do {
                let file = try File(self.file("lock"), O_RDWR | O_CREAT, mode: 0o600)
                if let lock = FileLock(file) {
                    // Remove the stale file of a node that was killed.
                    try Files.remove(self.file("node.json"))
                    return DataLock(lock)
                }
            } catch {
                throw DataError(error)
            }
        }
        throw DataError(
            sentence
                ?? "Another node uses the data directory \(path). Stop it, or choose a "
                + "different directory with --data.")
    }
}
