import Glibc
public import Platform
import Runtime
public import Store

/// Erases the prompt caches and their keys from this computer's disk, whether or not a node runs.
public enum CacheErasure {
    /// Erases as much as it can, and then throws if anything may be left.
    ///
    /// - Parameters:
    ///   - directory: The user's data directory. With `sudo`, the caller's default one goes too.
    ///   - includesService: Whether to erase the installed services' cache too.
    public static func erase(_ directory: DataDirectory?, includesService: Bool) throws(DataError) {
        var folders = directory.map { [$0.path] } ?? []
        let caller = UserAccount.caller(environment: environmentValue)
        if directory?.isDefault == true, caller.id != geteuid() {
            folders.append(caller.home + "/.bored")
        }
        if includesService { folders.append(Installation.path) }
        let problems = folders.filter(DiskCache.mayExist).compactMap(erase)
        guard problems.isEmpty else { throw DataError(problems.joined(separator: " ")) }
    }

    /// Returns nil, or else the cause and the remedy of what is left.
    private static func erase(_ folder: String) -> String? {
        let owner = UserAccount.owner(of: folder) ?? .current
        do {
            if folder != Installation.path || [0, owner.id].contains(geteuid()) {
                try owner.act { try DiskCache(in: try DataDirectory(folder)).eraseWithKey() }
            } else if try !ControlClient.service.eraseCache() {
                return "The service's cached prompts in \(folder) are not erased, because its node "
                    + "does not respond to you. Run sudo bored clear-cache."
            }
            return nil
        } catch {
            return "Cached prompts or their key are left in \(folder) (\(error)). Delete kv-cache "
                + "and cache-key there as root."
        }
    }
}
