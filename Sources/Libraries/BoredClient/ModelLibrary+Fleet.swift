public import BoredInference
import Discovery
import Membership
import Platform
import Primitives
import Store

extension ModelLibrary {
    /// Makes the data directory a member of a fleet, as `bored fleet join` does. It contacts
    /// nobody.
    ///
    /// - Parameter code: an invite code, an admission code or an enrollment token of the fleet.
    public func joinFleet(code: String) throws(BoredError) {
        guard let invitation = try? Invitation(in: code) else {
            throw BoredError(
                .invalidArgument, "The invite code is incomplete or mistyped. Copy it again.")
        }
        let hasJoined = try BoredError.catchingMembership {
            try FleetMembership.join(with: invitation, in: directory)
        }
        guard hasJoined else {
            throw BoredError(
                .invalidArgument,
                "This invite code is not for a fleet. Use one from bored fleet invite.")
        }
    }

    /// The invite code that the data directory has joined a fleet with, and its credentials.
    func fleetMembership() throws -> (Invitation, FleetMembership) {
        guard let invitation = directory.invitation,
            let membership = try FleetMembership(invitation, in: directory)
        else {
            throw BoredError(
                .notAMember, "\(directory.path) has not joined a fleet. Call joinFleet(code:).")
        }
        return (invitation, membership)
    }
}

extension BoredError {
    /// Runs code that reads fleet credentials, and turns its errors into a `BoredError`.
    static func catchingMembership<Value>(_ body: () throws -> Value) throws(BoredError) -> Value {
        do { return try body() } catch let error as MembershipError {
            let reason =
                switch error {
                case .administratorCode: "appoints an administrator, not a member"
                case .otherNode: "is for another computer"
                case .expired, .codeExpired: "has expired"
                case .issuerRevoked, .keyRevoked, .revoked, .codeRevoked: "was revoked"
                case .invalid, .usage, .needsRoot: "is not valid"
                }
            throw BoredError(
                .notAMember,
                "The fleet's invite code \(reason). Ask its administrator for a new one.")
        } catch {
            throw BoredError(error)
        }
    }
}
