public import Primitives

/// A client of the API server that has its own API key, and the limits of that key.
public struct Customer: Hashable, Sendable {
    /// The span of time in UTC after which a customer's quotas start again.
    public enum Period: String, Sendable {
        case day, month

        func days(around day: CalendarDay) -> ClosedRange<CalendarDay> {
            self == .day ? day...day : day.month
        }
    }

    public let id: CustomerID
    public let name: String
    /// The hash of a customer's API key, or nil if the key was revoked.
    public var keyHash: Digest?
    /// The most prompt and response tokens that a customer may use per period; nil for no limit.
    public var tokenLimit: Int?
    /// The most requests that a customer may make per period; nil for no limit.
    public var requestLimit: Int?
    public var period = Period.month
    /// The last day on which a customer's API key is valid; nil if it does not expire.
    public var lastDay: CalendarDay?
    /// The names or digests of the models that a customer may use; empty for all that are on offer.
    public var models: [String] = []
    /// The most requests that may be open at once, and that may arrive in a minute.
    public var concurrentLimit: Int?
    public var rateLimit: Int?
    /// The hashes of replaced API keys, each with the last day on which it works.
    public var oldKeys: [Digest: CalendarDay] = [:]
    /// How many of the customer's keys have been revoked.
    public var revocationCount = 0

    public init(id: CustomerID, name: String, keyHash: Digest?) {
        self.id = id
        self.name = name
        self.keyHash = keyHash
    }

    /// Whether a customer may use the model that has this name and digest.
    public func mayUse(model name: String, digest: String) -> Bool {
        models.isEmpty || ModelName.find(name, among: models) != nil
            || digestPrefixes.contains { digest.hasPrefix($0) }
    }

    /// Throws unless a customer may use the model that a request turned out to mean.
    public func check(model name: String, digest: String) throws(GatewayError) {
        guard mayUse(model: name, digest: digest) else { throw refusal }
    }

    /// Throws if the model name in a customer's request can't mean an allowed model, so that the
    /// server neither searches for it nor downloads it.
    public func check(requestedModel name: String) throws(GatewayError) {
        if ModelName.isDigest(name), !models.isEmpty, digestPrefixes.count == models.count {
            let digits = ModelName.folded(name)
            guard digestPrefixes.contains(where: { digits.hasPrefix($0) || $0.hasPrefix(digits) })
            else { throw refusal }
        }
        // What a digest or the default stands for is only known once the model has been found.
        guard name.isEmpty || ModelName.isDigest(name) || !digestPrefixes.isEmpty else {
            return try check(model: name, digest: "")
        }
    }

    /// An error as a customer may see it, without the fleet's machines and its other models.
    public func disclosing(_ error: GatewayError) -> GatewayError {
        var error = error
        if error.code == "model_not_found" {
            error.message = "That model is not available. " + allowance
        } else if error.kind == .unavailable || error.kind == .failed {
            error.message = "The server could not complete this request. Try again shortly."
        }
        return error
    }

    private var digestPrefixes: [String] { models.filter(ModelName.isDigest).map(ModelName.folded) }
    private var allowance: String {
        models.isEmpty
            ? "GET /v1/models lists those on offer."
            : "This API key may use: \(models.joined(separator: ", "))."
    }

    /// The error for a model that a customer may not use.
    public var refusal: GatewayError {
        GatewayError(
            .forbidden, "That model is not allowed. " + allowance, parameter: "model",
            code: "model_not_allowed")
    }
}

/// The requests and tokens that a customer of the API server has used.
public struct CustomerUsage: Hashable, Sendable {
    public var requestCount: Int
    public var promptTokenCount: Int
    public var responseTokenCount: Int

    public init(requestCount: Int = 0, promptTokenCount: Int = 0, responseTokenCount: Int = 0) {
        self.requestCount = requestCount
        self.promptTokenCount = promptTokenCount
        self.responseTokenCount = responseTokenCount
    }

    public var tokenCount: Int { promptTokenCount + responseTokenCount }

    public static func += (sum: inout CustomerUsage, more: CustomerUsage) {
        sum.requestCount += more.requestCount
        sum.promptTokenCount += more.promptTokenCount
        sum.responseTokenCount += more.responseTokenCount
    }

    /// Stops at zero, because a customer that was missing from the file for a while starts there.
    static func -= (sum: inout CustomerUsage, less: CustomerUsage) {
        sum.requestCount = max(0, sum.requestCount - less.requestCount)
        sum.promptTokenCount = max(0, sum.promptTokenCount - less.promptTokenCount)
        sum.responseTokenCount = max(0, sum.responseTokenCount - less.responseTokenCount)
    }
}
