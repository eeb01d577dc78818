import Identity
import Platform
import Policies
import Primitives
import Runtime
public import Statements
public import Store
import Trust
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

    /// The names and owners of a fleet's members.
    public func statementStyle(of roster: Roster) throws -> StatementStyle {
        let owners = try owners(of: roster.members)
        let gateways = Self.policies(of: roster.fleet, in: path).terms?.details?.names ?? [:]
        let names = roster.members.filter { !$0.name.isEmpty }.map { ($0.id, $0.name) }
        var style = StatementStyle(names: gateways.merging(names) { $1 }, owners: owners)
        style.convicted = try convictedMembers(of: roster).mapValues(\.seconds)
        return style
    }

    /// Opens the fleet's collected vouchers. Throws if its policy has no terms of payment.
    public func books(of roster: Roster) throws -> FleetBooks {
        guard let terms = Self.policies(of: roster.fleet, in: path).terms else {
            throw FleetError.noPaymentTerms
        }
        let wereLost = isLost("books.db")
        let books = try FleetBooks(in: path, fleet: roster.fleet, terms: terms)
        if wereLost {
            try books.noteRestored(on: CalendarDay(unixSeconds: SystemClock.wallSeconds()))
        }
        try leaveTrace(of: "books.db")
        return books
    }
}
