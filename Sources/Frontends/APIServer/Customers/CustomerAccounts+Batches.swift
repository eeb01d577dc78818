import Customers
import Gateway
import Glibc
import Platform
import Primitives
import Synchronization
import Wire

/// What a batch needs, which outlasts the HTTP request that has created it. These may block.
extension CustomerAccounts {
    /// The current terms of a batch's customer. Nil if its key has expired, or was revoked since
    /// the batch was created, even if it has a new one.
    func customer(of batch: StoredBatch) throws(DataError) -> Customer? {
        try wait(until: checkIsCurrent)
        let found = registry.state.withLock { $0.quotas.customer(batch.principal.id) }
        guard keys.isReadable, let customer = found else {
            throw DataError("Its API key can't be read. Restore api-keys.db.")
        }
        let isRevoked = customer.keyHash == nil || customer.revocationCount > batch.revocationCount
        return !isRevoked && .ofQuotas <= customer.lastDay ?? .last ? customer : nil
    }

    func checkQuota(of customer: Customer) throws(GatewayError) {
        try registry.state.withLock { state throws(GatewayError) in
            try state.quotas.check(customer.id, at: SystemClock.wallSeconds())
        }
    }

    /// Bills what a batch had saved but not billed when its server stopped.
    func restore(_ totals: [UsageRow]) throws(DataError) {
        if !totals.isEmpty { try CustomerStore.existing(in: registry.directory)?.keep(totals) }
    }

    /// Waits until a batch's totals are in the database, if there still is one.
    func awaitSaved(serial: UInt64) throws(DataError) {
        try wait {
            !registry.hasDatabase
                || !registry.journal.rows.contains { $0.key.serial == serial }
        }
    }

    private func wait(until isReady: () -> Bool) throws(DataError) {
        let deadline = SystemClock.now() + .seconds(15)
        while !isReady() {
            guard SystemClock.now() < deadline else {
                throw DataError("The database of API keys is locked or not writable.")
            }
            usleep(10_000)
        }
    }
}
