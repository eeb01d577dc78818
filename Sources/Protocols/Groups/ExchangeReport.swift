public import Primitives
public import Wire

/// What a leader has measured since its last report.
public struct ExchangeReport: Hashable, Sendable {
    public struct Helper: Hashable, Sendable {
        public let link: UInt32
        public let state: HelperState
        /// In thousandths of the weights that the leader's matmuls read.
        public let share: Int
    }

    public internal(set) var helpers: [Helper] = []
    /// The speed of shared matmuls as a percentage of their speed on the leader alone, or 0.
    public internal(set) var speedPercent = 0
    var exchangeCount = 0
    var receivedCount = 0
    var takenOverCount = 0
}

/// Counters of a node's work as the leader of a tensor-parallel group.
public struct GroupCounters: NamedCounters, Hashable {
    public var exchanges: UInt64 = 0
    /// Counts the outputs that helpers computed, and those of their shares that the leader computed
    /// because they had not arrived.
    public var outputsReceived: UInt64 = 0
    public var outputsTakenOver: UInt64 = 0
    public var wrongResults: UInt64 = 0
    public var malformed: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "exchanges": exchanges, "outputsReceived": outputsReceived,
            "outputsTakenOver": outputsTakenOver, "wrongResults": wrongResults,
            "malformed": malformed,
        ]
    }

    mutating func add(_ report: ExchangeReport) {
        exchanges += UInt64(report.exchangeCount)
        outputsReceived += UInt64(report.receivedCount * Cell.outputCount)
        outputsTakenOver += UInt64(report.takenOverCount * Cell.outputCount)
        wrongResults += UInt64(report.helpers.count { $0.state == .faulty })
    }
}
