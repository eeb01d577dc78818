public import Identity
public import Platform
import Primitives

/// The fleet files in a data directory: `fleet/roster`, with the fleet's key and member list, on
/// the administrator's machine, and on every member the newest revocation list in `revoked` and
/// older ones that still matter in `revoked-earlier`.
extension DataDirectory {
    /// The file format of a roster with the fleet key, and that of a delegated administrator's.
    private static let rosterVersions: (own: UInt8, delegated: UInt8) = (1, 2)

    public static func rosterPath(in folder: String) -> String { folder + "/fleet/roster" }
    public var rosterPath: String { Self.rosterPath(in: path) }

    /// Takes the lock that guards a read-modify-write of the fleet's member list.
    public func lockRoster() throws(DataError) -> DataLock {
        try DataDirectory(path + "/fleet").lock(
            otherwise: "Another command is modifying the fleet. Try again.")
    }

    /// Moves the key of a household that this computer is no longer in out of the way. Returns its
    /// new directory, or nil if there is no such key.
    public func setAsideHomeRoster() throws(DataError) -> String? {
        guard let old = try roster(), old.isHome else { return nil }
        var target = file("fleet-\(old.fleet.key.short)")
        while Files.isDirectory(target) { target += "-copy" }
        do { try Files.rename(file("fleet"), to: target) } catch { throw DataError(error) }
        return target
    }

    /// Reads the fleet's key and member list; nil if no fleet was created in this data directory.
    public func roster() throws(DataError) -> Roster? { try Self.roster(in: path) }

    public static func roster(in folder: String) throws(DataError) -> Roster? {
        let rosterPath = rosterPath(in: folder)
        guard Files.byteCount(rosterPath) != nil else { return nil }
        var reader = ByteReader(try FileBytes.read(rosterPath, limit: Limits.fleetFileByteCount))
        do throws(WireError) {
            let version = try reader.readUInt8()
            let limit = Limits.clientNameByteCount
            var roster = Roster(
                name: try reader.readString(limit: limit), seed: Bytes32(try reader.readBytes(32)))
            if version != Self.rosterVersions.own {
                guard version == Self.rosterVersions.delegated else { throw .invalid }
                roster = Roster(
                    name: roster.name, seed: roster.keys.signingSeed,
                    of: Fleet(key: try reader.read32(PublicKey.self)),
                    under: try Delegation(decoding: try reader.readBytes(Delegation.byteCount)))
            }
            roster.sequence = try reader.readUInt64()
            for _ in 0..<(try reader.readCount(limit: reader.remaining)) {
                var member = Roster.Member(
                    id: try reader.read32(NodeID.self), name: try reader.readString(limit: limit),
                    region: try reader.readString(limit: Certificate.regionByteCount),
                    until: try reader.readUInt64())
                member.isRevoked = try reader.readUInt8() != 0
                roster.members.append(member)
            }
            // Rosters of earlier versions end here.
            while !reader.isAtEnd {
                let index = try reader.readCount(limit: roster.members.count)
                guard index < roster.members.count else { throw .invalid }
                roster.members[index].nodes.append(try reader.read32(NodeID.self))
            }
            return roster
        } catch {
            throw DataError(
                "\(rosterPath) is damaged or was written by a newer version. Restore your backup.")
        }
    }

    public func keep(_ roster: Roster, holding lock: borrowing DataLock) throws(DataError) {
        var writer = ByteWriter()
        writer.write(
            roster.delegation == nil ? Self.rosterVersions.own : Self.rosterVersions.delegated)
        writer.writeString(roster.name)
        writer.write(roster.keys.signingSeed.bytes)
        if let delegation = roster.delegation {
            writer.write(roster.fleet.key.bytes + delegation.encoded)
        }
        writer.write(roster.sequence)
        writer.writeVarint(roster.members.count)
        for member in roster.members {
            writer.write(member.id)
            writer.writeString(member.name)
            writer.writeString(member.region)
            writer.write(member.until)
            writer.write(UInt8(member.isRevoked ? 1 : 0))
        }
        for (index, member) in roster.members.enumerated() {
            for node in member.nodes {
                writer.writeVarint(index)
                writer.write(node)
            }
        }
        guard writer.count <= Limits.fleetFileByteCount else {
            throw DataError("This fleet has reached its member limit. Create another fleet.")
        }
        do { try Files.write(writer.bytes, to: rosterPath, mode: 0o600) } catch {
            throw DataError(error)
        }
    }

    /// The revocation lists saved in a data directory, which may be of several fleets, or damaged.
    /// The caller must verify their signer.
    public static func revocations(in folder: String) -> [Revocations] {
        revocations(in: folder) { _ in true }
    }

    /// - Parameter isGenuine: Judges the lists of a file that differs from its spare.
    private static func revocations(in folder: String, isGenuine: (Revocations) -> Bool)
        -> [Revocations]
    {
        [AccessFile.Kind.revocations, .earlierRevocations].flatMap { kind -> [Revocations] in
            let contents = AccessFile(kind, in: folder).read()
            return contents.versions.flatMap { bytes in
                (kind == .revocations ? [bytes] : bytes.blobs.blobs)
                    .compactMap { try? Revocations(decoding: $0) }
                    .filter { contents.spare ?? bytes == bytes || isGenuine($0) }
            }
        }
    }

    /// Saves revocation lists, without losing the revocations that are already saved.
    ///
    /// - Parameter fleet: Tells a damaged list, which could displace a good one, from a newer one.
    public func keep(_ lists: [Revocations], of fleet: Fleet?) throws(DataError) {
        let saved = Self.revocations(in: path) { list in
            fleet.map { list.isOf($0, suite: .sodium) } ?? false
        }
        let history = RevocationHistory(saved + lists)
        guard let newest = history.lists.first else { return }
        var earlier = ByteWriter()
        for list in history.lists.dropFirst() { earlier.writeBlob(list.encoded) }
        let earlierFile = AccessFile(.earlierRevocations, in: path)
        do throws(SystemError) {
            // In this order, a crash between two steps loses no revocation.
            if earlier.count > 0 { try earlierFile.write(earlier.bytes) }
            try AccessFile(.revocations, in: path).write(newest.encoded)
            if earlier.count == 0 { try earlierFile.remove() }
        } catch { throw DataError(error) }
    }
}
