import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Store

extension MembershipStatus {
    /// The state of a fleet membership as a cell of `bored fleet list`.
    var listed: String {
        switch self {
        // Only the member knows when its certificate from an enrollment token ends.
        case .valid(.max): "enrolled"
        case .valid(let until): "until \(dateText(until))"
        case .expiring(let until, let days): "until \(dateText(until)) (\(counted(days, "day")))"
        case .expired(let day): "expired \(dateText(day))"
        case .revoked, .delisted: "revoked"
        case .listed: "member"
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
        guard let admission = node.admission else { return .never }
        let status = MembershipStatus(admission, of: node.id)
        if status != logged {
            log.write("fleet", String((status.sentence + " " + status.remedy).trimmingSpaces))
        }
        logged = status
        return status.hasEnded
            ? .never
            : SystemClock.now()
                + .seconds(
                    Int(min(admission.certificate.until &- admission.calendarSeconds, 3_600)))
    }
}
