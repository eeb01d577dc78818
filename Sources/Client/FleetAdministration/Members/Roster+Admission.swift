public import Discovery
public import Identity
public import Primitives
public import Store

/// Admits, finds and revokes a fleet's members. Times are in Unix seconds.
extension Roster {
    /// Adds a node to the member list and issues its certificate. A node that is a member under any
    /// ID keeps its name and region unless new ones are given.
    public mutating func admit(
        _ id: NodeID, name: String?, region: String?, until: UInt64, at now: UInt64
    ) throws(FleetError) -> Invitation {
        // A node that takes a member's name is that member, so that the name revokes both.
        for member in members(named: name ?? "") where !member.isRevoked && member.until > now {
            link(id, to: member.id)
        }
        let own = members.first { $0.id == id }
        let related = members.filter { $0.ids.contains(id) }
        guard !related.contains(where: \.isRevoked) else { throw .memberRevoked(id) }
        let known = own ?? related.last
        let region = region ?? known?.region ?? ""
        var member = Member(
            id: id, name: name ?? known?.name ?? "", region: region,
            until: max(until, own?.until ?? 0))
        member.nodes = own?.nodes ?? []
        members.removeAll { $0.id == id }
        members.append(member)
        var invitation = Invitation(swarm: .fleet(fleet), addresses: [])
        invitation.isHome = isHome
        invitation.memberName = member.name.isEmpty ? nil : member.name
        invitation.certificate = Certificate(
            member: id, region: region, until: until, fleet: signer)
        return invitation
    }

    /// Makes a computer that has a new key replace its earlier entries. Revoking it still revokes
    /// the earlier keys.
    public mutating func mergeNamesakes(into id: NodeID) {
        let name = members.first { $0.id == id }?.name ?? ""
        let earlier = members(named: name).filter { $0.id != id && $0.nodes.contains(id) }
        for old in earlier.flatMap(\.ids) { link(old, to: id) }
        members.removeAll { member in earlier.contains { $0.id == member.id } }
    }

    /// Lists a computer that has enrolled by itself under the name that it goes by.
    mutating func name(_ id: NodeID, _ name: String) {
        guard name.utf8.count <= Limits.clientNameByteCount else { return }
        if let index = members.firstIndex(where: { $0.ids.contains(id) }) {
            if members[index].name.isEmpty { members[index].name = name }
        } else {
            members.append(Member(id: id, name: name, region: "", until: .max))
        }
    }

    /// Gives a member a name that no other current member has.
    public mutating func rename(_ ids: Set<NodeID>, to name: String, at now: UInt64)
        throws(FleetError)
    {
        for index in members.indices where ids.contains(members[index].id) {
            members[index].name = ""
        }
        try requireUnused(name, at: now)
        for index in members.indices where ids.contains(members[index].id) {
            members[index].name = name
        }
    }

    /// An invite code that admits the holder of `secret` for a day, without listing it as a member.
    public func temporaryInvitation(secret: Bytes32, at now: UInt64) -> Invitation {
        var invitation = Invitation(swarm: .fleet(fleet), addresses: [])
        (invitation.secret, invitation.isHome) = (secret, isHome)
        invitation.certificate = Certificate(
            member: NodeKeys(onlySigningWith: secret).id, region: "", until: now + 86_400,
            fleet: signer)
        return invitation
    }

    /// Marks members as revoked, and signs the new revocation list.
    public mutating func signRevocation(of ids: Set<NodeID>, at now: UInt64) throws(FleetError)
        -> Revocations
    {
        revoke(ids)
        guard let list = signRevocations(at: now) else { throw .revocationListFull }
        return list
    }

    /// Throws if a member that is neither expired nor revoked has this name.
    public func requireUnused(_ name: String, at now: UInt64) throws(FleetError) {
        guard members(named: name).contains(where: { !$0.isRevoked && $0.until > now }) else {
            return
        }
        throw .nameInUse(name)
    }

    /// All IDs of the one fleet member that a name or an ID prefix stands for. A full ID needs no
    /// entry in the roster, which may be a backup from before the member joined.
    public func ids(meantBy word: String, at now: UInt64) throws(FleetError) -> Set<NodeID> {
        let named = members(named: word)
        // A name can be used again once its member has expired or been revoked.
        let current = named.filter { !$0.isRevoked && $0.until > now }
        var ids = Set((current.isEmpty ? named.suffix(1) : current).map(\.id))
        if let bytes = Bytes32(hexadecimal: word) {
            ids.insert(NodeID(bytes))
        } else if word.count >= 8 {
            ids.formUnion(members.flatMap(\.ids).filter { $0.description.hasPrefix(word) })
        }
        let matches = Set(ids.map { aliases(of: [$0]) })
        guard let match = matches.first, matches.count == 1 else {
            throw .noSingleMember(word, matchCount: matches.count)
        }
        return match
    }

    /// The fleet members with this name, ignoring case. No member matches the empty name.
    public func members(named name: String) -> [Member] {
        name.isEmpty ? [] : members.filter { $0.name.lowercased() == name.lowercased() }
    }
}
