import Glibc
public import Platform
import Runtime
public import Store

/// Erases the prompt caches, their keys and batches' backlogs from this computer's disk, whether or
/// not a node runs.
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
        let problems = folders.filter(mayHavePrompts).compactMap(erase)
        // A node that has saved nothing may still have backlogs in memory.
        for folder in folders { ControlClient(path: folder).dropBacklogs() }
        guard problems.isEmpty else { throw DataError(problems.joined(separator: " ")) }
    }

    private static func mayHavePrompts(_ folder: String) -> Bool {
        DiskCache.mayExist(in: folder) || Files.byteCount(folder + "/backlogs") != nil
    }

    /// Returns nil, or else the cause and the remedy of what is left.
    private static func erase(_ folder: String) -> String? {
        let owner = UserAccount.owner(of: folder) ?? .current
        do {
            if folder != Installation.path || [0, owner.id].contains(geteuid()) {
                try owner.act {
                    let directory = try DataDirectory(folder)
                    try DiskCache(in: directory).eraseWithKey()
                    try directory.removeBacklogs()
                }
            } else if try !ControlClient.service.eraseCache() {
                return "The service's cached prompts in \(folder) are not erased, because its node "
                    + "does not respond to you. Run sudo bored clear-cache."
            }
            return nil
        } catch {
            return "Cached prompts or their key are left in \(folder) (\(error)). Delete kv-cache, "
                + "cache-key and backlogs there as root."
        }
    }
}
