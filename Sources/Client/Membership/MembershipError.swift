public import Primitives

/// Why this computer can't be in a swarm, or can't change to it.
public enum MembershipError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The options, or the files that stand in for them, are wrong in the way that this says.
    case usage(String)
    /// Only root can change the installed services.
    case needsRoot
    /// The code appoints an administrator.
    case administratorCode
    case otherNode(certified: NodeID, actual: NodeID)
    /// The certificate ended at this Unix time.
    case expired(on: UInt64)
    /// A household's code has expired, or was revoked.
    case codeExpired, codeRevoked
    /// The administrator or enrollment token that issued the certificate was revoked.
    case issuerRevoked
    /// The certificate is valid, but the key of this computer's node was revoked.
    case keyRevoked
    case revoked
    case invalid

    public var description: String {
        func certificate(_ fault: String) -> String {
            "The fleet certificate \(fault). Ask for a new invite code, or run bored leave."
        }
        let invite = "Get a new one with bored invite, on any computer of the fleet."
        return switch self {
        case .usage(let sentence): sentence
        case .needsRoot: "Only root can change this computer's fleet. Run the command with sudo."
        case .administratorCode:
            "This code appoints an administrator. Pass it to bored fleet accept."
        case .otherNode(let certified, let actual):
            certificate("is for node \(certified.short), but this is node \(actual.short)")
        case .expired(let day): certificate("expired on \(dateText(day))")
        case .codeExpired: "This code has expired, by this computer's clock. " + invite
        case .codeRevoked: "This code was revoked. " + invite
        case .issuerRevoked:
            certificate("is from an administrator or an enrollment token that was revoked")
        case .keyRevoked: "This node's key was revoked. " + MembershipStatus.revoked.remedy
        case .revoked: "The fleet certificate was revoked. " + MembershipStatus.revoked.remedy
        case .invalid: certificate("is not valid")
        }
    }
}
