import Glibc
public import Platform

/// One of the two programs that systemd runs on an installed computer.
public enum SystemService: String, CaseIterable, Sendable {
    case node
    case server = "serve"

    public var unit: String { "bored-\(rawValue).service" }
    public var settingsPath: String { ServedModels.folder + "/\(rawValue).env" }

    /// Reads the service's settings; empty if there is no file. Every user may read the node's, but
    /// only root the server's, which may contain the API key.
    public func settings() throws(DataError) -> EnvironmentFile {
        EnvironmentFile(
            Files.permissions(settingsPath) == nil ? [] : try FileBytes.read(settingsPath))
    }
}

/// The installed services' settings files, opened for changes. While one process has them open,
/// others cannot, so no change overwrites another.
public final class ServiceSettingsFiles {
    /// The lock on the files' directory. A file itself cannot carry the lock, because each change
    /// replaces it.
    private let lock: FileLock

    public init() throws(DataError) {
        let taken: FileLock?
        do throws(SystemError) {
            try Files.makeDirectory(ServedModels.folder)
            taken = FileLock(try File(ServedModels.folder, O_RDONLY))
        } catch { throw DataError(error) }
        guard let taken else {
            throw DataError(
                "Another command is changing \(ServedModels.folder). Try again when it is done.")
        }
        lock = taken
    }

    /// Replaces a service's settings file atomically, keeping its owner and mode.
    public func save(_ contents: EnvironmentFile, for service: SystemService) throws(DataError) {
        let path = service.settingsPath
        do throws(SystemError) {
            try ServiceSwarm.write(
                contents.bytes, to: path,
                mode: Files.permissions(path)?.mode ?? (service == .node ? 0o644 : 0o640),
                owner: Files.owner(of: path) ?? (0, 0))
        } catch { throw DataError(error) }
    }
}
