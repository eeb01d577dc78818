/// The counters of one module.
public struct ModuleCounters: Hashable, Sendable {
    /// One counter, from the start of the process.
    public struct Count: Hashable, Sendable {
        public var name: String
        public var value: UInt64

        public init(name: String, value: UInt64) {
            self.name = name
            self.value = value
        }
    }

    /// The name that people know, which stays when a module is renamed.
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
