public import Identity
public import Primitives

/// The signing key and member list of a fleet (a members-only swarm), kept by its administrator.
public struct Roster: Sendable {
    /// A key that has been issued a certificate for the fleet: a node's own key, or the one in an
    /// invite code.
    public struct Member: Sendable {
        public var id: NodeID
        public var name: String
        public var region: String
        /// When the fleet member's last certificate expires, in seconds since 1970.
        public var until: UInt64
        public var isRevoked = false
        /// The IDs of the nodes that are known to have joined the fleet with this member's invite
        /// code.
        public var nodes: [NodeID] = []

        public init(id: NodeID, name: String, region: String, until: UInt64) {
            (self.id, self.name, self.region, self.until) = (id, name, region, until)
        }

        /// A fleet member's own ID, and those of the nodes that use its invite code.
        public var ids: [NodeID] { [id] + nodes }
    }

    public let name: String
    public let fleet: Fleet
    /// The fleet's secret key, or that of the administrator who keeps this roster.
    public let keys: NodeKeys
    /// The permission of the administrator who keeps this roster, or nil if it has the fleet key.
    public let delegation: Delegation?
    /// The sequence number of the fleet's latest certificate revocation list.
    public var sequence: UInt64 = 0
    public var members: [Member] = []

    public init(name: String, seed: Bytes32) {
        self.name = name
        keys = NodeKeys(onlySigningWith: seed)
        (fleet, delegation) = (Fleet(key: keys.signingKey), nil)
    }

    /// Creates the roster of an administrator to whom a fleet's key has delegated.
    public init(name: String, seed: Bytes32, of fleet: Fleet, under delegation: Delegation) {
        (self.name, self.fleet, self.delegation) = (name, fleet, delegation)
        keys = NodeKeys(onlySigningWith: seed)
    }

    /// The name of a fleet that `bored invite` has created for one household.
    public static let homeName = "my computers"
    public var isHome: Bool { name == Self.homeName }

    /// The key with which a roster's holder signs for the fleet.
    public var signer: any FleetSigner { delegation.map { Delegate(keys, $0) } ?? keys }

    /// Records which fleet member's certificate each node presented. A member that a restored
    /// roster lacks is added without a name.
    public mutating func note(_ presented: [(node: NodeID, certificate: Certificate)]) {
        var indices = Dictionary(zip(members.map(\.id), members.indices)) { first, _ in first }
        for (node, certificate) in presented {
            let index = indices[certificate.member] ?? members.count
            if index == members.count {
                indices[certificate.member] = index
                members.append(
                    Member(id: certificate.member, name: "", region: certificate.region, until: 0))
            }
            members[index].until = max(members[index].until, certificate.until)
            link(node, at: index)
        }
    }

    /// Records that a node belongs to a fleet member, so that revoking either revokes both.
    public mutating func link(_ node: NodeID, to member: NodeID) {
        if let index = members.firstIndex(where: { $0.id == member }) { link(node, at: index) }
    }

    private mutating func link(_ node: NodeID, at index: Int) {
        guard !members[index].ids.contains(node) else { return }
        members[index].nodes.append(node)
        if members[index].nodes.count > Limits.nodesPerMember { members[index].nodes.removeFirst() }
    }

    /// All IDs under which the given fleet members or nodes could get in: their own, those of the
    /// invite codes that they used, and those of other nodes that used the same codes.
    public func aliases(of ids: Set<NodeID>) -> Set<NodeID> {
        var links: [NodeID: [NodeID]] = [:]
        for member in members {
            for node in member.nodes {
                links[member.id, default: []].append(node)
                links[node, default: []].append(member.id)
            }
        }
        var (found, pending) = (ids, Array(ids))
        while let id = pending.popLast() {
            pending += (links[id] ?? []).filter { found.insert($0).inserted }
        }
        return found
    }

    /// Marks fleet members or nodes as revoked under all their IDs. An ID that the roster lacks is
    /// added, with no expiry because that of its certificate is unknown.
    public mutating func revoke(_ ids: Set<NodeID>) {
        guard !ids.isEmpty else { return }
        for id in ids.subtracting(members.flatMap(\.ids)).sorted() {
            members.append(Member(id: id, name: "", region: "", until: .max))
        }
        let all = aliases(of: ids)
        for index in members.indices where all.contains(members[index].id) {
            members[index].isRevoked = true
        }
    }

    /// Brings a fleet's roster, which may be a restored backup, up to date with the revocation
    /// lists that were signed in the fleet's name. Other lists are ignored.
    public mutating func catchUp(with lists: [Revocations]) {
        let revoked = Set(members.lazy.filter(\.isRevoked).map(\.id))
        let history = RevocationHistory(
            lists.filter { list in
                list.signature.delegation.map { !revoked.contains($0.id) } ?? true
                    && list.isOf(fleet, suite: keys.suite)
            })
        sequence = max(sequence, history.sequence)
        revoke(history.members.union(members.filter(\.isRevoked).map(\.id)))
    }

    /// Signs the fleet's next revocation list. Returns nil if too many members are revoked.
    ///
    /// Expired members are left out only when the list is full, because a restored roster does not
    /// know of later renewals.
    public mutating func signRevocations(at now: UInt64) -> Revocations? {
        let revoked = members.filter(\.isRevoked)
        let choices = [revoked, revoked.filter { $0.until > now }].map { Set($0.flatMap(\.ids)) }
        guard let ids = choices.first(where: { $0.count <= Limits.revokedMemberCount }) else {
            return nil
        }
        // Use the clock, so that even an old copy of the roster produces the newest list.
        sequence = max(sequence + 1, now)
        return Revocations(sequence: sequence, members: ids.sorted(), fleet: signer)
    }
}
