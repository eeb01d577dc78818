import Glibc
import Platform
public import Primitives

/// Measures a node's energy use from the RAPL counters in `/sys/class/powercap` and this process's
/// CPU time.
///
/// On most systems only root can read the counters, because power readings are a side channel.
public struct EnergySensor: Sendable {
    private let root: String
    private var meter: EnergyMeter
    private var nextReading = Instant.origin

    /// Creates the sensor that measures the energy that a node's inference work uses.
    ///
    /// - Parameters:
    ///   - watts: the machine's power draw at full load, used if no counters are readable.
    ///   - threadCount: the number of compute threads.
    ///   - root: a prefix for `/proc` and `/sys`; empty on a real machine.
    public init(watts: Double?, threadCount: Int, root: String = "") {
        self.root = root
        meter = EnergyMeter(watts: watts, threadCount: threadCount)
    }

    public var counters: EnergyCounters { meter.counters }
    public var use: EnergyUse { meter.use }

    /// Samples the CPU's energy counters and this process's CPU time, if a reading is due.
    ///
    /// - Parameter positions: the tokens that this process has processed since it started.
    public mutating func read(positions: UInt64, at now: Instant) {
        guard nextReading <= now else { return }
        nextReading = now + SensorSettings.energyReadingInterval
        meter.note(
            EnergyReading(
                at: now, positions: positions, processorTime: processorTime(),
                packages: packages()))
    }

    /// Reads the RAPL energy counter of each CPU package. Subzones, whose directory names have one
    /// more number, are skipped because the package total includes them.
    private func packages() -> [EnergyReading.Package] {
        let folder = root + "/sys/class/powercap"
        var packages: [EnergyReading.Package] = []
        for name in Files.list(folder) where packages.count < Limits.packageCount {
            let path = "\(folder)/\(name)/"
            guard name.hasPrefix("intel-rapl:"), name.count(where: { $0 == ":" }) == 1,
                Files.text(path + "name")?.hasPrefix("package") == true,
                let microjoules = number(path + "energy_uj")
            else { continue }
            packages.append(
                .init(
                    name: name, microjoules: microjoules,
                    highest: number(path + "max_energy_range_uj") ?? 0))
        }
        return packages
    }

    private func number(_ path: String) -> UInt64? { Files.text(path).flatMap { UInt64($0) } }

    /// This process's user and system CPU time over all its threads, including finished ones
    /// (proc_pid_stat(5)).
    private func processorTime() -> Interval {
        guard let text = Files.text(root + "/proc/self/stat"), let end = text.lastIndex(of: ")")
        else { return .zero }
        let fields = text[text.index(after: end)...].split(separator: " ")
        guard fields.count > 12, let user = UInt64(fields[11]), let system = UInt64(fields[12])
        else { return .zero }
        let ticksPerSecond = UInt64(max(1, sysconf(Int32(_SC_CLK_TCK))))
        return Interval(nanoseconds: (user &+ system) &* (1_000_000_000 / ticksPerSecond))
    }
}
