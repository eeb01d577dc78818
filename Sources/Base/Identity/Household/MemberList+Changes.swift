public import Primitives

/// Every change of a member list is a merge, so no field ever goes back.
extension MemberList {
    public mutating func merge(_ other: MemberList) {
        for member in other.members { merge(member) }
        for code in other.codes { merge(code) }
        if (rendezvousRevision, rendezvousSecret ?? .zero)
            < (other.rendezvousRevision, other.rendezvousSecret ?? .zero)
        {
            rendezvousRevision = other.rendezvousRevision
            rendezvousSecret = other.rendezvousSecret
        }
    }

    public mutating func merge(_ other: Member) {
        var own = member(other.id) ?? other
        let (term, otherTerm) = (
            (own.joinedAt, own.code.orZero), (other.joinedAt, other.code.orZero)
        )
        if term < otherTerm
            || term == otherTerm
                && (own.sponsorship?.encoded ?? []).lexicographicallyPrecedes(
                    other.sponsorship?.encoded ?? [])
        {
            (own.joinedAt, own.code) = (other.joinedAt, other.code)
            own.sponsorship = other.sponsorship
        }
        let (rank, otherRank) = (
            (own.revision, own.node.orZero), (other.revision, other.node.orZero)
        )
        if rank < otherRank || rank == otherRank && own.name.precedes(other.name) {
            (own.revision, own.name, own.node) = (other.revision, other.name, other.node)
        }
        (own.leftAt, own.seenAt) = (max(own.leftAt, other.leftAt), max(own.seenAt, other.seenAt))
        own.revokedAt = min(own.revokedAt, other.revokedAt)
        own.flags.formUnion(other.flags)
        own.receipt = max(own.receipt, other.receipt)
        own.confirmedWeight = max(own.confirmedWeight, other.confirmedWeight)
        members.put(own, limit: Limits.listedMemberCount)
    }

    public mutating func merge(_ other: Code) {
        var own = code(other.id) ?? other
        if own.name.precedes(other.name) { own.name = other.name }
        if own.inviter.orZero < other.inviter.orZero { own.inviter = other.inviter }
        own.expiresAt = min(own.expiresAt, other.expiresAt, Self.never)
        own.revokedAt = min(own.revokedAt, other.revokedAt)
        own.confirmedWeight = max(own.confirmedWeight, other.confirmedWeight)
        codes.put(own, limit: Limits.listedCodeCount)
    }

    /// Changes a member's entry, or adds one.
    public mutating func update(member id: NodeID, _ change: (inout Member) -> Void) {
        var entry = member(id) ?? Member(id)
        change(&entry)
        merge(entry)
    }

    public mutating func update(code id: NodeID, _ change: (inout Code) -> Void) {
        var entry = code(id) ?? Code(id)
        change(&entry)
        merge(entry)
    }

    /// Whether two lists admit the same computers under the same names. They may differ in when
    /// members were last seen, and in their receipts, which older nodes drop.
    public func agrees(with other: MemberList) -> Bool {
        withoutSightings.withoutReceipts == other.withoutSightings.withoutReceipts
    }

    /// Whether two lists differ in more than when members were last seen.
    public func differs(from other: MemberList) -> Bool {
        withoutSightings != other.withoutSightings
    }

    private var withoutSightings: MemberList {
        var list = self
        for index in members.indices { list.members[index].seenAt = 0 }
        return list
    }

    // MARK: what members do

    public mutating func join(_ id: NodeID, with code: NodeID?, at now: UInt64) {
        update(member: id) {
            $0.joinedAt = max(now, $0.leftAt, $0.joinedAt + 1)
            ($0.code, $0.sponsorship, $0.seenAt) = (code, nil, now)
        }
    }

    public mutating func leave(_ id: NodeID, at now: UInt64) {
        update(member: id) { $0.leftAt = max(now, $0.joinedAt + 1) }
    }

    public mutating func describe(_ id: NodeID, name: String, node: NodeID?) {
        guard let old = member(id), (old.name, old.node) != (name, node) else { return }
        update(member: id) { ($0.revision, $0.name, $0.node) = (old.revision + 1, name, node) }
    }

    /// Lists a computer that is known from before the list, so that it can be seen and revoked.
    public mutating func remember(_ id: NodeID, name: String, node: NodeID?, seenAt: UInt64) {
        guard entry(ofNode: id) == nil else { return }
        update(member: id) { ($0.name, $0.node, $0.seenAt) = (name, node, seenAt) }
    }

    /// Revokes a code, or a computer together with the code that it joined with and those that it
    /// made. Whoever else has joined with them stays.
    public mutating func revoke(_ id: NodeID, at now: UInt64) {
        let time = revocationTime(now)
        guard code(id) == nil else { return update(code: id) { $0.revokedAt = time } }
        let known = member(id)
        var used = known?.code.map { [$0] } ?? []
        if let known, known.code == nil {
            if mayHoldKey(known) { update(member: id) { $0.flags.insert(.holdsKey) } }
            if !known.flags.contains(.confirmed), known.node != nil {
                used = openCodes(at: now).filter { $0.inviter == nil }.map(\.id)
            }
        }
        for code in used { update(code: code) { $0.revokedAt = time } }
        for id in [id, known?.node ?? id] { update(member: id) { $0.revokedAt = time } }
    }

    /// Applies the revocation lists that the fleet's key has signed.
    public mutating func adopt(_ revoked: Set<NodeID>, at now: UInt64) {
        for member in members where revoked.contains(member.id) && !member.isRevoked {
            update(member: member.id) { [time = revocationTime(now)] in $0.revokedAt = time }
        }
        for code in codes where revoked.contains(code.id) {
            update(code: code.id) { $0.expiresAt = 0 }
        }
    }

    public mutating func setRendezvous(_ secret: Bytes32?) {
        (rendezvousRevision, rendezvousSecret) = (rendezvousRevision + 1, secret)
    }

    /// A time by which all known members had joined, whatever the clocks say.
    private func revocationTime(_ now: UInt64) -> UInt64 {
        min(current.map(\.joinedAt).reduce(now, max), Self.never - 1)
    }

    /// A founder that was never updated has not said that it has the key.
    private func mayHoldKey(_ member: Member) -> Bool {
        !members.contains { $0.flags.contains(.holdsKey) }
            && !current.contains {
                $0.id != member.id && $0.code == nil && $0.flags == .confirmed
            }
    }
}

extension NodeID? {
    fileprivate var orZero: NodeID { self ?? NodeID(.zero) }
}

extension String {
    fileprivate func precedes(_ other: String) -> Bool {
        utf8.lexicographicallyPrecedes(other.utf8)
    }
}
