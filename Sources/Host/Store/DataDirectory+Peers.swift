import Glibc
public import Identity
public import Platform
public import Primitives

extension DataDirectory {
    /// Saves records of peers for the next start, at most `Limits.keptPeerCount` of them.
    public func keep(peers: [NodeRecord]) throws(DataError) {
        var writer = ByteWriter(reserving: 4_096)
        writer.write(Self.peersVersion)
        let kept = peers.prefix(Limits.keptPeerCount)
        writer.writeVarint(kept.count)
        for record in kept { writer.write(record) }
        do { try Files.write(writer.bytes, to: file("peers"), mode: 0o600, isDurable: false) } catch
        {
            throw DataError(error)
        }
    }

    /// The saved peer records; empty if the file is missing or corrupt, since peers can be found in
    /// other ways. The node verifies each signature before use.
    public func keptPeers() -> [NodeRecord] {
        let limit = Limits.keptPeerCount * (Limits.recordByteCount + 2) + 16
        guard let bytes = try? Files.read(file("peers"), limit: limit) else { return [] }
        return (try? Self.decodePeers(bytes)) ?? []
    }

    /// A file with an address on each line.
    public enum AddressFile: String, Sendable {
        case mainlineNodes = "dht-nodes"
        case fleetNodes = "fleet-nodes"
    }

    public func keep(_ addresses: [PeerAddress], as list: AddressFile) throws(SystemError) {
        let text = addresses.map { "\($0)\n" }.joined()
        try Files.write(Array(text.utf8), to: file(list.rawValue), mode: 0o600, isDurable: false)
    }

    public func addresses(of list: AddressFile) -> [PeerAddress] {
        (Files.text(file(list.rawValue)) ?? "").split(separator: "\n").compactMap {
            PeerAddress($0)
        }
    }

    private static let peersVersion: UInt8 = 1

    private static func decodePeers(_ bytes: [UInt8]) throws(WireError) -> [NodeRecord] {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == peersVersion else { throw .invalid }
        var records: [NodeRecord] = []
        for _ in 0..<(try reader.readCount(limit: Limits.keptPeerCount)) {
            records.append(try reader.readRecord())
        }
        try reader.finish()
        return records
    }
}
