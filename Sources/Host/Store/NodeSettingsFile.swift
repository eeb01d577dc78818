import Glibc
public import Platform

/// The installed node's settings file, `/etc/bored/node.env`, opened for changes. While one process
/// has it open, others cannot, so no change overwrites another.
public final class NodeSettingsFile {
    private static let path = ServiceSwarm.nodeSettingsPath
    /// The lock on the settings file's directory. The file itself cannot carry the lock, because
    /// each change replaces it.
    private let lock: FileLock

    public init() throws(DataError) {
        let taken: FileLock?
        do throws(SystemError) {
            try Files.makeDirectory(ServedModels.folder)
            taken = FileLock(try File(ServedModels.folder, O_RDONLY))
        } catch { throw DataError(error) }
        guard let taken else {
            throw DataError("Another command is changing \(Self.path). Try again when it is done.")
        }
        lock = taken
    }

    /// Reads the installed node's settings, which every user may do; empty if there is no file.
    public static func read() throws(DataError) -> EnvironmentFile {
        EnvironmentFile(Files.permissions(path) == nil ? [] : try FileBytes.read(path))
    }

    /// Replaces the installed node's settings file atomically, keeping its owner and mode.
    public func save(_ contents: EnvironmentFile) throws(DataError) {
        do throws(SystemError) {
            try ServiceSwarm.write(
                contents.bytes, to: Self.path, mode: Files.permissions(Self.path)?.mode ?? 0o644,
                owner: Files.owner(of: Self.path) ?? (0, 0))
        } catch { throw DataError(error) }
    }
}
