public import Primitives

/// A customer of an API server, as it is stored in `api-keys.db`.
public struct StoredCustomer: Hashable, Sendable {
    /// The limits that come with an API key. Nil or empty means no limit.
    public struct Terms: Hashable, Sendable {
        public var tokenLimit: Int?
        public var requestLimit: Int?
        /// Whether an API key's quotas apply to each day instead of each calendar month.
        public var isDaily = false
        /// The last day on which an API key is valid.
        public var lastDay: CalendarDay?
        /// The names or digests of the models that an API key may use.
        public var models: [String] = []
        /// The most requests that may be open at once, and that may arrive in a minute.
        public var concurrentLimit: Int?
        public var rateLimit: Int?

        public init() {}
    }

    /// A replaced API key that still works for a while.
    public struct OldKey: Hashable, Sendable {
        public let hash: Digest
        public let lastDay: CalendarDay
    }

    public let id: CustomerID
    public let name: String
    /// The hash of a customer's API key, or nil if the key was revoked.
    public internal(set) var keyHash: Digest?
    public internal(set) var terms: Terms
    public internal(set) var oldKey: OldKey?
    /// How many of the customer's keys have been revoked.
    public internal(set) var revocationCount = 0
    /// Whether `api-keys.seal` confirms the key and its limits. If not, `keyHash` is nil.
    public internal(set) var isConfirmed = true

    /// Whether a customer's API key has passed its last day.
    public func isExpired(on day: CalendarDay) -> Bool { day > terms.lastDay ?? .last }
}

/// The requests and tokens that a customer used on one or more days, as stored in `api-keys.db`.
public struct StoredUsage: Hashable, Sendable {
    public let requestCount: Int
    public let promptTokenCount: Int
    public let responseTokenCount: Int

    public init(requestCount: Int = 0, promptTokenCount: Int = 0, responseTokenCount: Int = 0) {
        self.requestCount = requestCount
        self.promptTokenCount = promptTokenCount
        self.responseTokenCount = responseTokenCount
    }

    public var tokenCount: Int { promptTokenCount + responseTokenCount }
}
