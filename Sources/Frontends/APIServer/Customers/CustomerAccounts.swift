import Gateway
public import Platform
import Primitives
import Synchronization
public import Wire

/// The customers of an API server: their keys and quotas in memory, and the thread that keeps them
/// in step with the data directory. Only the initializer and `finish` wait for the database.
public final class CustomerAccounts: Sendable {
    let registry: CustomerRegistry
    /// Reads the fleet's payment terms, if there are any.
    let terms: @Sendable () -> PaymentTerms?
    private let sync: CustomerSync
    private let thread: WorkerThread

    /// Reads the customers in a data directory, and starts following changes to them.
    ///
    /// - Parameter log: Is told when the API key database fails, and when it works again.
    public init(
        directory: String, terms: @escaping @Sendable () -> PaymentTerms?,
        log: @escaping @Sendable (String) -> Void
    ) throws(SystemError) {
        let registry = CustomerRegistry(directory: directory)
        let sync = CustomerSync(registry, log: log)
        sync.round()
        thread = try WorkerThread(name: "bored-customers") { sync.round() }
        self.registry = registry
        self.terms = terms
        self.sync = sync
    }

    /// Whether the API server refuses requests without a key because it has or had customers.
    public var requiresKey: Bool { keys.isRequired }

    var keys: CustomerKeys { registry.keys }
    var tallies: [Quotas.Tally] { registry.state.withLock { $0.quotas.tallies } }

    /// Whether the API keys in memory are those on disk. If not, they are read in the background.
    func checkIsCurrent() -> Bool {
        guard registry.isStale else { return true }
        thread.wake()
        return false
    }

    /// Creates the usage meter for a customer's request to run a model. Throws if the model is not
    /// allowed or a limit is reached. The caller must end the meter.
    func meter(for customer: Customer, model name: String) throws(GatewayError) -> UsageMeter {
        try customer.check(requestedModel: name)
        try registry.state.withLock { state throws(GatewayError) in
            try state.quotas.check(customer.id, at: SystemClock.wallSeconds())
            try state.admission.open(for: customer, at: SystemClock.now())
        }
        return account(of: customer)
    }

    /// A customer's account for a request that is not charged, and so needs no quota.
    func account(of customer: Customer) -> UsageMeter { UsageMeter(customer, registry) }

    /// Saves the customers' remaining usage and stops the thread that does so. Called at most once.
    public func finish() {
        thread.finish()
        sync.round(isLast: true)
    }
}
