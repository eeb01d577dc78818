public import Discovery
public import Identity
import Primitives
public import Store

/// Appoints the keys that act for a fleet's key: administrators and enrollment tokens.
extension Roster {
    /// Throws unless this roster has the fleet key itself, and the name is free.
    public func checkAppointment(of name: String, at now: UInt64) throws(FleetError) {
        guard delegation == nil else { throw .needsFleetKey }
        try requireUnused(name, at: now)
    }

    /// Delegates a role to a new key, lists the key as a member, and returns the code that holds
    /// it. Call `checkAppointment` first.
    public mutating func appoint(
        _ appointee: NodeKeys, as role: Delegation.Role, name: String, region: String, until: UInt64
    ) -> (delegation: Delegation, code: Invitation) {
        let delegation = Delegation(
            to: appointee.signingKey, role: role, region: region, until: until, fleet: keys)
        var code = Invitation(swarm: .fleet(fleet), addresses: [])
        (code.secret, code.delegation) = (appointee.signingSeed, delegation)
        code.isHome = isHome
        if role != .enrollment { code.memberName = self.name }
        members.append(
            Member(id: appointee.id, name: name, region: delegation.region, until: delegation.until)
        )
        return (delegation, code)
    }

    /// The empty roster of the administrator whom a code appoints.
    public static func accepting(_ code: Invitation) throws(FleetError) -> Roster {
        guard let fleet = code.swarm.fleet, let seed = code.secret,
            let delegation = code.delegation, delegation.role == .administrator,
            delegation.isOf(fleet)
        else { throw .notAdministratorCode }
        return Roster(name: code.memberName ?? "", seed: seed, of: fleet, under: delegation)
    }

    /// Takes over the members of an earlier term as administrator of the same fleet.
    public mutating func succeed(_ old: Roster) throws(FleetError) {
        guard old.delegation != nil, old.fleet == fleet else {
            throw .holdsOtherKey(fleetName: old.name)
        }
        (members, sequence) = (old.members, old.sequence)
    }
}
