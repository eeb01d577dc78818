public import Platform
public import Primitives

/// The last time that the holder of a fleet's key reached one of its nodes.
public struct Sighting: Hashable, Sendable {
    public var node: NodeID
    /// The fleet member whose certificate a node presented.
    public var member: NodeID
    /// When a fleet's node last responded, in Unix seconds.
    public var seconds: UInt64
    /// The program version that a node ran when it last responded, or empty if it didn't say.
    public var version: String
    /// The sequence number of the fleet policy that a node last obeyed, or 0 if it had none.
    public var policySequence: UInt64
    /// The same for the newest revocation list that it has confirmed.
    public var revocationSequence: UInt64

    public init(
        node: NodeID, member: NodeID, seconds: UInt64, version: String, policySequence: UInt64,
        revocationSequence: UInt64
    ) {
        (self.node, self.member, self.seconds) = (node, member, seconds)
        (self.version, self.policySequence) = (version, policySequence)
        self.revocationSequence = revocationSequence
    }
}

/// The file `fleet/seen` beside a fleet's key, in which `bored fleet status` remembers the nodes
/// that it has reached.
extension DataDirectory {
    /// Format 1 lacks the revocation lists' sequence numbers.
    private static let sightingsFormat: UInt8 = 2
    /// The number of a fleet's nodes whose last response is remembered. The oldest are dropped.
    private static let sightingCount = 250_000

    /// When each of a fleet's nodes last responded. Empty if the file is missing or damaged.
    public func sightings() -> [Sighting] {
        let bytes = try? FileBytes.read(file("fleet/seen"), limit: Limits.fleetFileByteCount)
        var reader = ByteReader(bytes ?? [])
        var sightings: [Sighting] = []
        do throws(WireError) {
            let format = try reader.readUInt8()
            guard (1...Self.sightingsFormat).contains(format) else { return [] }
            while !reader.isAtEnd {
                sightings.append(
                    Sighting(
                        node: try reader.read32(NodeID.self),
                        member: try reader.read32(NodeID.self), seconds: try reader.readUInt64(),
                        version: try reader.readString(limit: 64),
                        policySequence: try reader.readVarint(),
                        revocationSequence: format > 1 ? try reader.readVarint() : 0))
            }
        } catch { return [] }
        return sightings
    }

    public func keep(_ sightings: [Sighting]) throws(DataError) {
        var writer = ByteWriter()
        writer.write(Self.sightingsFormat)
        for sighting in sightings.sorted(by: { $0.seconds > $1.seconds }).prefix(Self.sightingCount)
        {
            writer.write(sighting.node)
            writer.write(sighting.member)
            writer.write(sighting.seconds)
            writer.writeString(sighting.version)
            writer.writeVarint(sighting.policySequence)
            writer.writeVarint(sighting.revocationSequence)
        }
        do { try Files.write(writer.bytes, to: file("fleet/seen"), mode: 0o600) } catch {
            throw DataError(error)
        }
    }
}
