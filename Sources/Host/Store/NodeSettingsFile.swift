import Glibc
public import Platform

/// The installed node's settings file, `/etc/bored/node.env`, opened for changes. While one process
/// has it open, others cannot, so no change overwrites another.
public final class NodeSettingsFile {
    private static let path = ServiceSwarm.nodeSettingsPath
    /// A descriptor of the settings file's directory, locked with flock(2). The file itself cannot
    /// carry the lock, because each change replaces it.
    private let lock: CInt

    public init() throws(DataError) {
        do throws(SystemError) {
            try Files.makeDirectory(ServedModels.folder)
            // The C string outlives the call.
            lock = unsafe open(ServedModels.folder, O_RDONLY | O_CLOEXEC)
            guard lock >= 0 else { throw .last("open \(ServedModels.folder)") }
        } catch { throw DataError(error) }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw DataError("Another command is changing \(Self.path). Try again when it is done.")
        }
    }

    deinit { close(lock) }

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
