import Identity
import MeshNode
import Platform
import Primitives

/// Whether a fleet membership holds, is about to end, or has ended. Times are in Unix seconds.
enum MembershipStatus: Hashable {
    case valid(until: UInt64)
    case expiring(until: UInt64, dayCount: Int)
    case expired(on: UInt64)
    case revoked

    /// How many days before a fleet certificate expires the warnings start.
    static let warningDayCount = 30

    init(until: UInt64, isRevoked: Bool, at now: UInt64) {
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

    init(_ certificate: Certificate, of node: NodeID, _ history: RevocationHistory, at now: UInt64)
    {
        let ids = [certificate.member, node, certificate.signature.delegation?.id ?? node]
        let isRevoked = !history.members.isDisjoint(with: ids)
        self.init(until: certificate.until, isRevoked: isRevoked, at: now)
    }

    var hasEnded: Bool {
        switch self {
        case .valid, .expiring: false
        case .expired, .revoked: true
        }
    }

    /// The state of a fleet membership as a cell of `bored fleet list`.
    var listed: String {
        switch self {
        case .valid(let until): "until \(Day.text(until))"
        case .expiring(let until, let days): "until \(Day.text(until)) (\(counted(days, "day")))"
        case .expired(let day): "expired \(Day.text(day))"
        case .revoked: "revoked"
        }
    }

    /// The state of this computer's fleet membership, for the node's log and `bored doctor`.
    var sentence: String {
        switch self {
        case .valid(let until): "The membership is valid until \(Day.text(until))."
        case .expiring(let until, let days):
            "The membership expires on \(Day.text(until)), within \(counted(days, "day"))."
        case .expired(let day):
            "The membership expired on \(Day.text(day)), so other members refuse this computer."
        case .revoked: "The membership was revoked, so other members refuse this computer."
        }
    }

    /// What to do about a fleet membership that is ending or has ended; empty otherwise.
    var remedy: String {
        switch self {
        case .valid: ""
        case .expiring: "To renew it, have an administrator run bored fleet renew."
        case .expired:
            "To renew it, run bored fleet admit NODE where the fleet key is, with the ID from "
                + "bored key. Then pass the code to bored fleet join here."
        case .revoked:
            "Ask the holder of the fleet key for a new invite code, or run bored fleet leave."
        }
    }
}

/// Logs a node's fleet membership when it starts, daily in the weeks before it expires, and when it
/// has ended.
struct MembershipLog {
    private var logged: MembershipStatus?

    /// Logs the state of a node's fleet membership if it has changed, and returns when to call this
    /// again.
    mutating func write(_ node: borrowing Node, to log: NodeLog) -> Instant {
        guard let certificate = node.ownCertificate else { return .never }
        let now = SystemClock.wallSeconds()
        let status = MembershipStatus(certificate, of: node.id, node.revocations, at: now)
        if status != logged {
            log.write("fleet", String((status.sentence + " " + status.remedy).trimmingSpaces))
        }
        logged = status
        return status.hasEnded
            ? .never : SystemClock.now() + .seconds(Int(min(certificate.until - now, 3_600)))
    }
}
