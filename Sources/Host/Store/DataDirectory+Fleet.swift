public import Identity
public import Platform
public import Primitives

/// The signing key and member list of a fleet (a members-only swarm), kept by its administrator.
public struct Roster: Sendable {
    /// A node that has been issued a certificate for the fleet.
    public struct Member: Sendable {
        public var id: NodeID
        public var name: String
        public var region: String
        /// When the fleet member's last certificate expires, in seconds since 1970.
        public var until: UInt64
        public var isRevoked = false

        public init(id: NodeID, name: String, region: String, until: UInt64) {
            (self.id, self.name, self.region, self.until) = (id, name, region, until)
        }
    }

    public let name: String
    public let keys: NodeKeys
    /// The sequence number of the fleet's latest certificate revocation list.
    public var sequence: UInt64 = 0
    public var members: [Member] = []

    public init(name: String, seed: Bytes32) {
        self.name = name
        keys = NodeKeys(onlySigningWith: seed)
    }

    public var fleet: Fleet { Fleet(key: keys.signingKey) }
}

/// The fleet files in a data directory: `fleet/roster`, with the fleet's key and member list, on
/// the administrator's machine, and the revocation list `revoked` on every member.
extension DataDirectory {
    private static let rosterVersion: UInt8 = 1

    public var rosterPath: String { path + "/fleet/roster" }

    /// Takes the lock that guards a read-modify-write of the fleet's member list.
    public func lockRoster() throws(DataError) -> DataLock {
        try DataDirectory(path + "/fleet").lock(
            otherwise: "Another command is modifying the fleet. Try again.")
    }

    /// Reads the fleet's key and member list; nil if no fleet was created in this data directory.
    public func roster() throws(DataError) -> Roster? {
        guard Files.byteCount(rosterPath) != nil else { return nil }
        var reader = ByteReader(try FileBytes.read(rosterPath, limit: Limits.fleetFileByteCount))
        do throws(WireError) {
            guard try reader.readUInt8() == Self.rosterVersion else { throw .invalid }
            let limit = Limits.clientNameByteCount
            var roster = Roster(
                name: try reader.readString(limit: limit), seed: Bytes32(try reader.readBytes(32)))
            roster.sequence = try reader.readUInt64()
            for _ in 0..<(try reader.readCount(limit: reader.remaining)) {
                var member = Roster.Member(
                    id: try reader.read32(NodeID.self), name: try reader.readString(limit: limit),
                    region: try reader.readString(limit: Certificate.regionByteCount),
                    until: try reader.readUInt64())
                member.isRevoked = try reader.readUInt8() != 0
                roster.members.append(member)
            }
            return roster
        } catch {
            throw DataError(
                "\(rosterPath) is damaged or was written by a newer version. Restore your backup.")
        }
    }

    public func keep(_ roster: Roster, holding lock: borrowing DataLock) throws(DataError) {
        var writer = ByteWriter()
        writer.write(Self.rosterVersion)
        writer.writeString(roster.name)
        writer.write(roster.keys.signingSeed.bytes)
        writer.write(roster.sequence)
        writer.writeVarint(roster.members.count)
        for member in roster.members {
            writer.write(member.id)
            writer.writeString(member.name)
            writer.writeString(member.region)
            writer.write(member.until)
            writer.write(UInt8(member.isRevoked ? 1 : 0))
        }
        guard writer.count <= Limits.fleetFileByteCount else {
            throw DataError("This fleet has reached its member limit. Create another fleet.")
        }
        do { try Files.write(writer.bytes, to: rosterPath, mode: 0o600) } catch {
            throw DataError(error)
        }
    }

    /// The fleet's most recently saved certificate revocation list. The caller must verify its
    /// signer.
    public func revocations() -> Revocations? {
        try? Revocations(decoding: FileBytes.read(path + "/revoked"))
    }

    public func keep(_ list: Revocations) throws(DataError) {
        do { try Files.write(list.encoded, to: path + "/revoked") } catch { throw DataError(error) }
    }
}
