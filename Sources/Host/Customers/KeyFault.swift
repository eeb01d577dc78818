import Database
import Platform
import Primitives

/// Why some or all of a data directory's API keys are refused.
public enum KeyFault: Hashable, Sendable {
    case missing
    case damaged
    /// The database differs from its seal: these customers have changed, or others are absent.
    case unconfirmed(names: [String])

    /// Checks a data directory's API keys, and changes nothing.
    public init?(in directory: String) {
        let (path, isSealed) = (
            CustomerStore.path(in: directory), CustomerStore.isSealed(directory)
        )
        guard Files.stamp(path) != nil else {
            guard isSealed else { return nil }
            self = .missing
            return
        }
        guard isSealed || Files.byteCount(path) != 0 else { return nil }
        do throws(DataError) {
            guard Database.isIntact(path) else { throw DataError("damaged") }
            guard isSealed else { return nil }
            let store = try CustomerStore(reading: directory)
            _ = try store.usage(in: CalendarDay.first...CalendarDay.last)
            guard let fault = try store.sealed().fault else { return nil }
            self = fault
        } catch { self = .damaged }
    }

    public var sentence: String {
        switch self {
        case .missing: return "api-keys.db is missing, so every customer's key is refused."
        case .damaged: return "api-keys.db is damaged, so customers' keys may be refused."
        case .unconfirmed(let names):
            let rest = names.count > 3 ? " and \(names.count - 3) more" : ""
            let refused =
                names.isEmpty
                ? "some customers' keys are"
                : "the keys of \(names.prefix(3).joined(separator: ", "))\(rest) are"
            return "api-keys.db does not match api-keys.seal, so \(refused) refused. One of the "
                + "files is damaged, or is an older copy."
        }
    }

    public var remedy: String {
        switch self {
        case .missing, .damaged:
            "Restore it from a backup. To open the server to clients without a key instead, stop "
                + "it, and delete both api-keys.db and api-keys.seal."
        case .unconfirmed:
            "Give those customers new keys with bored api-key add. To accept the database as it "
                + "is, with any keys that were revoked since, delete api-keys.seal."
        }
    }
}
