package import Glibc

/// A group of users of this machine.
public struct UserGroup: Hashable, Sendable {
    let id: gid_t

    /// Nil if there is no group of this name.
    public init?(named name: String) {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The strings of the entry lie in the buffer, whose size is passed.
        let id = unsafe buffer.withUnsafeMutableBufferPointer { buffer -> gid_t? in
            guard let start = buffer.baseAddress,
                unsafe getgrnam_r(name, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return nil }
            return unsafe entry.gr_gid
        }
        guard let id else { return nil }
        self.id = id
    }

    package init(id: gid_t) { self.id = id }

    /// Its name in the group database, or else its number.
    package var name: String {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The strings of the entry lie in the buffer, whose size is passed.
        return unsafe buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                unsafe getgrgid_r(id, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return String(id) }
            return unsafe String(cString: entry.gr_name)
        }
    }

    /// Whether the databases make a user a member, whatever groups this process has.
    package func has(_ user: UserAccount) -> Bool {
        var groups = [gid_t](repeating: 0, count: 1_024)
        var count = CInt(groups.count)
        // The array's own size is passed.
        guard unsafe getgrouplist(user.name, user.group, &groups, &count) >= 0 else { return false }
        return groups.prefix(Int(count)).contains(id)
    }

    /// Lets the members use a socket of this user, who must be one of them.
    package func admit(to path: String) throws(SystemError) {
        // C strings for the length of the calls. The highest number keeps the owner.
        guard unsafe chown(path, .max, id) == 0, unsafe chmod(path, 0o660) == 0 else {
            throw .last("chown \(path)")
        }
    }
}
