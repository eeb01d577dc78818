internal import Circle
public import Identity
internal import Policies
public import Primitives
internal import Reachability
internal import Sessions
internal import Wire

/// Connects a household's member list to a node's sessions, its circle and its driver.
extension Node {
    /// Nil outside a household's fleet.
    public var memberList: MemberList? { sessions.admission?.members }

    /// This node's credentials, and what it knows of its fleet's members.
    public var admission: FleetAdmission? { sessions.admission }

    /// The connected peers that have confirmed having this node's member list.
    public var memberListHolders: [NodeID] { memberLists.agreeingPeers }

    public var isMemberListSettled: Bool { memberLists.isSettled }

    /// Merges a list that this computer's owner has changed, and sends it to all peers.
    public mutating func publish(_ list: MemberList, at now: Instant, into outbox: inout Outbox) {
        sessions.admission?.members?.merge(list)
        announceMembers(at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Takes a member's word that this computer was revoked, as it would take that member's list.
    mutating func noteOwnRevocation(at now: Instant, into outbox: inout Outbox) {
        guard let own = admission, own.members?.member(own.member.id)?.isRevoked == false else {
            return
        }
        sessions.admission?.members?.revoke(own.member.id, at: own.calendarSeconds)
        announceMembers(at: now, into: &outbox)
    }

    mutating func receive(
        memberList bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        let sender = certificate(of: peer).map {
            (member: $0.member, isClient: sessions.record(of: peer)?.isTransient != false)
        }
        let events = memberLists.receive(
            bytes, from: peer, sender: sender, &sessions.admission, at: now)
        apply(events, at: now, into: &outbox)
    }

    func hasDeparted(_ node: NodeID) -> Bool { admission?.hasDeparted(node) == true }

    /// Whether a message from a peer may carry the fleet key's signature. Older nodes still listen
    /// to a key that was stolen with its computer.
    func takesSignatures(from peer: NodeID) -> Bool {
        admission?.trustsKey != false
            || sessions.record(of: peer)?.capabilities.contains(.keepsMemberList) == true
    }

    mutating func greetMember(_ peer: NodeRecord, at now: Instant, into outbox: inout Outbox) {
        guard memberList != nil, let pass = sessions.pass(of: peer.id) else { return }
        if peer.capabilities.contains(.keepsMemberList) {
            apply(memberLists.peerEstablished(peer.id, sessions.admission), at: now, into: &outbox)
        } else if !isTransient, !peer.isTransient || pass.certificate.isEnrolled {
            sessions.admission?.list(pass)
        }
        noteSighting(of: peer.id)
        announceMembers(at: now, into: &outbox)
    }

    /// Notes who is running. A node that serves the fleet is listed, whether it asks or not.
    mutating func tendMemberList(at now: Instant, into outbox: inout Outbox) {
        guard memberList != nil else { return }
        forgetClosedMembers()
        for peer in sessions.establishedPeers where !isTransient {
            if sessions.record(of: peer)?.isTransient == false, let pass = sessions.pass(of: peer) {
                sessions.admission?.list(pass)
            }
            noteSighting(of: peer)
        }
        for member in circle.members { describe(member) }
        announceMembers(at: now, into: &outbox)
    }

    /// Remembers where the household's nodes are, and tries the addresses of missing ones.
    mutating func seekMissingMembers(at now: Instant, into outbox: inout Outbox) {
        guard let list = memberList, !isTransient, !isLeaving else { return }
        let members = Set(list.current.compactMap(\.node))
        let states = knownStates.filter { members.contains($0.state.id) }
        if directory.household.update(members: members, records: states.map(\.record)) {
            deadlines.seeds = now
        }
        guard !isLineSpared, !hasDeparted(id) else { return }
        let running = isAlone ? [] : states.filter { $0.state.presence != .leaving }.map(\.state.id)
        let due = directory.household.takeDue(
            besides: Set(running + sessions.establishedPeers), at: now)
        for address in due where !reachability.isLocal(address) {
            sessions.inquire(address, at: now, into: &outbox)
        }
    }

    mutating func forgetClosedMembers() {
        guard memberList != nil else { return }
        memberLists.forgetPeers { [open = Set(sessions.establishedPeers)] in !open.contains($0) }
    }

    /// Lists the name of a connected node that is too old to do so itself.
    mutating func describe(_ node: CircleMember) {
        guard let id = certificate(of: node.id)?.member, let listed = memberList?.member(id),
            !listed.flags.contains(.keepsList), listed.node == nil
        else { return }
        sessions.admission?.members?.describe(id, name: node.name, node: node.id)
    }

    private mutating func noteSighting(of peer: NodeID) {
        guard let id = certificate(of: peer)?.member, memberList?.member(id) != nil else { return }
        sessions.admission?.members?.update(member: id) { [stock] in $0.seenAt = stock.unixSeconds }
    }

    mutating func announceMembers(at now: Instant, into outbox: inout Outbox) {
        apply(memberLists.announce(&sessions.admission, at: now), at: now, into: &outbox)
    }
}
