import CLinux
package import Glibc
import Primitives

extension mode_t {
    /// Stands for the group and permissions of a new file's directory, whatever the umask. Everyone
    /// who may use that directory can then use the file.
    package static let inherited: mode_t = .max
}

/// Lets several users share a directory.
extension Files {
    /// The mode that a new file or directory takes from its parent.
    static func inheritedMode(of path: String, isDirectory: Bool) -> mode_t {
        (permissions(parent(of: path))?.mode ?? 0o755) & (isDirectory ? 0o775 : 0o664)
    }

    /// Gives a new file its directory's group, if this user is in it. The set-group-ID bit would do
    /// that too, but the services' sandbox forbids setting it.
    static func inheritGroup(of path: String) {
        // The C string is valid for the duration of the call.
        if let group = owner(of: parent(of: path))?.group { _ = unsafe lchown(path, .max, group) }
    }

    /// Adds permission bits to a file, if this user owns it.
    package static func allow(_ bits: mode_t, on path: String) {
        guard let mode = permissions(path)?.mode, mode & bits != bits else { return }
        // The C string is valid for the duration of the call.
        _ = unsafe chmod(path, mode | bits)
    }

    /// Gives exactly these users the same access to a file as its group has, and for a directory
    /// also to new files in it. It does nothing on a file system without POSIX ACLs; see acl(5).
    package static func treatAsGroup(_ users: [uid_t], at path: String) {
        guard let mode = permissions(path)?.mode else { return }
        setList("system.posix_acl_access", users, mode: mode, at: path)
        if isDirectory(path) { setList("system.posix_acl_default", users, mode: 0o775, at: path) }
    }

    /// Writes an ACL as `linux/posix_acl_xattr.h` lays it out. The mode's group bits are its mask.
    private static func setList(_ name: String, _ users: [uid_t], mode: mode_t, at path: String) {
        var writer = ByteWriter()
        func add(tag: UInt16, _ bits: mode_t, id: uid_t = .max) {
            writer.write(tag)
            writer.write(UInt16(bits & 7))
            writer.write(id)
        }
        writer.write(UInt32(2))
        add(tag: 0x01, mode >> 6)
        for user in Set(users).sorted() { add(tag: 0x02, 7, id: user) }
        // A new file may belong to its creator's own group, which must not be able to change it.
        add(tag: 0x04, 5)
        add(tag: 0x08, 7, id: owner(of: path)?.group ?? 0)
        add(tag: 0x10, mode >> 3)
        add(tag: 0x20, mode)
        // The array's size is passed with it.
        _ = unsafe bored_file_set_attribute(path, name, writer.bytes, writer.count)
    }
}
