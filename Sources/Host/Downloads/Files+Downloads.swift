import Glibc
import Platform
import Primitives

extension Files {
    /// Creates the directory that a downloaded file goes into.
    static func makeParent(of path: String) throws(DownloadError) {
        do { try makeDirectory(parent(of: path)) } catch {
            throw .cannot("create \(parent(of: path))", error.code)
        }
    }

    /// Reads a download's saved progress or another tool's small file. Returns nil on failure, or
    /// if it is not UTF-8.
    static func smallText(_ path: String) -> String? {
        (try? read(path, limit: Limits.downloadStateByteCount)).flatMap {
            String(validating: $0, as: UTF8.self)
        }
    }
}

extension File {
    /// Opens a file of a download, or throws a message for the user.
    static func open(_ path: String, _ flags: CInt) throws(DownloadError) -> File {
        do { return try File(path, flags) } catch { throw .cannot("open \(path)", error.code) }
    }
}

extension FileLock {
    /// Opens or creates a file, and locks it for the download of `subject`.
    static func take(_ path: String, forDownloading subject: String) throws(DownloadError)
        -> FileLock
    {
        guard let lock = FileLock(try File.open(path, O_RDWR | O_CREAT)) else {
            throw DownloadError("Another process is downloading \(subject). Wait for it to finish.")
        }
        return lock
    }
}

extension DownloadError {
    /// The error for a file operation that failed with the errno `code`.
    static func cannot(_ action: String, _ code: CInt) -> DownloadError {
        let error = SystemError(code: code, call: action)
        guard error.isOfFullDisk else { return DownloadError("Can't \(error).") }
        return DownloadError(
            "The disk is full. Free up space and run the same command again to resume.")
    }
}
