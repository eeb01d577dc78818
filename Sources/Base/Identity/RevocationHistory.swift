public import Primitives

/// The revocation lists of a fleet that a node needs to keep: the newest one, and each older one
/// that names a member whom the newer ones omit.
///
/// A list signed from a restored backup can lack earlier revocations. Keeping the older list beside
/// it makes those revocations final.
public struct RevocationHistory: Sendable {
    /// The fleet's revocation lists that are in force, newest first.
    public private(set) var lists: [Revocations] = []
    /// The member and node IDs that any of a fleet's kept revocation lists names.
    public private(set) var members: Set<NodeID> = []

    public init(_ lists: [Revocations] = []) {
        for list in lists { add(list) }
    }

    /// The sequence number of a fleet's newest revocation list, or 0 if there is none.
    public var sequence: UInt64 { lists.first?.sequence ?? 0 }

    /// Whether a fleet's revocation list is newer than all known ones, or revokes anyone new.
    public func lacks(_ list: Revocations) -> Bool {
        list.sequence > sequence || !members.isSuperset(of: list.members)
    }

    /// Adds a revocation list, whose signature the caller has verified, and drops the lists that it
    /// makes redundant. Returns whether the list was new and is kept.
    @discardableResult
    public mutating func add(_ list: Revocations) -> Bool {
        guard lacks(list) else { return false }
        var candidates = lists
        candidates.insert(list, at: lists.count { $0.sequence >= list.sequence })
        (lists, members) = ([], [])
        for candidate in candidates
        where lists.count < Limits.revocationListCount && lacks(candidate) {
            lists.append(candidate)
            members.formUnion(candidate.members)
        }
        return lists.contains(list)
    }
}

extension Limits {
    /// The maximum number of a fleet's revocation lists that a node keeps. The oldest are dropped.
    public static let revocationListCount = 8
}
