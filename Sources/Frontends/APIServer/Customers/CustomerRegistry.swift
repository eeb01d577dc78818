import Customers
import Gateway
import Generating
import Platform
import Primitives
import Synchronization

/// The API server's copy of its customers' keys and quotas, in memory and shared by its threads.
/// No I/O happens under its lock.
final class CustomerRegistry: Sendable {
    /// The customers' keys and quotas that the API server's threads share under one lock.
    struct State {
        var keys = CustomerKeys()
        var quotas = Quotas()
        var admission = CustomerAdmission(capacity: Limits.openRequestCount)
        /// The modification time and size of the API key files when they were last read.
        var stamp: [Int] = []
    }

    let directory: String
    let state = Mutex(State())
    /// Its lock is taken before that of `state`.
    let journal: UsageJournal

    init(directory: String) { (self.directory, journal) = (directory, UsageJournal(in: directory)) }

    var hasDatabase: Bool { Files.stamp(CustomerStore.path(in: directory)) != nil }

    /// The modification time and size of the API key database and its seal, where they exist.
    var fileStamp: [Int] {
        CustomerStore.keyPaths(in: directory).compactMap { Files.stamp($0) }
            .flatMap { [$0.seconds, $0.nanoseconds, $0.byteCount] }
    }

    /// Whether the API key database has changed since it was last read.
    var isStale: Bool {
        let stamp = fileStamp
        return state.withLock { $0.stamp != stamp }
    }

    var keys: CustomerKeys { state.withLock { $0.keys } }
}

extension CalendarDay {
    /// Today's date in UTC, which decides the quota period and whether an API key has expired.
    static var ofQuotas: CalendarDay { CalendarDay(unixSeconds: SystemClock.wallSeconds()) }
}
