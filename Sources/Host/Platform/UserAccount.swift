public import Glibc

/// A local user account. A command that runs as root can assume its privileges.
public struct UserAccount: Hashable, Sendable {
    public let id: uid_t
    let group: gid_t
    /// The user's login name, or the numeric user ID if the user database has no entry.
    public let name: String
    /// The user's home directory; empty if the user database has none.
    public let home: String

    /// Looks up a user by ID. Succeeds even if the user database has no entry.
    ///
    /// - Parameter group: the primary group to use in that case.
    init(id: uid_t, group: gid_t) {
        var entry = unsafe passwd()
        var found: UnsafeMutablePointer<passwd>?
        var buffer = [CChar](repeating: 0, count: 16_384)
        self.id = id
        // The entry's strings point into the buffer, whose size is passed.
        (self.group, name, home) = unsafe buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                unsafe getpwuid_r(id, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return (group, String(id), "") }
            let home = unsafe entry.pw_dir.map { unsafe String(cString: $0) } ?? ""
            return unsafe (entry.pw_gid, String(cString: entry.pw_name), home)
        }
    }

    /// The effective user of this process.
    public static var current: UserAccount { UserAccount(id: geteuid(), group: getegid()) }

    /// The user who ran this command: the one who invoked `sudo`, or else the effective user.
    public static func caller(environment: (String) -> String?) -> UserAccount {
        guard geteuid() == 0, let id = environment("SUDO_UID").flatMap({ uid_t($0) }) else {
            return current
        }
        return UserAccount(id: id, group: environment("SUDO_GID").flatMap { gid_t($0) } ?? 0)
    }

    /// The owner of a file or directory; nil if the path does not exist.
    public static func owner(of path: String) -> UserAccount? {
        Files.owner(of: path).map { UserAccount(id: $0.user, group: $0.group) }
    }

    /// Runs `body` as this user, so that the files it creates belong to this user. Only root can
    /// switch users; for anyone else `body` runs with unchanged privileges.
    public func act<Value>(_ body: () throws -> Value) throws -> Value {
        guard geteuid() == 0, id != 0 else { return try body() }
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        // The array's size is passed with it.
        let count = unsafe getgroups(CInt(groups.count), &groups)
        let ownGroup = getegid()
        defer {
            // These calls cannot fail in a process that was started by root.
            let isRoot = seteuid(0) == 0 && setegid(ownGroup) == 0
            let hasGroups = unsafe setgroups(Int(max(0, count)), groups) == 0
            precondition(isRoot && hasGroups, "failed to restore root privileges")
        }
        // The C string is valid for the duration of the call.
        guard unsafe initgroups(name, group) == 0, setegid(group) == 0, seteuid(id) == 0 else {
            throw SystemError.last("switch to the user \(name)")
        }
        return try body()
    }
}

extension UserAccount {
    /// Explains why this process cannot access another user's directory, and how to fix it. The
    /// text has no final period.
    ///
    /// - Parameter path: the inaccessible directory.
    package static func remedy(for path: String) -> String? {
        guard let owner = owner(of: path), owner.id != geteuid() else { return nil }
        let own = current
        guard owner.id != 0 else {
            return "it belongs to root, but this command runs as \(own.name): "
                + "run chown \(own.name) \(path) as root"
        }
        return "it belongs to the user \(owner.name): run the command with sudo"
    }
}
