public import Discovery
public import Identity
import MeshNode
import Platform
public import Primitives
public import Runtime
import Sessions
public import Store

/// This machine's credentials for a fleet, and the revocations that it knows of.
public struct FleetMembership {
    public private(set) var certificate: Certificate
    public let fleet: Fleet
    public let member: NodeKeys
    private let revocations: [Revocations]

    /// Reads the fleet credentials in an invite code. Returns nil if it has none.
    ///
    /// - Parameter nonce: The proof-of-work nonce of the key in the code, if that is a node's key.
    public init?(_ invitation: Invitation, nonce: UInt64 = 0, in directory: DataDirectory) throws {
        let invitation = try invitation.enrolling { try directory.keys().id }
        guard let fleet = Fleet(swarm: invitation.swarm), let issued = invitation.certificate
        else { return nil }
        self.fleet = fleet
        member =
            try invitation.secret.map {
                NodeKeys(signingSeed: $0, agreementSecret: .zero, puzzleNonce: nonce)
            } ?? directory.keys()
        let paths = [directory.path, Installation.path]
        revocations = paths.flatMap { DataDirectory.revocations(in: $0) }
        certificate = issued
        var admission = uncheckedAdmission(for: member.id)
        for renewed in paths.compactMap(DataDirectory.renewedCertificate) {
            admission.renew(renewed)
        }
        certificate = admission.certificate
    }

    /// Whether this machine's fleet membership holds now, for the node with this ID.
    public func status(of node: NodeID?) -> MembershipStatus {
        let admission = uncheckedAdmission(for: node ?? member.id)
        return MembershipStatus(
            certificate, of: node ?? member.id, admission.revocations, at: admission.calendarSeconds
        )
    }

    /// Sets up admission control for a fleet. Throws if the certificate does not admit this
    /// machine.
    public func admission(for bearer: NodeID) throws(MembershipError) -> FleetAdmission {
        let admission = uncheckedAdmission(for: bearer)
        guard admission.admits(admission.pass, of: bearer) == nil else { return admission }
        throw switch status(of: bearer) {
        case _ where member.id != certificate.member:
            .otherNode(certified: certificate.member, actual: member.id)
        case .expired: .expired(on: certificate.until)
        case .revoked where !admission.trusts(certificate.signature): .issuerRevoked
        case .revoked where !admission.revocations.members.contains(certificate.member): .keyRevoked
        case .revoked: .revoked
        case .valid, .expiring: .invalid
        }
    }

    /// Gives a node the credentials that prove its membership.
    public func apply(to loop: inout NodeLoopSettings, for bearer: NodeID) throws(MembershipError) {
        loop.node.sessions.door = try admission(for: bearer)
        loop.node.region = certificate.region
    }

    /// Saves a fleet's invite code in a data directory, if it admits that directory's node. Returns
    /// false, and saves nothing, if the code has no credentials.
    public static func join(with code: Invitation, in directory: DataDirectory) throws -> Bool {
        let invitation = try code.enrolling { try directory.keys().id }
        guard let membership = try FleetMembership(invitation, in: directory) else { return false }
        _ = try membership.admission(for: try directory.keys().id)
        try directory.keep(invitation)
        return true
    }

    private func uncheckedAdmission(for bearer: NodeID) -> FleetAdmission {
        var admission = FleetAdmission(
            fleet, certificate: certificate, member: member, bearer: bearer,
            calendarSeconds: WallTime.now().seconds)
        for list in revocations { admission.take(list) }
        return admission
    }
}

extension Invitation {
    /// Turns an enrollment token into an invite code with a certificate for one node's own key.
    /// Other codes are returned as they are, except an administrator's, which is an error.
    public func enrolling(_ node: () throws -> NodeID) throws -> Invitation {
        guard let delegate, let delegation else { return self }
        guard delegation.role == .enrollment else {
            throw MembershipError.administratorCode
        }
        var own = Invitation(swarm: swarm, addresses: addresses)
        (own.isHome, own.rendezvousSecret) = (isHome, rendezvousSecret)
        own.certificate = Certificate(
            member: try node(), region: delegation.region, until: delegation.until, fleet: delegate)
        return own
    }
}

/// Why an invite code does not admit this computer to its fleet.
public enum MembershipError: Error, Hashable, Sendable {
    /// The code appoints an administrator.
    case administratorCode
    case otherNode(certified: NodeID, actual: NodeID)
    /// The certificate ended at this Unix time.
    case expired(on: UInt64)
    /// The administrator or enrollment token that issued the certificate was revoked.
    case issuerRevoked
    /// The certificate is valid, but the key of this computer's node was revoked.
    case keyRevoked
    case revoked
    case invalid
}
