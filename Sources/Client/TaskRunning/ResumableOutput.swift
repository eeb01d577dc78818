import Glibc
public import Platform

/// Why a run can't use its output, which also records how far it got.
public enum OutputError: Error, CustomStringConvertible {
    case notDirectory(String)
    case cannotWrite(String, SystemError)
    /// A write failed after the run had begun, and what was saved before is intact.
    case writeInterrupted(String, SystemError)
    case diskFull(String)
    /// Another run of `command` holds the lock.
    case inUse(String, command: String, isDirectory: Bool)
    /// The output can't be read or is not this run's, as the sentence explains.
    case unusable(String)
    case inputChanged

    /// The error for a failed write to an output directory.
    init(_ error: SystemError, inDirectory path: String) {
        self = error.isOfFullDisk ? .diskFull(path) : .cannotWrite(path, error)
    }

    public var description: String {
        switch self {
        case .notDirectory(let path): "\(path) is a file, but --output takes a directory."
        case .cannotWrite(let path, let error): "Cannot write to \(path): \(error.reason)."
        case .writeInterrupted(let path, let error):
            "Cannot write to \(path): \(error.reason). Run the same command to resume."
        case .diskFull(let path):
            "The disk that holds \(path) is full. Free up some space, and run the same command to "
                + "resume."
        case .inUse(let path, let command, let isDirectory):
            "Another \(command) is writing to \(path)."
                + (isDirectory ? " Wait for it to finish, or use a different --output." : "")
        case .unusable(let sentence): sentence
        case .inputChanged:
            "The input changed while it was being read. Run the same command to resume."
        }
    }
}

/// Opens and locks the file or directory that a run writes to, so that only one run uses it.
struct ResumableOutput {
    /// The output as the user named it.
    let path: String
    /// The command that writes this kind of output, such as `bored train`.
    let command: String

    func makeDirectory() throws(OutputError) {
        guard Files.byteCount(path) == nil else { throw .notDirectory(path) }
        do throws(SystemError) { try Files.makeDirectory(path) } catch {
            throw OutputError(error, inDirectory: path)
        }
    }

    /// Locks an output directory through a file in it, which is created if it is missing.
    func lockDirectory(through name: String) throws(OutputError) -> FileLock {
        let file: File
        do throws(SystemError) {
            file = try File(path + "/" + name, O_RDWR | O_CREAT | O_NOFOLLOW)
        } catch {
            throw OutputError(error, inDirectory: path)
        }
        return try lock(file, isDirectory: true)
    }

    /// Opens or creates the file that records a run's progress, for its owner alone.
    func open(journal: String, flags: Int32 = 0) throws(OutputError) -> File {
        do throws(SystemError) {
            return try File(journal, O_RDWR | O_CREAT | flags, mode: 0o600)
        } catch {
            throw .cannotWrite(path, error)
        }
    }

    func lock(_ file: consuming File, isDirectory: Bool = false) throws(OutputError) -> FileLock {
        guard let lock = FileLock(file) else {
            throw .inUse(path, command: command, isDirectory: isDirectory)
        }
        return lock
    }
}
