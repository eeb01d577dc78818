import Identity
public import Primitives

/// Who has sent a request to the API server. `AccessRules.verdict` decides it, once per request.
public enum Caller: Hashable, Sendable {
    /// Someone whose keys have not been checked, or were refused.
    case stranger
    /// A client without a key, of which the server requires none.
    case keyless
    /// A client with the key of `bored serve --key`.
    case serverKey
    /// A client with the owner token, and with the server's key if there is one.
    case owner
    /// A device with the key of `bored page --share`.
    case phone(PhoneKey)
    case customer(Customer)

    /// What the route table lists.
    public enum Kind: Sendable { case stranger, keyless, serverKey, owner, phone, customer }

    public var kind: Kind {
        switch self {
        case .stranger: .stranger
        case .keyless: .keyless
        case .serverKey: .serverKey
        case .owner: .owner
        case .phone: .phone
        case .customer: .customer
        }
    }

    /// Whose data the caller works with. Throws for a stranger, who has none.
    public func principal() throws(GatewayError) -> Principal {
        switch self {
        case .stranger: throw .missingKey
        case .keyless, .serverKey, .owner: .owner
        case .phone(let key): key.principal
        case .customer(let customer): .customer(customer.id)
        }
    }
}

/// The groups of callers that routes are open to.
extension [Caller.Kind] {
    static let everyone: Self = [.stranger]
    static let clients: Self = [.keyless, .serverKey, .owner, .phone, .customer]
    /// The owner and the owner's own programs.
    static let operators: Self = [.keyless, .serverKey, .owner]
    static let ownerOnly: Self = [.owner]
}

/// The identity under which files, batches and cached prompts are kept. None sees another's.
public enum Principal: Hashable, Sendable {
    case owner
    case phone(CustomerID)
    case customer(CustomerID)

    /// The number that stands for a principal on disk and at the stages. Zero is the owner's, those
    /// of phones fit in 32 bits, and those of customers don't.
    public var id: CustomerID {
        switch self {
        case .owner: .owner
        case .phone(let id), .customer(let id): id
        }
    }

    public init(id: CustomerID) {
        self = id == .owner ? .owner : id.rawValue >> 32 == 0 ? .phone(id) : .customer(id)
    }
}

/// A key of `bored page --share`.
public struct PhoneKey: Hashable, Sendable {
    /// 128 random bits in hexadecimal.
    public let text: String

    /// Nil for any other text, such as what is left in a truncated file.
    public init?(_ text: String) {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit) else { return nil }
        self.text = text
    }

    public init(randomBytes bytes: [UInt8]) {
        precondition(bytes.count == 16)
        text = hexadecimal(bytes)
    }

    /// It derives from the key, so a new key inherits nothing from an earlier one.
    public var principal: Principal {
        let start = Digest.of(Array(text.utf8), for: .apiKey).bytes.prefix(4)
        return .phone(CustomerID(rawValue: max(1, start.reduce(0) { $0 << 8 | UInt64($1) })))
    }
}
