import Identity
import Platform
import Primitives
public import Statements
public import Store
import Wire

/// What an operator reads from the data directory that holds a fleet's key.
extension DataDirectory {
    /// The fleet's key and member list, with all revocations that this data directory knows of.
    /// Throws if no fleet was created here, or if the administrator's term is over.
    public func currentRoster(at now: UInt64) throws -> Roster {
        guard var roster = try roster() else { throw FleetError.noFleetKey }
        roster.catchUp(with: Self.revocations(in: path))
        guard let own = roster.delegation else { return roster }
        guard !roster.members.contains(where: { $0.id == own.id && $0.isRevoked }) else {
            throw FleetError.administratorRevoked
        }
        guard own.until > now else {
            throw FleetError.administratorTermEnded(unixSeconds: own.until)
        }
        return roster
    }

    /// Opens the fleet's collected vouchers. Throws if its policy has no terms of payment.
    public func books(of roster: Roster) throws -> FleetBooks {
        guard let terms = Self.policy(of: roster.fleet, in: path)?.payment else {
            throw FleetError.noPaymentTerms
        }
        return try FleetBooks(in: path, fleet: roster.fleet, terms: terms)
    }
}
