import Circle
public import Discovery
public import Identity
import MeshNode
import Platform
public import Primitives
public import Runtime
import Sessions
public import Store

/// This computer's credentials for a fleet, and what it has saved about the other members.
public struct FleetMembership {
    public let fleet: Fleet
    public let member: NodeKeys
    public private(set) var certificate: Certificate
    /// Nil unless the fleet is one household's.
    public private(set) var list: MemberList?
    private let hints: MemberHints?
    private let revocations: [Revocations]
    private var witnesses: [NodeID]?

    /// Reads the fleet credentials in an invite code. Returns nil if it has none.
    ///
    /// - Parameters:
    ///   - nonce: The proof-of-work nonce of the key in the code, if that is a node's key.
    ///   - isVisitor: Whether the code is used for one command, which makes nobody a member.
    public init?(
        _ code: Invitation, nonce: UInt64 = 0, isVisitor: Bool = false, in directory: DataDirectory
    ) throws {
        let invitation = try code.enrolling { try directory.keys().id }
        guard let fleet = invitation.swarm.fleet, let issued = invitation.certificate else {
            return nil
        }
        (self.fleet, certificate, hints) = (fleet, issued, invitation.hints)
        member =
            try invitation.secret.map {
                NodeKeys(signingSeed: $0, agreementSecret: .zero, puzzleNonce: nonce)
            } ?? directory.keys()
        let paths = [directory.path, Installation.path]
        revocations = paths.flatMap { DataDirectory.revocations(in: $0) }
        var admission = uncheckedAdmission(for: member.id)
        for renewed in paths.compactMap(DataDirectory.renewedCertificate) {
            admission.renew(renewed)
        }
        certificate = admission.certificate
        guard invitation.isHome else { return }
        list = MemberList(of: fleet, savedIn: directory, as: isVisitor ? nil : member.id)
        guard !isVisitor else { return }
        if AccessAudit(of: directory.path).hasLostList {
            // A node drops a computer's inventory as soon as that is out of the fleet.
            witnesses = DataDirectory.inventories(in: directory.path)?.inventories.map(\.node) ?? []
        }
        admission.members = list
        admission.confirmSelf()
        list = admission.members
        // Only the founder admits itself, and so has nobody to contact.
        if !issued.isEnrolled, invitation.secret == nil, invitation.addresses.isEmpty {
            list?.update(member: member.id) { $0.flags.insert(.holdsKey) }
        }
    }

    /// Whether this computer's membership holds now, for the node with this ID.
    public func status(of node: NodeID?) -> MembershipStatus {
        MembershipStatus(uncheckedAdmission(for: node ?? member.id), of: node ?? member.id)
    }

    /// Sets up admission control for a fleet. Throws if the certificate does not admit this
    /// computer.
    public func admission(for bearer: NodeID) throws(MembershipError) -> FleetAdmission {
        let admission = uncheckedAdmission(for: bearer)
        switch MembershipStatus(admission, of: bearer) {
        case _ where member.id != certificate.member:
            throw .otherNode(certified: certificate.member, actual: member.id)
        case .expired: throw .expired(on: certificate.until)
        case .revoked where !admission.trusts(certificate.signature): throw .issuerRevoked
        case .revoked where !admission.revocations.members.contains(member.id): throw .keyRevoked
        case .revoked: throw .revoked
        case .valid, .expiring, .listed, .delisted: break
        }
        guard admission.admits(admission.pass, of: bearer) != nil else { throw .invalid }
        if list?.member(member.id) == nil { try checkCode() }
        return admission
    }

    /// Gives a node the credentials that prove its membership.
    public func apply(to loop: inout NodeLoopSettings, for bearer: NodeID) throws(MembershipError) {
        loop.node.sessions.door = try admission(for: bearer)
        loop.node.region = certificate.region
        loop.node.circle.isHome = list != nil
    }

    /// Saves a fleet's invite code in a data directory, if it admits that directory's node. Returns
    /// false, and saves nothing, if the code has no credentials.
    public static func join(with code: Invitation, in directory: DataDirectory) throws -> Bool {
        let wasOutside = directory.invitation?.swarm != code.swarm
        guard try enlist(with: code, in: directory, wasOutside: wasOutside) else { return false }
        try directory.keep(code.enrolling { try directory.keys().id })
        try AccessAudit.discardLostFiles(in: directory.path)
        return true
    }

    /// Checks a code, and puts a data directory on its household's list. A key that was revoked is
    /// replaced first, because whoever has a copy of it must stay out.
    ///
    /// - Parameter wasOutside: Whether it has left. Its list lacks that if its node was off.
    @discardableResult
    public static func enlist(
        with code: Invitation, in directory: DataDirectory, wasOutside: Bool = false
    ) throws -> Bool {
        guard let own = try FleetMembership(code, isVisitor: true, in: directory) else {
            return false
        }
        let (id, standing) = (own.member.id, own.list?.standing(of: own.member.id))
        if wasOutside || standing != .member || own.list?.member(id)?.code != code.delegation?.id {
            try own.checkCode()
        }
        let isRevoked =
            standing == .revoked || code.hints?.isRevoked(id) == true
            || own.uncheckedAdmission(for: id).revocations.members.contains(id)
        if isRevoked, code.isHome {
            guard code.hints != nil, case .enrollment = code.kind else {
                throw MembershipError.codeRevoked
            }
            // A thief may have changed its list, which must not reach the others.
            try directory.retireKey(of: own.fleet)
            return try enlist(with: code, in: directory)
        }
        var admission = try own.admission(for: directory.keys().id)
        if wasOutside, standing == .member {
            admission.members?.leave(id, at: SystemClock.wallSeconds())
        }
        admission.joinList()
        guard var list = admission.members else { return true }
        if list.member(id)?.name.isEmpty == true {
            list.describe(id, name: code.computerName, node: nil)
        }
        try directory.keep(list, of: own.fleet, as: id)
        return true
    }

    /// Throws if this computer can tell that a household's code admits nobody.
    private func checkCode() throws(MembershipError) {
        if let list, let code = certificate.code.flatMap(list.code), list.isRevoked(code) {
            throw .codeRevoked
        }
        if hints?.expiresAt ?? .max <= SystemClock.wallSeconds() { throw .codeExpired }
    }

    private func uncheckedAdmission(for bearer: NodeID) -> FleetAdmission {
        var admission = FleetAdmission(
            fleet, certificate: certificate, member: member, bearer: bearer,
            calendarSeconds: WallTime.now().seconds)
        (admission.members, admission.hints, admission.witnesses) = (list, hints, witnesses)
        for list in revocations { admission.take(list) }
        return admission
    }
}

extension MemberList {
    /// What a data directory and the installed service have saved of a household's list.
    ///
    /// - Parameter member: Leaves out a copy that lacks this member, and so is from before the
    ///   computer was revoked.
    public init(of fleet: Fleet, savedIn directory: DataDirectory, as member: NodeID? = nil) {
        self.init()
        for folder in [directory.path, Installation.path] {
            guard let saved = DataDirectory.members(of: fleet, in: folder) else { continue }
            if member.map({ saved.member($0) != nil }) ?? true { merge(saved) }
        }
    }
}
