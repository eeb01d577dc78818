public import Identity
public import Primitives

/// Whether a fleet membership holds, is about to end, or has ended. Times are in Unix seconds.
public enum MembershipStatus: Hashable, Sendable {
    case valid(until: UInt64)
    case expiring(until: UInt64, dayCount: Int)
    case expired(on: UInt64)
    case revoked

    /// How many days before a fleet certificate expires the warnings start.
    public static let warningDayCount = 30

    public init(until: UInt64, isRevoked: Bool, at now: UInt64) {
        if isRevoked {
            self = .revoked
        } else if until <= now {
            self = .expired(on: until)
        } else {
            let days = Int((until - now - 1) / 86_400 + 1)
            self =
                days <= Self.warningDayCount
                ? .expiring(until: until, dayCount: days) : .valid(until: until)
        }
    }

    public init(
        _ certificate: Certificate, of node: NodeID, _ history: RevocationHistory, at now: UInt64
    ) {
        let ids = [certificate.member, node, certificate.signature.delegation?.id ?? node]
        let isRevoked = !history.members.isDisjoint(with: ids)
        self.init(until: certificate.until, isRevoked: isRevoked, at: now)
    }

    public var hasEnded: Bool {
        switch self {
        case .valid, .expiring: false
        case .expired, .revoked: true
        }
    }
}
