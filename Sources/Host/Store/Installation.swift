import Glibc
public import Platform

/// The node and API server that run as system services, and the store that they share with the
/// computer's owners: the members of the services' group.
public enum Installation {
    /// The services' data directory.
    public static let path = "/var/lib/bored"
    public static var store: ModelStore { ModelStore(path: path + "/models") }

    public static var isPresent: Bool { Files.isDirectory(path) }

    /// The services' user. Throws if they are not installed.
    public static func owner() throws(DataError) -> UserAccount {
        guard let owner = UserAccount.owner(of: path) else {
            throw DataError(
                "The service is not installed or has never started. Omit --service, or check "
                    + "systemctl status bored-node.")
        }
        return owner
    }

    /// Whether this user's commands keep their models in the services' store. Root's don't, since
    /// it writes there only after switching to the services' user.
    public static var sharesStore: Bool {
        geteuid() != 0 && Files.isDirectory(store.path) && store.writeFailure == nil
    }

    /// The command that gives this computer's node an option, such as `--memory SIZE`.
    public static func command(setting option: String) -> String {
        (isPresent ? "sudo bored service set " : "bored node ") + option
    }

    /// The command that starts this computer's node.
    public static var startCommand: String {
        isPresent ? "sudo systemctl start bored-node" : "bored node"
    }

    /// What to do about a local node that is stopped or hangs.
    public static var restartRemedy: String {
        isPresent ? "Run sudo systemctl restart bored-node." : "Start bored node again."
    }

    /// Lets a group write to the store. The node calls this when it starts.
    ///
    /// A login keeps the groups that it began with, so the members are also named in ACLs. The user
    /// who has just installed the package then need not log in again.
    public static func share(with group: UserGroup) {
        let users = group.memberIDs + [geteuid()]
        for name in ["manifests", "pieces", "imports"] {
            try? Files.makeDirectory(store.path + "/" + name)
        }
        func visit(_ path: String, depth: Int) {
            let isDirectory = Files.isDirectory(path)
            // A complete piece is left alone: a change would have it verified again.
            if path.hasPrefix(store.path),
                isDirectory || path.hasSuffix(".part") || path.hasSuffix("/lock")
            {
                Files.allow(isDirectory ? 0o070 : 0o060, on: path)
            }
            guard isDirectory || !path.hasPrefix(store.files.path) || path.hasSuffix(".part") else {
                return
            }
            Files.treatAsGroup(users, at: path)
            for name in Files.list(path) where depth > 0 {
                visit(path + "/" + name, depth: depth - 1)
            }
        }
        visit(path, depth: 3)
    }
}
