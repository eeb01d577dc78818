public import Primitives

/// The computers and invite codes of a household's fleet. Every member has the list and may change
/// it, and copies merge to the same result in any order (Protocol.md, "Member lists").
///
/// Times are in Unix seconds.
public struct MemberList: Hashable, Sendable {
    /// The time of something that has not happened.
    public static let never: UInt64 = 1 << 42 - 1

    /// How long a code admits computers if it was shown to a person.
    public static let codeLifetime: UInt64 = 86_400

    public struct Member: Hashable, Sendable, Identifiable {
        public let id: NodeID
        /// When it last joined, or 0 if it did so with a version that kept no list.
        public var joinedAt: UInt64 = 0
        /// The code that it joined with. Nil if that is unknown, or the fleet's key admitted it.
        public var code: NodeID?
        public var sponsorship: Sponsorship?
        public var leftAt: UInt64 = 0
        public var revokedAt = MemberList.never
        public var seenAt: UInt64 = 0
        public var flags: Flags = []
        /// Counts the changes of `name` and `node`.
        public var revision: UInt64 = 0
        public var name = ""
        /// Nil for a computer that only runs clients.
        public var node: NodeID?
        /// The `removalWeight` of the latest list that this member is known to have.
        var receipt: UInt64 = 0
        /// Its own `removalWeight` when all members last confirmed it.
        var confirmedWeight: UInt64 = 0

        public init(_ id: NodeID) { self.id = id }

        public var isRevoked: Bool { revokedAt != MemberList.never }
        public var label: String { name.isEmpty ? id.short : name }
    }

    /// Facts about a member that stay true once anyone has noted them.
    public struct Flags: OptionSet, Hashable, Sendable {
        /// It has shown a certificate, and is not merely remembered from before the list.
        public static let confirmed = Flags(rawValue: 1 << 0)
        /// Its software keeps the list.
        public static let keepsList = Flags(rawValue: 1 << 1)
        /// The fleet's key is on that computer.
        public static let holdsKey = Flags(rawValue: 1 << 2)

        public let rawValue: UInt8

        public init(rawValue: UInt8) { self.rawValue = rawValue }
    }

    public struct Code: Hashable, Sendable, Identifiable {
        /// The ID of the code's key.
        public let id: NodeID
        public var name = ""
        /// The member that made it. Nil if only the fleet's key is known to have signed it.
        public var inviter: NodeID?
        /// 0 if a revocation list names the code.
        public var expiresAt = MemberList.never
        public var revokedAt = MemberList.never
        /// Its `removalWeight` when all members last confirmed it.
        var confirmedWeight: UInt64 = 0

        public init(_ id: NodeID) { self.id = id }

        public var label: String { name.isEmpty ? "invite-" + id.short : name }
    }

    public enum Standing: Hashable, Sendable {
        case member
        case left
        case revoked
        /// It joined with a revoked code, through a computer that had not heard of that.
        case void
    }

    /// Both are sorted by ID.
    public internal(set) var members: [Member] = []
    public internal(set) var codes: [Code] = []
    /// Counts the changes of `rendezvousSecret`. While it is 0, the fleet's policy decides.
    public internal(set) var rendezvousRevision: UInt64 = 0
    public internal(set) var rendezvousSecret: Bytes32?

    public init() {}

    public func member(_ id: NodeID) -> Member? { members.entry(id) }
    public func code(_ id: NodeID) -> Code? { codes.entry(id) }

    /// The member that runs a node. One from `bored fleet invite` has another ID than its node.
    public func entry(ofNode node: NodeID) -> Member? {
        if let own = member(node), own.flags.contains(.confirmed) { return own }
        return members.first { $0.node == node && $0.id != node } ?? member(node)
    }

    public func standing(of id: NodeID) -> Standing? {
        guard let member = member(id) else { return nil }
        if member.isRevoked { return .revoked }
        if member.leftAt > member.joinedAt { return .left }
        return isVoid(joiningAt: member.joinedAt, with: member.code) ? .void : .member
    }

    public var current: [Member] {
        members.filter { standing(of: $0.id) == .member && entry(ofNode: $0.id)?.id == $0.id }
    }

    /// A member's name, followed by its ID if another computer of the fleet has that name too.
    public func distinctLabel(of member: Member) -> String {
        let isShared = current.contains { $0.id != member.id && $0.label == member.label }
        return isShared ? "\(member.label) (\(member.id.short))" : member.label
    }

    /// The members whose nodes are too old to learn of a change of the list.
    public var outdated: [Member] {
        current.filter { $0.node != nil && !$0.flags.contains(.keepsList) }
    }

    public func hasDeparted(_ node: NodeID) -> Bool {
        entry(ofNode: node).map { standing(of: $0.id) != .member } ?? false
    }

    public func isOpen(_ code: Code, at now: UInt64) -> Bool {
        now < code.expiresAt && !isRevoked(code)
    }

    /// Whether a code was revoked, by itself or with the computer that made it.
    public func isRevoked(_ code: Code) -> Bool {
        code.expiresAt == 0 || isVoid(joiningAt: Self.never, with: code.id)
    }

    public func openCodes(at now: UInt64) -> [Code] { codes.filter { isOpen($0, at: now) } }

    /// Whether signatures of the fleet's key still count: it has not gone with a computer.
    public var trustsKey: Bool {
        let holders = members.filter { $0.flags.contains(.holdsKey) }
        return keyRevokedAt == Self.never
            && (holders.isEmpty || holders.contains { standing(of: $0.id) == .member })
    }

    private var keyRevokedAt: UInt64 {
        members.lazy.filter { $0.flags.contains(.holdsKey) }.map(\.revokedAt).min() ?? Self.never
    }

    /// Whether the code had been revoked by then, or its inviter was revoked or void.
    func isVoid(joiningAt time: UInt64, with id: NodeID?) -> Bool {
        var (time, id) = (time, id)
        for _ in 0..<Limits.inviterDepth {
            let code = id.flatMap(code)
            if time > code?.revokedAt ?? Self.never { return true }
            guard let inviter = code?.inviter.flatMap(member) else {
                // A new member lists itself before it learns of its code.
                return (id == nil || code != nil) && time > keyRevokedAt
            }
            if time > inviter.revokedAt { return true }
            guard inviter.joinedAt <= time else { return false }
            (time, id) = (inviter.joinedAt, inviter.code)
        }
        return false
    }
}

/// Lookups in entries that are sorted by ID.
extension Array where Element: Identifiable<NodeID> {
    func entry(_ id: NodeID) -> Element? {
        let index = place(of: id)
        return index < count && self[index].id == id ? self[index] : nil
    }

    /// Replaces an entry, or adds it if there is room.
    mutating func put(_ entry: Element, limit: Int) {
        let index = place(of: entry.id)
        if index < count, self[index].id == entry.id {
            self[index] = entry
        } else if count < limit {
            insert(entry, at: index)
        }
    }

    private func place(of id: NodeID) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension Limits {
    /// The most computers and codes on a member list, former ones included. Further ones are not
    /// listed, and `bored invite` refuses.
    public static let listedMemberCount = 1_024
    public static let listedCodeCount = 4_096
    public static let listedNameByteCount = 64
    /// How many inviters of inviters are followed to find a revoked one.
    static let inviterDepth = 16
    /// The most sponsorships in a pass. Another would not fit into a handshake's datagram.
    static let sponsorshipCount = 3
}
