import Identity
import Primitives

/// The customers' API keys that the API server accepts, indexed by their hashes.
public struct CustomerKeys: Sendable {
    /// Whether requests need an API key because the server has or had customers. It never becomes
    /// false again, so that revoking the last key or losing the key file doesn't open the server.
    public private(set) var isRequired = false
    public private(set) var isReadable = true
    private var byHash: [Digest: Customer] = [:]

    public init() {}

    /// Replaces the accepted API keys with those of the given customers.
    public mutating func load(_ customers: [Customer]) {
        (isRequired, isReadable, byHash) = (isRequired || !customers.isEmpty, true, [:])
        for customer in customers {
            if let hash = customer.keyHash { byHash[hash] = customer }
            for (hash, lastDay) in customer.oldKeys {
                byHash[hash] = customer
                byHash[hash]?.lastDay = min(lastDay, customer.lastDay ?? .last)
            }
        }
    }

    /// Stops accepting customers' API keys because their file can't be read: any of them might have
    /// been revoked.
    public mutating func lose() { (isRequired, isReadable, byHash) = (true, false, [:]) }

    /// Finds the customer whose API key is among those in a request's headers, or returns nil.
    /// Throws if the key has expired or can't be checked.
    func customer(
        offering keys: [String], on today: CalendarDay
    ) throws(GatewayError) -> Customer? {
        guard isReadable || keys.isEmpty else {
            throw GatewayError(
                .unavailable, "The server can't check API keys right now. Try again later.")
        }
        // The timing of a lookup depends on the hash, which says nothing about a valid key.
        let found = keys.compactMap { byHash[Digest.of(Array($0.utf8), for: .apiKey)] }
        if let valid = found.first(where: { today <= $0.lastDay ?? .last }) { return valid }
        guard let lastDay = found.first?.lastDay else { return nil }
        throw GatewayError(
            .unauthorized,
            "This API key expired at the end of \(lastDay) (UTC). Ask the server's operator for a "
                + "new one.", code: "invalid_api_key")
    }
}
