public import Primitives

/// A node's work and energy use since it started. `bored counters` shows them under these names.
public struct EnergyCounters: NamedCounters, Hashable {
    /// The tokens that this node's layers have processed, for peers and for its owner.
    public var positions: UInt64 = 0
    /// The time that this node's layers have spent processing tokens, expressed as milliseconds at
    /// full CPU load.
    public var busyMilliseconds: UInt64 = 0
    /// The energy that the node's inference work has used; 0 if the machine has no energy counters
    /// and the owner configured no wattage.
    public var millijoules: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "positions": positions,
            "busyMilliseconds": busyMilliseconds,
            "millijoules": millijoules,
        ]
    }

    /// The module name under which `bored counters` lists a node's energy counters.
    public static let module = "energy"

    /// Extracts the energy counters from the full list of a node's counters. If the node measured
    /// no energy, it is estimated from the busy time and `watts`.
    public init(in modules: [ModuleCounters], watts: Double? = nil) {
        for count in modules.first(where: { $0.name == Self.module })?.counts ?? [] {
            switch count.name {
            case "positions": positions = count.value
            case "busyMilliseconds": busyMilliseconds = count.value
            case "millijoules": millijoules = count.value
            default: break
            }
        }
        if millijoules == 0, let watts { millijoules = UInt64(Double(busyMilliseconds) * watts) }
    }

    /// A node's energy efficiency in tokens per joule; nil if nothing was measured.
    public var positionsPerJoule: Double? {
        guard millijoules > 0, positions > 0 else { return nil }
        return Double(positions) * 1_000 / Double(millijoules)
    }

    /// The electricity cost of processing a million tokens on this node, given the price per
    /// kilowatt-hour; nil if no energy was measured.
    public func price(ofMillionAt kilowattHourPrice: Double) -> Double? {
        positionsPerJoule.map { 1_000_000 / $0 / Self.joulesPerKilowattHour * kilowattHourPrice }
    }

    private static let joulesPerKilowattHour = 3_600_000.0
}

/// The energy of a node's work since it started, split by whether it could be measured.
public struct EnergyUse: Hashable, Sendable {
    /// The energy of a node's work according to the CPU's energy counters.
    public var measuredMillijoules: UInt64 = 0
    /// A node's work while no energy counter was readable, as time at full CPU load.
    public var unmeasuredTime = Interval.zero

    public init() {}
}

/// A sample of a machine's energy counters and of the node's work at one moment.
public struct EnergyReading: Hashable, Sendable {
    /// The energy counter of one CPU package (RAPL), in microjoules.
    public struct Package: Hashable, Sendable {
        public var name: String
        public var microjoules: UInt64
        /// The value after which a CPU package's RAPL energy counter wraps to 0.
        public var highest: UInt64

        public init(name: String, microjoules: UInt64, highest: UInt64) {
            self.name = name
            self.microjoules = microjoules
            self.highest = highest
        }
    }

    public var at: Instant
    /// How many tokens the node's layers had processed since it started, at the time of an energy
    /// reading.
    public var positions: UInt64
    /// The CPU time of the node's process, summed over its threads.
    public var processorTime: Interval
    /// The RAPL energy counter of each CPU package; empty if the machine has no readable ones.
    public var packages: [Package]

    public init(
        at: Instant, positions: UInt64, processorTime: Interval, packages: [Package]
    ) {
        self.at = at
        self.positions = positions
        self.processorTime = processorTime
        self.packages = packages
    }
}

/// Accumulates the energy of a node's work from readings taken about a second apart.
///
/// Only intervals in which the node worked count. With energy counters, their energy is all that
/// the CPUs used; without, it is the time at full load multiplied by the configured wattage. An
/// interval of unknown energy, because the machine slept or the readings were far apart, counts as
/// neither work nor energy, which keeps the ratio correct.
public struct EnergyMeter: Sendable {
    public private(set) var counters = EnergyCounters()
    public private(set) var use = EnergyUse()
    private var last: EnergyReading?
    /// The machine's power draw at full load; nil if not configured.
    private let watts: Double?
    private let threadCount: Int
    // Running totals, at a finer resolution than the counters.
    private var microjoules = 0.0
    private var busy = Interval.zero

    /// Creates a meter that accumulates the energy of a node's inference work.
    ///
    /// - Parameter threadCount: the number of compute threads. Full load means that all are busy.
    public init(watts: Double?, threadCount: Int) {
        self.watts = watts
        self.threadCount = max(1, threadCount)
    }

    public mutating func note(_ reading: EnergyReading) {
        defer { last = reading }
        guard let last, reading.positions >= last.positions else { return }
        let time = reading.at.since(last.at)
        guard time > .zero, time <= SensorSettings.energyReadingGap else { return }
        let positions = reading.positions - last.positions
        let processorTime = reading.processorTime - last.processorTime
        // A long prompt spans many readings before its tokens are counted, so CPU time also counts
        // as work. A node without work stays below 5% of a core.
        guard positions > 0 || processorTime > time / 20 else { return }
        let fullLoad = min(time, processorTime / threadCount)
        if reading.packages.isEmpty {
            microjoules += (watts ?? 0) * fullLoad.seconds * 1e6
            use.unmeasuredTime = use.unmeasuredTime + fullLoad
        } else {
            guard let used = Self.used(from: last, to: reading, in: time) else { return }
            microjoules += Double(used)
            use.measuredMillijoules += used / 1_000
        }
        busy = busy + fullLoad
        counters.positions += positions
        counters.busyMilliseconds = busy.milliseconds
        counters.millijoules = UInt64(microjoules / 1_000)
    }

    /// The microjoules that all CPU packages used between two readings of their RAPL counters; nil
    /// if unknown.
    private static func used(
        from last: EnergyReading, to reading: EnergyReading, in time: Interval
    ) -> UInt64? {
        guard last.packages.map(\.name) == reading.packages.map(\.name) else { return nil }
        var sum: UInt64 = 0
        for (before, now) in zip(last.packages, reading.packages) {
            var used = now.microjoules &- before.microjoules
            if now.microjoules < before.microjoules {
                guard now.highest >= before.microjoules else { return nil }
                used = now.highest - before.microjoules + now.microjoules
            }
            // A counter that was reset looks as if it had wrapped around.
            guard Double(used) <= Limits.packageWatts * time.seconds * 1e6 else { return nil }
            sum += used
        }
        return sum
    }
}
