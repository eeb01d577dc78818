import Customers
import Gateway
import Platform
import Primitives
import Synchronization
import Wire

/// Keeps the API server's customers in step with `api-keys.db`: it saves their usage and reads
/// changed keys. After its first round, only one worker thread uses it.
final class CustomerSync: @unchecked Sendable {
    private let registry: CustomerRegistry
    private let log: @Sendable (String) -> Void
    private var store: CustomerStore?
    /// The revision of the API key database that was last read over the open connection.
    private var revision: Int64?
    private var nextSave = Instant.origin
    private var isUnreadable = false
    private var isUnwritable = false
    private var fault: KeyFault?

    init(_ registry: CustomerRegistry, log: @escaping @Sendable (String) -> Void) {
        self.registry = registry
        self.log = log
    }

    /// Saves customers' usage if that is due or the server is stopping, reads the API key database
    /// if it has changed, and returns when to run again.
    @discardableResult
    func round(isLast: Bool = false) -> ComputeRound {
        // The file may have been replaced, which an open connection would not notice.
        if registry.isStale { (store, revision) = (nil, nil) }
        var stamp = registry.fileStamp
        guard registry.hasDatabase else {
            let isLost = CustomerStore.isSealed(registry.directory)
            note(isLost ? .missing : nil)
            take([], on: .ofQuotas, stamp: stamp, isLost: isLost)
            return .rest
        }
        do throws(DataError) {
            let store = try open()
            if isLast || nextSave <= SystemClock.now(), save(to: store, isLast: isLast) {
                stamp = registry.fileStamp
            }
            try read(store, stamp: stamp)
        } catch {
            (store, revision) = (nil, nil)
            if !isUnreadable {
                let remedy = KeyFault(in: registry.directory).map { " " + $0.remedy } ?? ""
                log("customers' API keys are refused: \(error)\(remedy)")
            }
            isUnreadable = true
            registry.state.withLock { [stamp] in
                $0.keys.lose()
                $0.stamp = stamp
            }
        }
        // A connection that could not write may have fallen back to read-only access.
        if isUnwritable { (store, revision) = (nil, nil) }
        return .wait(until: SystemClock.now() + GatewaySettings.usageSaveInterval)
    }

    private func open() throws(DataError) -> CustomerStore {
        if let store { return store }
        let opened = try CustomerStore(in: registry.directory)
        store = opened
        return opened
    }

    /// Writes customers' unsaved usage to disk, and returns whether there was any. After a failure
    /// it stays in memory, where it still counts against the quotas.
    private func save(to store: CustomerStore, isLast: Bool) -> Bool {
        do throws(DataError) {
            guard try registry.journal.save(to: store, isLast: isLast) else { return false }
            if isUnwritable { log("customers' usage is being saved again") }
            isUnwritable = false
        } catch {
            if !isUnwritable { log("customers' usage is counted only in memory: \(error)") }
            isUnwritable = true
        }
        nextSave = SystemClock.now() + GatewaySettings.usageSaveInterval
        return true
    }

    private func read(_ store: CustomerStore, stamp: [Int]) throws(DataError) {
        let (latest, today) = (try store.revision(), CalendarDay.ofQuotas)
        guard latest != revision else { return registry.state.withLock { $0.stamp = stamp } }
        let stored = try store.currentUsage(on: today)
        let confirmed = stored.filter(\.customer.isConfirmed)
        note(try store.sealed().fault)
        take(confirmed, on: today, stamp: stamp, isLost: confirmed.isEmpty && fault != nil)
        revision = latest
        if isUnreadable { log("customers' API keys are accepted again") }
        isUnreadable = false
    }

    private func note(_ latest: KeyFault?) {
        if let latest, latest != fault { log("\(latest.sentence) \(latest.remedy)") }
        fault = latest
    }

    /// - Parameter isLost: Whether the server has had customers, but knows none of their keys.
    private func take(
        _ stored: [(customer: StoredCustomer, usage: StoredUsage)], on today: CalendarDay,
        stamp: [Int], isLost: Bool
    ) {
        let loaded = stored.map {
            (customer: Customer($0.customer), usage: CustomerUsage($0.usage))
        }
        registry.journal.withUnsaved { rows in
            registry.state.withLock { state in
                if isLost { state.keys.lose() } else { state.keys.load(loaded.map(\.customer)) }
                state.quotas.load(loaded, on: today)
                for row in rows {
                    state.quotas.add(
                        unsaved: CustomerUsage(row.tokens), of: row.key.customer, on: row.key.day)
                }
                state.stamp = stamp
            }
        }
    }
}

extension Customer {
    fileprivate init(_ stored: StoredCustomer) {
        self.init(id: stored.id, name: stored.name, keyHash: stored.keyHash)
        let terms = stored.terms
        (tokenLimit, requestLimit) = (terms.tokenLimit, terms.requestLimit)
        (period, lastDay, models) = (terms.isDaily ? .day : .month, terms.lastDay, terms.models)
        (concurrentLimit, rateLimit) = (terms.concurrentLimit, terms.rateLimit)
        revocationCount = stored.revocationCount
        if let old = stored.oldKey { oldKeys[old.hash] = old.lastDay }
    }
}

extension CustomerUsage {
    fileprivate init(_ stored: StoredUsage) {
        self.init(
            requestCount: stored.requestCount, promptTokenCount: stored.promptTokenCount,
            responseTokenCount: stored.responseTokenCount)
    }

    init(_ tokens: ServedTokens) {
        self.init(
            requestCount: tokens.requestCount,
            promptTokenCount: tokens.inputCount + tokens.cachedCount,
            responseTokenCount: tokens.outputCount)
    }
}
