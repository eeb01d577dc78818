public import Glibc

/// A user of this machine, whose rights a command of root can take.
public struct UserAccount: Hashable, Sendable {
    public let id: uid_t
    let group: gid_t
    /// From the user database; the number where it has none.
    public let name: String
    /// Empty where the user database has none.
    public let home: String

    /// The user of this number, also where the user database doesn't know it.
    ///
    /// - Parameter group: the group there; the user database knows better.
    init(id: uid_t, group: gid_t) {
        var entry = unsafe passwd()
        var found: UnsafeMutablePointer<passwd>?
        var buffer = [CChar](repeating: 0, count: 16_384)
        self.id = id
        // The strings of the entry lie in the buffer, whose size is passed.
        (self.group, name, home) = unsafe buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                unsafe getpwuid_r(id, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return (group, String(id), "") }
            let home = unsafe entry.pw_dir.map { unsafe String(cString: $0) } ?? ""
            return unsafe (entry.pw_gid, String(cString: entry.pw_name), home)
        }
    }

    /// Whose rights this process has now.
    public static var current: UserAccount { UserAccount(id: geteuid(), group: getegid()) }

    /// Who gave this command: whoever wrote `sudo` before it, or this process's user.
    public static func caller(environment: (String) -> String?) -> UserAccount {
        guard geteuid() == 0, let id = environment("SUDO_UID").flatMap({ uid_t($0) }) else {
            return current
        }
        return UserAccount(id: id, group: environment("SUDO_GID").flatMap { gid_t($0) } ?? 0)
    }

    /// Whose file or folder this is; nil where there is none.
    public static func owner(of path: String) -> UserAccount? {
        Files.owner(of: path).map { UserAccount(id: $0.user, group: $0.group) }
    }

    /// Runs `body` with this user's rights, so that the files that it makes belong to this user.
    /// Only root can take another's: everybody else goes on as who they are.
    public func act<Value>(_ body: () throws -> Value) throws -> Value {
        guard geteuid() == 0, id != 0 else { return try body() }
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        // The array's own size is passed.
        let count = unsafe getgroups(CInt(groups.count), &groups)
        let ownGroup = getegid()
        defer {
            // They can't fail for a process that was started by root.
            let isRoot = seteuid(0) == 0 && setegid(ownGroup) == 0
            let hasGroups = unsafe setgroups(Int(max(0, count)), groups) == 0
            precondition(isRoot && hasGroups, "root can't be itself again")
        }
        // A string for the length of the call.
        guard unsafe initgroups(name, group) == 0, setegid(group) == 0, seteuid(id) == 0 else {
            throw SystemError.last("become the user \(name)")
        }
        return try body()
    }
}

extension UserAccount {
    /// What keeps this process out of another's folder, and what to do: a sentence without its end.
    ///
    /// - Parameter path: a folder that this process may not use.
    package static func remedy(for path: String) -> String? {
        guard let owner = owner(of: path), owner.id != geteuid() else { return nil }
        let own = current
        guard owner.id != 0 else {
            return "it belongs to root, and this is the user \(own.name): "
                + "chown \(own.name) \(path), as root, lets it in"
        }
        return "it belongs to the user \(owner.name): write sudo before the command"
    }
}
