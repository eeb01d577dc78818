public import Primitives

/// What a node's work cost since it started. `bored counters` shows them by these names.
public struct EnergyCounters: NamedCounters, Hashable {
    /// Positions that went through this node's layers, for others and for its owner.
    public var positions: UInt64 = 0
    /// Time at full load that they took.
    public var busyMilliseconds: UInt64 = 0
    /// 0 where nobody knows: the machine doesn't tell, and its owner didn't either.
    public var millijoules: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "positions": positions,
            "busyMilliseconds": busyMilliseconds,
            "millijoules": millijoules,
        ]
    }

    /// Their name among the modules of `bored counters`.
    public static let module = "energy"

    /// Those of a node, with `watts` for one that measured no energy.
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

    /// Positions for each joule; nil where nothing was measured.
    public var positionsPerJoule: Double? {
        guard millijoules > 0, positions > 0 else { return nil }
        return Double(positions) * 1_000 / Double(millijoules)
    }

    /// What the electricity for a million positions costs.
    public func price(ofMillionAt kilowattHourPrice: Double) -> Double? {
        positionsPerJoule.map { 1_000_000 / $0 / Self.joulesPerKilowattHour * kilowattHourPrice }
    }

    private static let joulesPerKilowattHour = 3_600_000.0
}

/// What a machine says of its energy at one moment.
public struct EnergyReading: Hashable, Sendable {
    /// The energy counter of one processor package (RAPL), in microjoules.
    public struct Package: Hashable, Sendable {
        public var name: String
        public var microjoules: UInt64
        /// The counter goes on at 0 after this.
        public var highest: UInt64

        public init(name: String, microjoules: UInt64, highest: UInt64) {
            self.name = name
            self.microjoules = microjoules
            self.highest = highest
        }
    }

    public var at: Instant
    /// All positions since the node's start.
    public var positions: UInt64
    /// Processor time of the node's process, of all its threads together.
    public var processorTime: Interval
    /// Empty where the machine doesn't tell.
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

/// Sums up the energy of a node's work from readings a second or so apart.
///
/// Only time in which the node worked counts. With energy counters, that is everything that the
/// processors used meanwhile; without, the time at full load times the owner's figure. A time
/// of which the energy can't be told, because the machine slept or nobody looked for long, counts
/// neither as work nor as energy, so that the ratio stays right.
public struct EnergyMeter: Sendable {
    public private(set) var counters = EnergyCounters()
    private var last: EnergyReading?
    /// The power of the machine at full load; nil where the owner gave none.
    private let watts: Double?
    private let threadCount: Int
    // Rests of less than a unit.
    private var microjoules = 0.0
    private var busy = Interval.zero

    /// - Parameter threadCount: threads that the node computes with: all of them busy is full load.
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
        // A long prompt takes many readings before its positions are counted. A node at rest
        // needs less of a processor.
        guard positions > 0 || processorTime > time / 20 else { return }
        let fullLoad = min(time, processorTime / threadCount)
        if reading.packages.isEmpty {
            microjoules += (watts ?? 0) * fullLoad.seconds * 1e6
        } else {
            guard let used = Self.used(from: last, to: reading, in: time) else { return }
            microjoules += Double(used)
        }
        busy = busy + fullLoad
        counters.positions += positions
        counters.busyMilliseconds = busy.milliseconds
        counters.millijoules = UInt64(microjoules / 1_000)
    }

    /// Microjoules that all packages used between two readings; nil where that can't be told.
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
            // A counter that began anew looks as if it had gone all the way round.
            guard Double(used) <= Limits.packageWatts * time.seconds * 1e6 else { return nil }
            sum += used
        }
        return sum
    }
}
