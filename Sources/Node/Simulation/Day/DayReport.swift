public import Primitives

/// What a fleet has delivered in a simulated day, and at what cost.
public struct DayReport: Hashable, Sendable {
    /// Where a fleet's compute goes.
    public enum Use: Int, CaseIterable, Sendable {
        /// Prompt and response tokens that have reached their clients, unless the request
        /// then failed or was wrong.
        case delivered
        case checks
        /// Work that was lost with a stage, or whose request failed or was wrong.
        case repeated
        /// The time by which batches were slower than large ones.
        case smallBatches
        /// The car was idle, but had no step to run.
        case unused
        /// The car was parked, but its owner's limits ruled out work. This is not idle compute.
        case withheld
        case driving

        public static let idle = allCases.prefix { $0 != .withheld }
    }

    /// Compute by use, in the tokens that it could have processed in large batches.
    public struct Tally: Hashable, Sendable {
        private var counts = Array(repeating: 0.0, count: Use.allCases.count)

        public internal(set) subscript(use: Use) -> Double {
            get { counts[use.rawValue] }
            set { counts[use.rawValue] = newValue }
        }

        public func shareOfIdle(_ use: Use) -> Double {
            self[use] / idleCount
        }

        public var idleCount: Double { max(1, Use.idle.reduce(0) { $0 + self[$1] }) }
        public var parkedCount: Double { idleCount + self[.withheld] }

        mutating func move(_ count: Double, from source: Use, to target: Use) {
            self[source] -= count
            self[target] += count
        }

        /// Returns a period's counts, and starts the next. Work is booked when it ends, and so can
        /// exceed what the period had room for. The excess is carried over.
        mutating func closePeriod() -> Tally {
            var period = exchange(&self, with: Tally())
            for use in [Use.unused, .repeated] {
                let excess = max(0, min(period[.delivered], -period[use]))
                period.move(excess, from: .delivered, to: use)
                move(excess, from: use, to: .delivered)
            }
            return period
        }
    }

    /// What has become of the batch's requests since it began, before the measured time.
    public struct Batch: Hashable, Sendable {
        /// The responses that stand, and how many of them are falsified.
        public var deliveredCount = 0
        public var wrongCount = 0
        /// The responses that were computed for a check, and those that a conviction took back.
        public var checkCount = 0
        public var recalledCount = 0
        public var isFinished = false
    }

    public static let periodLength = Interval.minutes(5)

    /// The measured time, which a batch that has ended cuts short.
    public var length = Interval.zero
    public var periods: [Tally] = []
    public var batch = Batch()
    /// The liars, the liars and the honest cars that were convicted, and the false accusations that
    /// the batch's gateway has refuted.
    public var liarCount = 0
    public var convictedCount = 0
    public var falseConvictionCount = 0
    public var refutedCount = 0
    /// The requests that ended in the measured time. Wrong ones are a liar's that no check caught,
    /// and refused ones never had a chain.
    public var completedCount = 0
    /// The tokens of the correct ones.
    public var promptTokenCount = 0
    public var generatedTokenCount = 0
    public var wrongCount = 0
    public var failedCount = 0
    public var refusedCount: Int { refusalTimes.count }
    /// The requests that were under way when the run ended, and their part of the delivered tokens.
    public var runningCount = 0
    public var runningTokenCount = 0
    /// The requests that had a chain, but no result in the last hour.
    public var stalledCount = 0
    /// These are in ascending order. The first two are of chats.
    public var firstTokenTimes: [Interval] = []
    public var laterTokenTimes: [Interval] = []
    public var refusalTimes: [Interval] = []
    /// Each car's traffic, sent plus received, the part that is no activations, and its energy.
    public var byteCounts: [Int] = []
    public var overheadByteCounts: [Int] = []
    public var wattHours: [Double] = []
    /// The batch gateway's traffic, and the CPU time that its requests would take.
    public var gatewayByteCount = 0
    public var gatewayTime = Interval.zero
    public var departureCount = 0
    /// The cars that computed against their owner's rules, or exceeded their data allowance.
    public var violationCount = 0

    /// The tokens of the correct responses that have arrived in the measured time, as a share of
    /// the idle compute.
    public var finishedShare: Double {
        Double(promptTokenCount + generatedTokenCount) / total.idleCount
    }

    mutating func noteCompletion(promptCount: Int, responseCount: Int) {
        completedCount += 1
        promptTokenCount += promptCount
        generatedTokenCount += responseCount
    }

    public var total: Tally {
        periods.reduce(into: Tally()) { sum, period in
            for use in Use.allCases { sum[use] += period[use] }
        }
    }
}
