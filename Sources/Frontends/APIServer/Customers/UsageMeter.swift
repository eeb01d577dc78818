import Chats
import Gateway
import Generating
import Platform
import Primitives
import Synchronization

/// Charges the tokens of one API request to a customer's quota. One thread uses it at a time: the
/// mesh client's event loop, or the thread that computes embeddings.
final class UsageMeter: RequestAccount, @unchecked Sendable {
    let customer: Customer
    private let registry: CustomerRegistry
    private var reservation: Quotas.Reservation?

    init(_ customer: Customer, _ registry: CustomerRegistry) {
        self.customer = customer
        self.registry = registry
    }

    var customerID: CustomerID { customer.id }

    func checkAccess(to model: ModelTraits) throws(GatewayError) {
        try customer.check(model: model.name, digest: model.digest)
    }

    /// Sets aside quota for a request whose prompts have the given token counts, or throws if too
    /// little is left. The caller must call `settle` when the request ends.
    func reserve(prompts: [Int], responseCount: Int) throws(GatewayError) {
        let id = customer.id
        reservation = try registry.state.withLock { state throws(GatewayError) in
            try state.quotas.reserve(
                prompts: prompts, responseCount: responseCount, for: id,
                at: SystemClock.wallSeconds())
        }
    }

    /// Charges the customer for one of a request's prompts, whose computation starts.
    func begin(prompt index: Int) {
        guard var held = reservation else { return }
        registry.state.withLock { $0.quotas.begin(prompt: index, of: &held, on: .ofQuotas) }
        reservation = held
    }

    /// Charges the customer for generated tokens. Returns false if the response must end.
    func charge(responseTokenCount count: Int) -> Bool {
        let id = customer.id
        return registry.state.withLock {
            $0.quotas.charge(responseTokenCount: count, to: id, on: .ofQuotas)
        }
    }

    /// Releases the quota that a finished, failed or canceled request reserved and did not use.
    func settle() {
        guard let held = reservation.take() else { return }
        registry.state.withLock { $0.quotas.release(held) }
    }
}
