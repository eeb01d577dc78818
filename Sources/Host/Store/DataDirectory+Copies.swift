import Glibc
public import Identity
public import Platform
import Primitives

/// Tells a data directory from its copies, since only one of two nodes with the same key can work.
///
/// The file `key-origin` has the inode of `key`, which changes when files are copied, and then the
/// computer's MAC addresses, which change when a disk is cloned. A clone keeps `/etc/machine-id`.
extension DataDirectory {
    /// The node's keys, which are new ones if this directory is a copy. Only for a node whose key
    /// has no certificate or earnings.
    public func unsharedKeys(interfaces: String = "/sys/class/net") throws(DataError) -> (
        keys: NodeKeys, areReplaced: Bool
    ) {
        let saved = Files.text(file("key-origin"))?.split(separator: "\n").map(String.init) ?? []
        let (known, present) = (Set(saved.dropFirst()), Self.macAddresses(in: interfaces))
        // Adapters come and go, so one in common is enough.
        let isElsewhere = !known.isEmpty && !present.isEmpty && known.isDisjoint(with: present)
        let isCopy = !saved.isEmpty && (saved[0] != keyInode || isElsewhere)
        // A power failure can leave an empty file.
        do {
            if isCopy || Files.byteCount(file("key")) == 0 { try Files.remove(file("key")) }
        } catch { throw DataError(error) }
        let keys = try keys()
        let origin = [keyInode] + (present.isEmpty && !isCopy ? known : present).sorted()
        guard origin != saved else { return (keys, isCopy) }
        do {
            try Files.write(origin.flatMap { "\($0)\n".utf8 }, to: file("key-origin"))
        } catch {
            if !error.isOfFullDisk { throw DataError(error) }
        }
        return (keys, isCopy)
    }

    private var keyInode: String {
        var status = stat()
        // The path and the structure are valid for the duration of the call.
        return unsafe stat(file("key"), &status) == 0 ? "\(status.st_ino)" : "none"
    }

    /// The addresses of physical adapters, apart from those that are random or set by software.
    private static func macAddresses(in folder: String) -> Set<String> {
        let permanent = Files.list(folder).sorted().map { "\(folder)/\($0)" }.filter {
            Files.isDirectory($0 + "/device") && Files.text($0 + "/addr_assign_type") == "0"
        }
        let addresses = permanent.prefix(16).compactMap { Files.text($0 + "/address") }
        return Set(addresses.filter { !$0.allSatisfy("0:".contains) })
    }
}
