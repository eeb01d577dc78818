public import Identity
public import Platform
public import Primitives

/// The files `members-KEY`, each with a household's member list and its checksum. One outlasts the
/// membership, so that a computer that joins again still knows who was revoked.
extension DataDirectory {
    /// The saved list, or nil if it is missing or damaged, and so is its spare.
    public static func members(of fleet: Fleet, in folder: String) -> MemberList? {
        let lists = AccessFile(.members(fleet), in: folder).read().versions
            .compactMap(MemberList.init(file:))
        return lists.first.map { first in lists.dropFirst().reduce(into: first) { $0.merge($1) } }
    }

    /// Merges a list into the saved one, unless that is from before this member's time.
    public func keep(_ list: MemberList, of fleet: Fleet, as member: NodeID) throws(DataError) {
        let saved = Self.members(of: fleet, in: path)
        var merged = list
        if let saved, saved.member(member) != nil || list.member(member) == nil {
            merged.merge(saved)
        }
        do {
            try AccessFile(.members(fleet), in: path).write(AccessFile.checksummed(merged.encoded))
        } catch { throw DataError(error) }
    }

    /// Sets the node's key aside, so that it gets a new one, and forgets the fleet's members.
    public func retireKey(of fleet: Fleet) throws(DataError) {
        let kinds: [AccessFile.Kind] = [.revocations, .earlierRevocations, .members(fleet)]
        do {
            for name in ["certificate", "inventories"] { try Files.remove(file(name)) }
            for kind in kinds { try AccessFile(kind, in: path).remove() }
            try Files.rename(file("key"), to: file("revoked-key"))
        } catch { throw DataError(error) }
    }
}

extension MemberList {
    /// The list in a file, unless its checksum is wrong.
    public init?(file bytes: [UInt8]) {
        let body = Array(bytes.dropLast(32))
        guard AccessFile.checksummed(body) == bytes else { return nil }
        try? self.init(decoding: body)
    }
}
