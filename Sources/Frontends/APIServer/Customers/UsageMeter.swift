import Chats
import Customers
import Gateway
import Generating
import Platform
import Primitives
import Synchronization
import Wire

/// Counts the tokens of one API request, and charges its customer when it ends. The thread that
/// computes the request and the one that sends its response share it.
final class UsageMeter: RequestAccount {
    /// How a request has ended.
    enum Outcome {
        /// The customer has received the whole response, with its `usage`.
        case delivered
        /// The customer has closed a stream.
        case canceled
        /// The customer has received an error, or nothing.
        case failed
    }

    private struct State {
        var reservation: Quotas.Reservation?
        var hasEnded = false
        var isExhausted = false
        var model = ""
        var cachedCount = 0
        /// What the response's `usage` reports.
        var reported = ServedTokens(requestCount: 1)
    }

    let customer: Customer
    private let registry: CustomerRegistry
    private let state = Mutex(State())

    init(_ customer: Customer, _ registry: CustomerRegistry) {
        self.customer = customer
        self.registry = registry
    }

    var customerID: CustomerID { customer.id }
    var hasOwnModels: Bool { !customer.models.isEmpty }
    var refusal: any Error { customer.refusal }
    var remainingTokenCount: Int? {
        registry.state.withLock { $0.quotas.freeTokenCount(of: customer.id, on: .ofQuotas) }
    }

    func checkAccess(to model: ModelTraits) throws(GatewayError) {
        try customer.check(model: model.name, digest: model.digest)
    }

    func reserve(prompts: [Int], responseCount: Int, model: String) throws(GatewayError) {
        try state.withLock { state throws(GatewayError) in
            guard !state.hasEnded else { return }
            state.model = model
            state.reservation = try registry.state.withLock {
                [old = state.reservation.take()] shared throws(GatewayError) in
                if let old { shared.quotas.release(old, on: .ofQuotas) }
                return try shared.quotas.reserve(
                    prompts: prompts, responseCount: responseCount, for: customer.id,
                    at: SystemClock.wallSeconds())
            }
        }
    }

    func begin(prompt index: Int) { change { $0.begin(prompt: index, of: &$1) } }

    func take(responseTokenCount count: Int, cachedCount: Int) -> Bool {
        state.withLock { $0.cachedCount += cachedCount }
        let hasMore =
            change { $0.take(responseTokenCount: count, for: &$1, on: .ofQuotas) } ?? false
        if !hasMore { state.withLock { $0.isExhausted = true } }
        return hasMore
    }

    /// Whether a response was told to end, for lack of quota.
    var isExhausted: Bool { state.withLock { $0.isExhausted } }

    @discardableResult
    private func change<Value: Sendable>(_ body: (inout Quotas, inout Quotas.Reservation) -> Value)
        -> Value?
    {
        state.withLock { state in
            guard var held = state.reservation else { return nil }
            defer { state.reservation = held }
            return registry.state.withLock { body(&$0.quotas, &held) }
        }
    }

    /// Notes tokens that the response's `usage` includes.
    func report(_ tokens: ServedTokens) { state.withLock { $0.reported += tokens } }

    private func close() -> State {
        state.withLock { state in
            defer { (state.hasEnded, state.reservation) = (true, nil) }
            return state
        }
    }

    /// Frees the quota that a batch's request still holds, without a charge.
    func release() {
        guard let held = close().reservation else { return }
        registry.state.withLock { $0.quotas.release(held, on: .ofQuotas) }
    }

    /// Charges a batch's request, whose result has been saved with the batch's new total.
    func charge(_ tokens: ServedTokens, reaching total: UsageRow) {
        let held = close().reservation
        registry.journal.add(tokens, reaching: total) {
            guard let held else { return }
            // A recalled response can be longer than the one that replaces it.
            let billed = CustomerUsage(ServedTokens(counts: tokens.counts.map { max(0, $0) }))
            registry.state.withLock {
                $0.quotas.release(held, charging: billed, on: total.key.day)
            }
        }
    }

    /// Frees the request's place and quota, and charges the customer. Called once.
    func end(_ outcome: Outcome) {
        let (ended, id, today) = (close(), customer.id, CalendarDay.ofQuotas)
        registry.state.withLock { $0.admission.close(for: id) }
        guard let held = ended.reservation else { return }
        func release(_ billed: CustomerUsage) {
            registry.state.withLock { $0.quotas.release(held, charging: billed, on: today) }
        }
        var tokens = ended.reported
        switch outcome {
        case .delivered: break
        case .canceled where held.taken.responseTokenCount > 0:
            tokens = ServedTokens(
                requestCount: 1,
                inputCount: max(0, held.taken.promptTokenCount - ended.cachedCount),
                cachedCount: ended.cachedCount, outputCount: held.taken.responseTokenCount)
        case .canceled, .failed: return release(CustomerUsage())
        }
        registry.journal.add(
            tokens, of: id, model: ended.model, isCanceled: outcome == .canceled, on: today
        ) {
            release(CustomerUsage(tokens))
        }
    }
}
