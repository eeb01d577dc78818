public import Platform
import Primitives
public import Statements
public import Store

/// The file `fleet/owners`, which says to whom each member's pay goes.
extension DataDirectory {
    /// - Parameter members: The roster's members. A machine that has renewed its invitation keeps
    ///   the owners that it had.
    public func owners(of members: [Roster.Member]) throws(DataError) -> Ownership {
        let path = file("fleet/owners")
        guard !isLost("owners") else {
            throw DataError(
                "\(path) is missing or empty. Restore your backup, or delete "
                    + "\(trace(of: "owners")) and set all owners again.")
        }
        guard Files.byteCount(path) != nil else { return Ownership() }
        let bytes = try FileBytes.read(path, limit: Limits.fleetFileByteCount)
        guard var owners = try? Ownership(decoding: bytes) else {
            throw DataError("\(path) is damaged. Restore your backup.")
        }
        for member in members {
            for node in member.nodes { owners.link(node, to: member.id) }
        }
        return owners
    }

    public func keep(owners: Ownership, holding lock: borrowing DataLock) throws(DataError) {
        let (path, bytes) = (file("fleet/owners"), owners.encoded)
        guard bytes.count <= Limits.fleetFileByteCount else {
            throw DataError(
                "\(path) is full. To forget a machine's former owners, set its owner with "
                    + "--since 1970-01-01.")
        }
        do { try Files.write(bytes, to: path, mode: 0o600) } catch { throw DataError(error) }
        try leaveTrace(of: "owners")
    }
}
