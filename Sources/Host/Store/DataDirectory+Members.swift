public import Identity
public import Platform
public import Primitives

/// The files `members-KEY`, each with a household's member list and its checksum. One outlasts the
/// membership, so that a computer that joins again still knows who was revoked.
extension DataDirectory {
    /// The saved list, or nil if it is missing or damaged. The other members then supply it.
    public static func members(of fleet: Fleet, in folder: String) -> MemberList? {
        guard
            let bytes = try? Files.read(membersPath(fleet, folder), limit: Limits.messageByteCount),
            case let body = Array(bytes.dropLast(32)),
            Digest.of(body, for: .token).bytes == Array(bytes.suffix(32))
        else { return nil }
        return try? MemberList(decoding: body)
    }

    /// Merges a list into the saved one, unless that is from before this member's time.
    public func keep(_ list: MemberList, of fleet: Fleet, as member: NodeID) throws(DataError) {
        let saved = Self.members(of: fleet, in: path)
        var merged = list
        if let saved, saved.member(member) != nil || list.member(member) == nil {
            merged.merge(saved)
        }
        guard merged != saved else { return }
        let bytes = merged.encoded
        do {
            try Files.write(
                bytes + Digest.of(bytes, for: .token).bytes, to: Self.membersPath(fleet, path),
                mode: 0o640, isShared: true)
        } catch { throw DataError(error) }
    }

    /// Sets the node's key aside, so that it gets a new one, and forgets the fleet's members.
    public func retireKey(of fleet: Fleet) throws(DataError) {

        let others = ["certificate", "revoked", "revoked-earlier", "inventories"].map(file)
        do {
            for path in others + [Self.membersPath(fleet, path)] { try Files.remove(path) }
            try Files.rename(file("key"), to: file("revoked-key"))
        } catch { throw DataError(error) }
    }

    private static func membersPath(_ fleet: Fleet, _ folder: String) -> String {
        "\(folder)/members-\(fleet.key.description.prefix(16))"
    }
}
