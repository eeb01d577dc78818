import Discovery
import Identity
import Platform
import Primitives
import Runtime
import Store

/// This machine's credentials for a fleet, and the revocations that it knows of.
struct FleetMembership {
    private(set) var certificate: Certificate
    let fleet: Fleet
    let member: NodeKeys
    private let revocations: [Revocations]

    /// Reads the fleet credentials in an invite code. Returns nil if it has none.
    ///
    /// - Parameter nonce: The proof-of-work nonce of the key in the code, if that is a node's key.
    init?(_ invitation: Invitation, nonce: UInt64 = 0, in directory: DataDirectory) throws {
        let invitation = try invitation.enrolling { try directory.keys().id }
        guard let fleet = Fleet(swarm: invitation.swarm), let issued = invitation.certificate
        else { return nil }
        self.fleet = fleet
        member =
            try invitation.secret.map {
                NodeKeys(signingSeed: $0, agreementSecret: .zero, puzzleNonce: nonce)
            } ?? directory.keys()
        let folders = [directory.path, ControlClient.service.path]
        revocations = folders.flatMap { DataDirectory.revocations(in: $0) }
        certificate = issued
        var door = uncheckedDoor(for: member.id)
        for renewed in folders.compactMap(DataDirectory.renewedCertificate) { door.renew(renewed) }
        certificate = door.certificate
    }

    /// Whether this machine's fleet membership holds now, for the node with this ID.
    func status(of node: NodeID?) -> MembershipStatus {
        let door = uncheckedDoor(for: node ?? member.id)
        return MembershipStatus(
            certificate, of: node ?? member.id, door.revocations, at: door.calendarSeconds)
    }

    /// Sets up admission control for a fleet. Throws if the certificate does not admit this
    /// machine.
    func door(for bearer: NodeID) throws -> FleetAdmission {
        let door = uncheckedDoor(for: bearer)
        guard door.admits(door.pass, of: bearer) == nil else { return door }
        let reason =
            switch status(of: bearer) {
            case _ where member.id != certificate.member:
                "is for node \(certificate.member.short), but this is node \(member.id.short)"
            case .expired: "expired on \(Day.text(certificate.until))"
            case .revoked where !door.trusts(certificate.signature):
                "is from an administrator or an enrollment token that was revoked"
            case .revoked where !door.revocations.members.contains(certificate.member):
                "is valid, but this node's key was revoked. Delete the file 'key' in its data "
                    + "directory to get a new one"
            case .revoked: "was revoked"
            case .valid, .expiring: "is not valid"
            }
        throw CommandError(
            "The fleet certificate \(reason). Ask the holder of the fleet key for a new invite "
                + "code, or run bored fleet leave.")
    }

    private func uncheckedDoor(for bearer: NodeID) -> FleetAdmission {
        var door = FleetAdmission(
            fleet, certificate: certificate, member: member, bearer: bearer,
            calendarSeconds: WallTime.now().seconds)
        for list in revocations { door.take(list) }
        return door
    }
}

extension Invitation {
    /// Turns an enrollment token into an invite code with a certificate for one node's own key.
    /// Other codes are returned as they are, except an administrator's, which is an error.
    func enrolling(_ node: () throws -> NodeID) throws -> Invitation {
        guard let delegate, let delegation else { return self }
        guard delegation.role == .enrollment else {
            throw UsageError("This code appoints an administrator. Pass it to bored fleet accept.")
        }
        var own = Invitation(swarm: swarm, addresses: addresses)
        own.certificate = Certificate(
            member: try node(), region: delegation.region, until: delegation.until, fleet: delegate)
        return own
    }
}
