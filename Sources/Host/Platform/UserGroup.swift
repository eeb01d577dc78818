package import Glibc

/// A local user group, used to grant its members access to a socket or a file.
public struct UserGroup: Hashable, Sendable {
    let id: gid_t

    /// Looks up a Unix group by name; nil if there is none.
    public init?(named name: String) {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The entry's strings point into the buffer, whose size is passed.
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

    /// The Unix group's name, or its numeric ID if the group database has no entry.
    package var name: String {
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        var buffer = [CChar](repeating: 0, count: 65_536)
        // The entry's strings point into the buffer, whose size is passed.
        return unsafe buffer.withUnsafeMutableBufferPointer { buffer in
            guard let start = buffer.baseAddress,
                unsafe getgrgid_r(id, &entry, start, buffer.count, &found) == 0,
                unsafe found != nil
            else { return String(id) }
            return unsafe String(cString: entry.gr_name)
        }
    }

    /// Whether the system databases list a user as a member of this Unix group, regardless of the
    /// groups that this process has.
    package func has(_ user: UserAccount) -> Bool {
        var groups = [gid_t](repeating: 0, count: 1_024)
        var count = CInt(groups.count)
        // The array's size is passed with it.
        guard unsafe getgrouplist(user.name, user.group, &groups, &count) >= 0 else { return false }
        return groups.prefix(Int(count)).contains(id)
    }

    /// The users that the group database lists as members. Not thread-safe.
    package var memberIDs: [uid_t] {
        // The entry is static data, and its list of names ends with a null pointer.
        guard var next = unsafe getgrgid(id)?.pointee.gr_mem else { return [] }
        var ids: [uid_t] = []
        while let name = unsafe next.pointee {
            if let user = unsafe getpwnam(name) { ids.append(unsafe user.pointee.pw_uid) }
            unsafe next += 1
        }
        return ids
    }

    /// Grants this Unix group access to a socket or a file, by default for reading and writing. The
    /// current user must own the file and be a member of the group.
    package func admit(to path: String, mode: mode_t = 0o660) throws(SystemError) {
        // The C strings are valid for the duration of the calls. A user ID of `.max` keeps the
        // owner.
        guard unsafe chown(path, .max, id) == 0, unsafe chmod(path, mode) == 0 else {
            throw .last("chown \(path)")
        }
    }
}
