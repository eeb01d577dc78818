public import Platform
public import Primitives

/// The file `fleet/owners`, which says to whom each member's pay goes.
extension DataDirectory {
    public func owners() throws(DataError) -> [NodeID: String] {
        let path = file("fleet/owners")
        guard Files.byteCount(path) != nil else { return [:] }
        var reader = ByteReader(try FileBytes.read(path, limit: Limits.fleetFileByteCount))
        var owners: [NodeID: String] = [:]
        do throws(WireError) {
            while !reader.isAtEnd {
                let member = try reader.read32(NodeID.self)
                owners[member] = try reader.readString(limit: reader.remaining)
            }
        } catch { throw DataError("\(path) is damaged. Restore your backup.") }
        return owners
    }

    public func keep(owners: [NodeID: String], holding lock: borrowing DataLock) throws(DataError) {
        var writer = ByteWriter()
        for (member, owner) in owners.sorted(by: { $0.key < $1.key }) {
            writer.write(member)
            writer.writeString(owner)
        }
        do { try Files.write(writer.bytes, to: file("fleet/owners"), mode: 0o600) } catch {
            throw DataError(error)
        }
    }
}
