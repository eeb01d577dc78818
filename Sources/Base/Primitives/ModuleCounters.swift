/// A snapshot of one module's named event counters, for reporting as metrics.
public struct ModuleCounters: Hashable, Sendable {
    /// The name of one event counter, and its total since the process started.
    public struct Count: Hashable, Sendable {
        public var name: String
        public var value: UInt64

        public init(name: String, value: UInt64) {
            self.name = name
            self.value = value
        }
    }

    /// The name under which a module's counters are shown to users. It stays the same when the
    /// module is renamed in the source.
    public var name: String
    public var counts: [Count]

    public init(name: String, counts: [Count]) {
        self.name = name
        self.counts = counts
    }

    public init(_ name: String, _ counters: some NamedCounters) {
        self.name = name
        counts = counters.named.map { Count(name: $0.key, value: $0.value) }
    }
}
