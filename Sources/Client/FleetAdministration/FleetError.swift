import Identity
public import MeshSession
public import Policies
public import Primitives

/// Why an operator's change to a fleet was refused or did not reach the fleet.
public enum FleetError: Error {
    case noFleetKey
    case administratorRevoked
    case administratorTermEnded(unixSeconds: UInt64)
    /// Only the fleet key itself may do this, and not an administrator.
    case needsFleetKey
    case notAdministratorCode
    /// The data directory holds the key of the fleet with this name.
    case holdsOtherKey(fleetName: String)
    case nameInUse(String)
    /// A revoked key cannot be admitted again.
    case memberRevoked(NodeID)
    /// A name or an ID prefix stands for no member or for several.
    case noSingleMember(String, matchCount: Int)
    case revocationListFull
    case noPaymentTerms
    case paymentConflict(PaymentPlan.Conflict)
    /// The policy was signed by a version whose rules this one can't decode.
    case policyTooNew(sequence: UInt64)
    case noPreviousRules
    case policyUnconfirmed
    case noResponse(BootstrapPeers)
    /// A revocation list was not delivered, because all nodes that responded are on it.
    case onlyRevokedNodes
    case interrupted
}
