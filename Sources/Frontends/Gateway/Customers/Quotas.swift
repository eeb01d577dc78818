public import Primitives

/// Counts what each customer of the API server uses, and decides whether a request fits its quota.
///
/// A request reserves its prompts before it is queued, and is charged for each when its computation
/// starts. Generated tokens are charged as they appear, and a response ends when none are left.
/// Whatever a request has not used by its end is released.
public struct Quotas: Sendable {
    /// The part of a customer's quota that is set aside for one request and not yet charged.
    public struct Reservation: Sendable {
        fileprivate let customer: CustomerID
        /// For each prompt of a request, the number of tokens that are not yet charged.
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

    /// What one customer used on one day, and has yet to be written to disk.
    public struct Entry: Hashable, Sendable {
        public let customer: CustomerID
        public let day: CalendarDay
        public var usage = CustomerUsage()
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
        var reserved = CustomerUsage()
        var tally: Tally

        /// Starts a new quota period if the last one is over. A clock that is set back starts none.
        mutating func advance(to today: CalendarDay) {
            guard today > days.upperBound else { return }
            (days, used) = (customer.period.days(around: today), CustomerUsage())
        }

        /// Whether a customer's quotas have room for `wanted` in addition to what it has used.
        func hasRoom(for wanted: CustomerUsage) -> Bool {
            used.requestCount + wanted.requestCount <= customer.requestLimit ?? .max
                && used.tokenCount + wanted.tokenCount <= customer.tokenLimit ?? .max
        }
    }

    private var accounts: [CustomerID: Account] = [:]
    private var order: [CustomerID] = []
    private var unsaved: [Entry] = []

    public init() {}

    // MARK: storage

    /// Replaces the customers whose quotas are enforced. Each comes with the usage that is on disk
    /// for its current period, to which unsaved usage is added.
    public mutating func load(
        _ customers: [(customer: Customer, usage: CustomerUsage)], on today: CalendarDay
    ) {
        let old = exchange(&accounts, with: [:])
        order = customers.map(\.customer.id)
        for (customer, usage) in customers {
            accounts[customer.id] = Account(
                customer: customer, days: customer.period.days(around: today), used: usage,
                reserved: old[customer.id]?.reserved ?? CustomerUsage(),
                tally: old[customer.id]?.tally ?? Tally(name: customer.name))
        }
        for entry in unsaved where accounts[entry.customer]?.days.contains(entry.day) == true {
            accounts[entry.customer]?.used += entry.usage
        }
    }

    /// Removes and returns the customers' usage that has yet to be written to disk.
    public mutating func takeUnsaved() -> [Entry] { exchange(&unsaved, with: []) }

    /// Takes back customers' usage that could not be written to disk, to try again later.
    public mutating func keepUnsaved(_ entries: [Entry]) {
        for entry in exchange(&unsaved, with: entries) { note(entry) }
    }

    private mutating func note(_ entry: Entry) {
        let index = unsaved.lastIndex { $0.customer == entry.customer && $0.day == entry.day }
        if let index { return unsaved[index].usage += entry.usage }
        if unsaved.count >= Limits.unsavedUsageCount { unsaved.removeFirst() }
        unsaved.append(entry)
    }

    /// Each customer's usage since the API server started, oldest customer first.
    public var tallies: [Tally] { order.compactMap { accounts[$0]?.tally } }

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
        var reserved = accounts[id]?.reserved ?? CustomerUsage()
        reserved += reservation.usage
        guard accounts[id]?.hasRoom(for: reserved) == true else {
            accounts[id]?.tally.refusedCount += 1
            throw GatewayError(
                .busy(retryAfter: 5),
                "The rest of this API key's quota is reserved for its queued requests. Try again "
                    + "shortly.")
        }
        accounts[id]?.reserved = reserved
        return reservation
    }

    /// Charges a customer for a reserved prompt whose computation starts, and for the request if
    /// that is its first. A prompt with several responses is charged once.
    public mutating func begin(
        prompt index: Int, of reservation: inout Reservation, on today: CalendarDay
    ) {
        let charged = CustomerUsage(
            requestCount: exchange(&reservation.requestCount, with: 0),
            promptTokenCount: exchange(&reservation.prompts[index], with: 0))
        charge(charged, to: reservation.customer, on: today)
        var freed = charged
        freed.responseTokenCount = min(1, reservation.responseCount)
        reservation.responseCount -= freed.responseTokenCount
        free(freed, of: reservation.customer)
    }

    /// Charges a customer for generated tokens. Returns false if the response must end, because the
    /// token quota is used up or the API key was revoked.
    public mutating func charge(
        responseTokenCount count: Int, to id: CustomerID, on today: CalendarDay
    ) -> Bool {
        charge(CustomerUsage(responseTokenCount: count), to: id, on: today)
        guard let account = accounts[id], account.customer.keyHash != nil else { return false }
        let taken = account.used.tokenCount + account.reserved.tokenCount
        return taken < account.customer.tokenLimit ?? .max
    }

    /// Returns the uncharged rest of a reservation to the customer's quota.
    public mutating func release(_ reservation: consuming Reservation) {
        free(reservation.usage, of: reservation.customer)
    }

    private mutating func charge(_ usage: CustomerUsage, to id: CustomerID, on today: CalendarDay) {
        accounts[id]?.advance(to: today)
        accounts[id]?.used += usage
        accounts[id]?.tally.usage += usage
        note(Entry(customer: id, day: today, usage: usage))
    }

    private mutating func free(_ usage: CustomerUsage, of id: CustomerID) {
        guard let reserved = accounts[id]?.reserved else { return }
        // A customer that was missing from the file for a while has lost its reservations.
        accounts[id]?.reserved = CustomerUsage(
            requestCount: max(0, reserved.requestCount - usage.requestCount),
            promptTokenCount: max(0, reserved.promptTokenCount - usage.promptTokenCount),
            responseTokenCount: max(0, reserved.responseTokenCount - usage.responseTokenCount))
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

    static let wrongCustomerKey = GatewayError(
        .unauthorized, "Incorrect or revoked API key. Ask the server's operator for a key.",
        code: "invalid_api_key")
}
