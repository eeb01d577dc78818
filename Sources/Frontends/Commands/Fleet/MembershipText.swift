import Identity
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
        case .revoked: "revoked"
        }
    }

    /// The state of this computer's fleet membership, for the node's log and `bored doctor`.
    var sentence: String {
        switch self {
        case .valid(let until): "The membership is valid until \(dateText(until))."
        case .expiring(let until, let days):
            "The membership expires on \(dateText(until)), within \(counted(days, "day"))."
        case .expired(let day):
            "The membership expired on \(dateText(day)), so other members refuse this computer."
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
            "Run bored leave. To come back, also delete "
                + (Installation.isPresent
                    ? Installation.path + "/key" : "'key' in the data directory")
                + ", restart the node, and join with a new invite code."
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

/// Runs code that reads fleet credentials, and words its `MembershipError` for the command line.
func checkingMembership<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as MembershipError {
        let reason =
            switch error {
            case .administratorCode:
                throw UsageError(
                    "This code appoints an administrator. Pass it to bored fleet accept.")
            case .otherNode(let certified, let actual):
                "is for node \(certified.short), but this is node \(actual.short)"
            case .expired(let day): "expired on \(dateText(day))"
            case .issuerRevoked: "is from an administrator or an enrollment token that was revoked"
            case .keyRevoked, .revoked:
                let subject = error == .revoked ? "The fleet certificate" : "This node's key"
                throw CommandError("\(subject) was revoked. \(MembershipStatus.revoked.remedy)")
            case .invalid: "is not valid"
            }
        throw CommandError(
            "The fleet certificate \(reason). Ask the holder of the fleet key for a new invite "
                + "code, or run bored fleet leave.")
    }
}
