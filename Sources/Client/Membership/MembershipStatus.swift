public import Identity
public import Primitives
import Store

/// Whether a fleet membership holds, is about to end, or has ended. Times are in Unix seconds.
public enum MembershipStatus: Hashable, Sendable {
    case valid(until: UInt64)
    case expiring(until: UInt64, dayCount: Int)
    case expired(on: UInt64)
    case revoked
    /// The computer is on its household's member list, with no end.
    case listed
    /// It was taken off that list. It still serves its own users.
    case delisted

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

    public init(_ admission: FleetAdmission, of node: NodeID) {
        let (until, now) = (admission.certificate.until, admission.calendarSeconds)
        let isRevoked = admission.isRevoked(as: node)
        self.init(until: until, isRevoked: isRevoked, at: now)
        guard admission.members?.member(admission.member.id) != nil else { return }
        if isRevoked {
            self = .delisted
        } else if Delegation.isLasting(until: until, at: now) {
            self = .listed
        }
    }

    /// Whether the fleet's nodes refuse this computer's commands, its own node included.
    public var hasEnded: Bool {
        switch self {
        case .valid, .expiring, .listed, .delisted: false
        case .expired, .revoked: true
        }
    }

    /// The state of this computer's fleet membership, for the node's log and `bored doctor`.
    public var sentence: String {
        switch self {
        case .listed: "This computer is on its fleet's member list."
        case .delisted: "This computer was revoked, or has left its fleet. It serves only you."
        case .valid(let until): "The membership is valid until \(dateText(until))."
        case .expiring(let until, let days):
            "The membership expires on \(dateText(until)), "
                + "within \(days == 1 ? "1 day" : "\(days) days")."
        case .expired(let day):
            "The membership expired on \(dateText(day)), so other members refuse this computer."
        case .revoked: "The membership was revoked, so other members refuse this computer."
        }
    }

    /// What to do about a fleet membership that is ending or has ended; empty otherwise.
    public var remedy: String {
        switch self {
        case .valid, .listed: ""
        case .delisted: "To come back, run bored join with a new code. Otherwise, run bored leave."
        case .expiring: "To renew it, have an administrator run bored fleet renew."
        case .expired:
            "To renew it, run bored fleet admit NODE where the fleet key is, with the ID from "
                + "bored key. Then pass the code to bored fleet join here."
        case .revoked:
            "Run bored leave. To come back, also delete "
                + (Installation.isPresent
                    ? Installation.path + "/key" : "'key' in the data directory")
                + ", restart the node, and join with a new invite code."
        }
    }
}
