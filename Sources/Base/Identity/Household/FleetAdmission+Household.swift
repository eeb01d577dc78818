import Primitives

/// Admission to a household's fleet. The member list decides, and a certificate only gets a
/// computer onto it.
extension FleetAdmission {
    /// Whether this computer has joined with a code, and no member has answered yet.
    public var isNewcomer: Bool {
        guard hints != nil, let members, !awaitsList else { return false }
        guard let own = members.member(member.id) else {
            return certificate.code.flatMap(members.code)?.inviter == nil
        }
        return own.sponsorship == nil && own.code == certificate.code
    }

    /// Whether the list is lost, and no witness has sent it yet. Only a member itself says that it
    /// keeps the list, so such an entry shows that one has.
    public var awaitsList: Bool {
        witnesses != nil
            && members?.members.contains { $0.id != member.id && $0.flags.contains(.keepsList) }
                == false
    }

    /// Whether signatures of the fleet's key count. A newcomer goes by who has signed its code.
    public var trustsKey: Bool { members?.trustsKey != false && (!isNewcomer || isCertifiedByKey) }

    /// This member's sponsorship, followed by its sponsor's, and so on.
    var sponsorships: [Sponsorship] {
        guard let members, let own = members.member(member.id)?.sponsorship else { return [] }
        let all = sequence(first: own) { members.member($0.sponsor)?.sponsorship }
        return Array(all.prefix(Limits.sponsorshipCount))
    }

    func holds(_ pass: Pass, for bearer: NodeID, by list: MemberList) -> Bool {
        let (id, signature) = (pass.certificate.member, pass.certificate.signature)
        // A computer's own commands work whatever has become of its membership.
        guard id != member.id else { return true }
        guard calendarSeconds < pass.certificate.until, !isRevoked(id), !isRevoked(bearer),
            pass.certificate.isEnrolled || trusts(signature),
            pass.isOfFleet || pass.certificate.region.isEmpty
        else { return false }
        if awaitsList { return witnesses?.contains(bearer) == true }
        if isHinted(id, list) { return true }
        if isNewcomer, hints?.expiresAt != nil { return false }
        let code = pass.certificate.code.flatMap(list.code)
        if list.standing(of: id) == .member {
            // Before there were lists, revoking a code was meant to shut out its computers.
            return list.member(id)?.flags.contains(.confirmed) == true
                || trusts(signature) && code?.expiresAt != 0
                || code?.revokedAt ?? MemberList.never < MemberList.never
        }
        if isSponsored(pass, list) { return true }
        guard trusts(signature) else { return false }
        if let code { return list.isOpen(code, at: calendarSeconds) }
        return pass.isOfFleet && trustsKey && signature.delegation?.needsListing != true
    }

    private func isRevoked(_ id: NodeID) -> Bool {
        revocations.members.contains(id)
            || members?.member(id)?.isRevoked == true
            || isNewcomer && hints?.isRevoked(id) == true
    }

    private func isHinted(_ id: NodeID, _ list: MemberList) -> Bool {
        hints?.isMember(id) == true && (isNewcomer || list.member(id) == nil)
    }

    /// Whether a pass's sponsors lead to a member, through nobody who is known to be gone.
    private func isSponsored(_ pass: Pass, _ list: MemberList) -> Bool {
        var id = pass.certificate.member
        guard let first = pass.sponsorships.first,
            !list.isVoid(joiningAt: first.joinedAt, with: pass.certificate.code)
        else { return false }
        for sponsorship in pass.sponsorships {
            if let known = list.member(id), sponsorship.joinedAt <= known.joinedAt { return false }
            id = sponsorship.sponsor
            guard !isRevoked(id) else { return false }
            if list.standing(of: id) == .member || isHinted(id, list) { return true }
        }
        return false
    }

    // MARK: listing

    /// Lists this computer, which has just been given its code, unless it is a member already.
    public mutating func joinList() {
        guard let list = members else { return }
        let isKnown =
            list.member(member.id)?.code == certificate.code || certificate.code == nil
            || certificate.code.flatMap(list.code) != nil || hints?.isMember(member.id) == true
        if list.standing(of: member.id) != .member || !isKnown {
            members?.join(member.id, with: certificate.code, at: calendarSeconds)
        }
        confirmSelf()
    }

    /// Completes this computer's entry, or adds it in a fleet from before there were lists.
    public mutating func confirmSelf() {
        confirm(certificate, isOfFleet: isCertifiedByKey)
        members?.update(member: member.id) { $0.flags.insert(.keepsList) }
    }

    /// Lists a connected peer that has not listed itself. When it joined stays unknown: a guess
    /// could fall after the revocation of its code.
    public mutating func list(_ pass: Pass) {
        guard pass.certificate.member != member.id, !isNewcomer else { return }
        confirm(pass.certificate, isOfFleet: pass.isOfFleet)
    }

    private mutating func confirm(_ certificate: Certificate, isOfFleet: Bool) {
        members?.update(member: certificate.member) {
            if $0.flags.insert(.confirmed).inserted { $0.code = certificate.code }
        }
        guard certificate.isEnrolled, isOfFleet, let token = certificate.signature.delegation,
            !token.needsListing
        else { return }
        members?.update(code: token.id) { $0.expiresAt = token.until }
    }

    /// Sponsors the members that have no sponsor yet.
    public mutating func sponsorMembers() {
        guard let list = members, list.standing(of: member.id) == .member, !isNewcomer else {
            return
        }
        for other in list.members
        where other.sponsorship == nil && other.id != member.id
            && other.flags.contains(.keepsList) && list.standing(of: other.id) == .member
        {
            let word = Sponsorship(of: other.id, joinedAt: other.joinedAt, in: fleet, by: member)
            members?.update(member: other.id) { $0.sponsorship = word }
        }
    }
}

extension MemberList {
    /// Lists a new code, and returns what it has to carry besides its key.
    ///
    /// - Parameters:
    ///   - signer: The fleet's key if it is at hand, so that older nodes take the code too.
    ///   - lifetime: The seconds for which it admits computers, or nil for a lasting code.
    public mutating func addCode(
        _ key: NodeKeys, named name: String, by inviter: NodeKeys, signer: NodeKeys?,
        lifetime: UInt64?, at now: UInt64
    ) -> (Delegation, MemberHints) {
        // Older nodes end a membership with its code's delegation, so that outlasts the code.
        let until =
            (now / 86_400 + Delegation.householdDayCount) * 86_400 + (lifetime == nil ? 0 : 1)
        let expiresAt = lifetime.map { now + $0 }
        update(code: key.id) {
            ($0.name, $0.inviter, $0.expiresAt) = (name, inviter.id, expiresAt ?? until)
        }
        return (
            Delegation(
                to: key.signingKey, role: .enrollment, until: until, fleet: signer ?? inviter),
            MemberHints(of: self, from: inviter.id, expiresAt: expiresAt)
        )
    }
}

extension Delegation {
    /// How long a household's certificates last. Nobody renews them.
    public static let householdDayCount: UInt64 = 36_500

    /// Whether an end is so far away that it stands for none.
    public static func isLasting(until: UInt64, at now: UInt64) -> Bool {
        until > now + householdDayCount / 2 * 86_400
    }

    /// Whether this is a code that expires at a time which only the member list has.
    public var needsListing: Bool { role == .enrollment && until % 2 == 1 }
}
