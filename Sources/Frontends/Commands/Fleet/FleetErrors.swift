import FleetAdministration
import Identity
import Policies
import Primitives
import Wire

/// Runs code that administers a fleet, and words its `FleetError` for the command line.
func wordingFleetErrors<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as FleetError {
        switch error {
        case .notAdministratorCode: throw UsageError(error.sentence)
        case .interrupted: throw CommandError(error.sentence, exitCode: 130)
        default: throw CommandError(error.sentence)
        }
    }
}

extension FleetError {
    private static let newTermAdvice =
        "Ask the holder of the fleet key for a new code, and pass it to bored fleet accept."

    /// The cause of the error, and what to do.
    var sentence: String {
        switch self {
        case .noFleetKey where FleetKeyDirectory.isWithService:
            "You have no fleet key. For the one that the web UI has created, run this with sudo."
        case .noFleetKey:
            "This computer has no fleet key. Run this where the fleet was created, or create one "
                + "with bored invite or bored fleet new NAME."
        case .administratorRevoked: "Your term as administrator was revoked. \(Self.newTermAdvice)"
        case .administratorTermEnded(let end):
            "Your term as administrator ended on \(dateText(end)). \(Self.newTermAdvice)"
        case .needsFleetKey: "An administrator can't do this. Run it where the fleet key is."
        case .notAdministratorCode:
            "This code appoints no administrator. Get one from bored fleet delegate, or pass "
                + "this one to bored fleet join."
        case .holdsOtherKey(let name):
            "This data directory already holds a key of fleet \(name). Use another one with "
                + "--data DIR."
        case .nameInUse(let name):
            "A member is already named '\(name)'. Choose another name, renew that member with "
                + "bored fleet admit, or revoke it first."
        case .memberRevoked(let id):
            "\(id.short) was revoked, and its key cannot be readmitted. To get a new key, delete "
                + "the file 'key' in that computer's data directory. Then use bored fleet invite."
        case .noSingleMember(let word, let count):
            "'\(word)' matches \(count) members. Use an ID from bored fleet list, or the full ID "
                + "that bored key prints on that computer. For an administrator, use the ID that "
                + "bored fleet list prints there."
        case .revocationListFull:
            "The limit of \(Limits.revokedMemberCount) revoked members has been reached. Create a "
                + "new fleet."
        case .noPaymentTerms:
            "This fleet's policy names no rates and gateways, so no work is paid. Add them with "
                + "bored fleet apply."
        case .paymentConflict(let conflict): Self.sentence(for: conflict)
        case .policyTooNew(let sequence):
            "The fleet's policy \(sequence) was signed by a newer version of bored. Update this "
                + "computer."
        case .noPreviousRules:
            "The fleet has no previous rules to return to. Set its policy with bored fleet apply."
        case .policyUnconfirmed:
            "No node confirmed it. Nodes of earlier versions need an update first."
        case .noResponse(let peers): CommandError(noResponseFrom: peers).description
        case .onlyRevokedNodes:
            "Only revoked nodes responded, so the fleet was not notified. Run the command again "
                + "with --peer and the address of another member."
        case .interrupted: "Interrupted."
        }
    }

    private static func sentence(for conflict: PaymentPlan.Conflict) -> String {
        switch conflict {
        case .currency(let currency):
            "The fleet's past days are accounted for in \(currency), so the currency can't "
                + "change. Keep it, or create a new fleet."
        case .clockBehind(let day):
            "The payment terms were changed on \(day), which this computer's clock has not "
                + "reached. Set the clock. If the other clock was wrong, add --since with today's "
                + "date."
        case .historyFull:
            "A policy holds at most \(PaymentTerms.rateCountLimit) rates and "
                + "\(PaymentTerms.gatewayCountLimit) gateways, past ones included. Keep the "
                + "current ones, or create a new fleet."
        }
    }
}
