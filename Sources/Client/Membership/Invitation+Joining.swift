import Circle
public import Discovery
import Glibc
import Identity
import Pairing
public import Primitives

extension Invitation {
    /// Reads a code that a user has passed.
    public init(typed line: String) throws(MembershipError) {
        do throws(InvitationError) { try self.init(in: line) } catch {
            let reason =
                switch error {
                case .absent where ShortCode(in: line) != nil:
                    "is a short one, which only bored join takes. Use the long code here"
                case .absent:
                    "is invalid: it has no word that starts with 'bored', as a long code does, and "
                        + "is not the \(ShortCode.digitCount) digits of a short one"
                case .short: "is incomplete. Copy all of it"
                case .damaged: "has a wrong or missing character. Copy it again"
                case .unknownVersion: "cannot be read. It may be mistyped or from a newer version"
                }
            throw .usage("This invite code \(reason).")
        }
    }

    /// Turns an enrollment token into an invite code with a certificate for one node's own key.
    /// Other codes are returned as they are, except an administrator's, which is an error.
    public func enrolling(_ node: () throws -> NodeID) throws -> Invitation {
        guard let delegate, let delegation else { return self }
        guard delegation.role == .enrollment else { throw MembershipError.administratorCode }
        var own = self
        (own.secret, own.delegation) = (nil, nil)
        own.certificate = Certificate(
            member: try node(), region: delegation.region, until: delegation.until, fleet: delegate)
        return own
    }

    var computerName: String { ComputerName.standard(given: memberName) }
}

/// The name by which its other computers know this one.
public enum ComputerName {
    public static func isValid(_ name: String) -> Bool {
        name.isPlain && (1...Limits.nodeNameByteCount).contains(name.utf8.count)
    }

    /// The name that a fleet's code gives, or else the host name.
    public static func standard(given name: String?) -> String {
        [name ?? "", hostName()].first(where: isValid) ?? "unnamed"
    }

    /// This computer's host name, without its domain.
    private static func hostName() -> String {
        var buffer = [CChar](repeating: 0, count: 256)
        // The length leaves room for the terminator.
        guard unsafe gethostname(&buffer, buffer.count - 1) == 0 else { return "" }
        let bytes = buffer.map { UInt8(truncatingIfNeeded: $0) }.prefix { $0 != 0 && $0 != 0x2E }
        return String(decoding: bytes, as: UTF8.self)
    }
}
