public import Primitives

/// Counts what each customer of the API server uses, and decides whether a request fits its quota.
///
/// A request reserves its prompts before it is queued, and takes each when its computation starts.
/// Generated tokens are taken as they appear, and a response ends when none are left. When the
/// request ends, it is charged for what the customer has received, and the rest is released.
public struct Quotas: Sendable {
    /// The part of a customer's quota that one request holds until it ends.
    public struct Reservation: Sendable {
        fileprivate let customer: CustomerID
        /// What the request has computed so far.
        public fileprivate(set) var taken = CustomerUsage()
        /// For each prompt of a request, the number of tokens that are not yet taken.
        fileprivate var prompts: [Int]
        /// One request, until the computation of a reservation's first prompt starts; then zero.
        fileprivate var requestCount = 1
        /// One token for each response of a request that has not started.
        fileprivate var responseCount: Int

        fileprivate var usage: CustomerUsage {
            CustomerUsage(
                requestCount: requestCount, promptTokenCount: prompts.reduce(0, +),
                responseTokenCount: responseCount)
        }
    }

    /// What one customer has used since the API server started, for its metrics.
    public struct Tally: Hashable, Sendable {
        public var name: String
        public var usage = CustomerUsage()
        /// The number of a customer's requests that were rejected for exceeding a quota.
        public var refusedCount = 0
    }

    /// One customer's limits, and its usage in the current day or month.
    private struct Account {
        var customer: Customer
        var days: ClosedRange<CalendarDay>
        var used = CustomerUsage()
        /// What running requests have taken, and what is set aside for their rest.
        var taken = CustomerUsage()
        var reserved = CustomerUsage()
        var tally: Tally

        /// Starts a new quota period if the last one is over. A clock that is set back starts none.
        mutating func advance(to today: CalendarDay) {
            guard today > days.upperBound else { return }
            (days, used) = (customer.period.days(around: today), CustomerUsage())
        }

        var held: CustomerUsage {
            var sum = taken
            sum += reserved
            return sum
        }

        /// Whether a customer's quotas have room for `wanted` in addition to what it has used.
        func hasRoom(for wanted: CustomerUsage) -> Bool {
            used.requestCount + wanted.requestCount <= customer.requestLimit ?? .max
                && used.tokenCount + wanted.tokenCount <= customer.tokenLimit ?? .max
        }
    }

    private var accounts: [CustomerID: Account] = [:]
    private var order: [CustomerID] = []

    public init() {}

    // MARK: storage

    /// Replaces the customers whose quotas are enforced. Each comes with its usage in its current
    /// period.
    public mutating func load(
        _ customers: [(customer: Customer, usage: CustomerUsage)], on today: CalendarDay
    ) {
        let old = exchange(&accounts, with: [:])
        order = customers.map(\.customer.id)
        for (customer, usage) in customers {
            accounts[customer.id] = Account(
                customer: customer, days: customer.period.days(around: today), used: usage,
                taken: old[customer.id]?.taken ?? CustomerUsage(),
                reserved: old[customer.id]?.reserved ?? CustomerUsage(),
                tally: old[customer.id]?.tally ?? Tally(name: customer.name))
        }
    }

    /// Counts usage that was not yet on disk when the customers were loaded.
    public mutating func add(unsaved usage: CustomerUsage, of id: CustomerID, on day: CalendarDay) {
        if accounts[id]?.days.contains(day) == true { accounts[id]?.used += usage }
    }

    /// Each customer's usage since the API server started, oldest customer first.
    public var tallies: [Tally] { order.compactMap { accounts[$0]?.tally } }

    public func customer(_ id: CustomerID) -> Customer? { accounts[id]?.customer }

    // MARK: requests

    /// Throws if a customer has used up a quota, so that its request need not even be tokenized.
    public mutating func check(_ id: CustomerID, at seconds: UInt64) throws(GatewayError) {
        try require(CustomerUsage(requestCount: 1, promptTokenCount: 1), of: id, at: seconds)
    }

    /// Sets aside a customer's quota for one request, or throws if too little is left.
    ///
    /// - Parameters:
    ///   - prompts: The number of tokens in each prompt or text to embed.
    ///   - seconds: The Unix time.
    public mutating func reserve(
        prompts: [Int], responseCount: Int, for id: CustomerID, at seconds: UInt64
    ) throws(GatewayError) -> Reservation {
        let reservation = Reservation(customer: id, prompts: prompts, responseCount: responseCount)
        try require(reservation.usage, of: id, at: seconds)
        var held = accounts[id]?.held ?? CustomerUsage()
        held += reservation.usage
        guard accounts[id]?.hasRoom(for: held) == true else {
            accounts[id]?.tally.refusedCount += 1
            throw GatewayError(
                .busy(retryAfter: 5),
                "The rest of this API key's quota is reserved for its open requests. Try again "
                    + "shortly.")
        }
        accounts[id]?.reserved += reservation.usage
        return reservation
    }

    /// Takes a reserved prompt whose computation starts, and the request if that is its first. A
    /// prompt with several responses counts once.
    public mutating func begin(prompt index: Int, of reservation: inout Reservation) {
        var usage = CustomerUsage(
            requestCount: exchange(&reservation.requestCount, with: 0),
            promptTokenCount: exchange(&reservation.prompts[index], with: 0))
        reservation.taken += usage
        accounts[reservation.customer]?.taken += usage
        usage.responseTokenCount = min(1, reservation.responseCount)
        reservation.responseCount -= usage.responseTokenCount
        accounts[reservation.customer]?.reserved -= usage
    }

    /// Takes generated tokens. Returns false if the response must end, because the token quota is
    /// used up or the API key was revoked.
    public mutating func take(
        responseTokenCount count: Int, for reservation: inout Reservation, on today: CalendarDay
    ) -> Bool {
        let id = reservation.customer
        reservation.taken.responseTokenCount += count
        accounts[id]?.advance(to: today)
        accounts[id]?.taken.responseTokenCount += count
        guard let account = accounts[id], account.customer.keyHash != nil else { return false }
        return account.used.tokenCount + account.held.tokenCount < account.customer.tokenLimit
            ?? .max
    }

    /// Returns all that a request holds to the customer's quota, and charges `billed` instead.
    public mutating func release(
        _ reservation: consuming Reservation, charging billed: CustomerUsage = CustomerUsage(),
        on today: CalendarDay
    ) {
        let id = reservation.customer
        accounts[id]?.advance(to: today)
        accounts[id]?.reserved -= reservation.usage
        accounts[id]?.taken -= reservation.taken
        accounts[id]?.used += billed
        accounts[id]?.tally.usage += billed
    }

    /// What is left of a customer's quotas, and the day on which they renew.
    public mutating func rest(of id: CustomerID, on today: CalendarDay) -> (
        tokenCount: Int?, requestCount: Int?, renewal: CalendarDay
    )? {
        accounts[id]?.advance(to: today)
        guard let account = accounts[id] else { return nil }
        return (
            account.customer.tokenLimit.map { max(0, $0 - account.used.tokenCount) },
            account.customer.requestLimit.map { max(0, $0 - account.used.requestCount) },
            account.days.upperBound + 1
        )
    }

    /// The tokens of a customer's quota that are neither used nor held by open requests, or nil if
    /// it has no such quota.
    public mutating func freeTokenCount(of id: CustomerID, on today: CalendarDay) -> Int? {
        rest(of: id, on: today)?.tokenCount.map {
            max(0, $0 - (accounts[id]?.held.tokenCount ?? 0))
        }
    }

    /// Throws the API's error for an exceeded quota unless a customer has room for `wanted`.
    private mutating func require(
        _ wanted: CustomerUsage, of id: CustomerID, at seconds: UInt64
    ) throws(GatewayError) {
        accounts[id]?.advance(to: CalendarDay(unixSeconds: seconds))
        guard let account = accounts[id] else { throw .wrongCustomerKey }
        guard !account.hasRoom(for: wanted) else { return }
        accounts[id]?.tally.refusedCount += 1
        let (customer, renewal) = (account.customer, account.days.upperBound + 1)
        let (per, tokenLimit) = ("per \(customer.period.rawValue)", customer.tokenLimit ?? 0)
        let left = tokenLimit - account.used.tokenCount
        let cause =
            if let limit = customer.requestLimit, account.used.requestCount >= limit {
                "This API key has used its quota of requests (\(limit) \(per))."
            } else if left > 0 {
                "This request needs \(wanted.tokenCount) tokens, but the API key's quota "
                    + "(\(tokenLimit) \(per)) has only \(left) left."
            } else {
                "This API key has used its quota of tokens (\(tokenLimit) \(per))."
            }
        throw GatewayError(
            .busy(retryAfter: max(1, renewal.number * 86_400 - Int(clamping: seconds))),
            "\(cause) The quota renews on \(renewal) at 00:00 UTC.", code: GatewayError.quotaCode)
    }
}

extension GatewayError {
    /// OpenAI's error code for a request that exceeds its API key's quota.
    static let quotaCode = "insufficient_quota"

    /// Whether an API request was rejected for exceeding its key's quota, not because of load.
    public var isOverQuota: Bool { code == Self.quotaCode }

    public static let quotaRanOut = GatewayError(
        .busy(retryAfter: 3_600),
        "The API key's quota of tokens ran out. GET /v1/usage says when it renews.", code: quotaCode
    )

    static let wrongCustomerKey = GatewayError(
        .unauthorized, "Incorrect or revoked API key. Ask the server's operator for a key.",
        code: "invalid_api_key")
}
