import Glibc
import Platform
public import Primitives

/// Reads what this machine says of its energy: RAPL's counters in `/sys/class/powercap` and the
/// processor time of this process.
///
/// On most systems only root may read the counters, because their exact course tells something of
/// what other programs compute.
public struct EnergySensor: Sendable {
    private let root: String
    private var meter: EnergyMeter
    private var nextReading = Instant.origin

    /// - Parameters:
    ///   - watts: the machine's power at full load, for one that has no counters to read.
    ///   - threadCount: threads that the process computes with.
    ///   - root: stands before `/proc` and `/sys`; empty on a real machine.
    public init(watts: Double?, threadCount: Int, root: String = "") {
        self.root = root
        meter = EnergyMeter(watts: watts, threadCount: threadCount)
    }

    public var counters: EnergyCounters { meter.counters }

    /// Takes a reading if it is time for one.
    ///
    /// - Parameter positions: all that this process has computed since its start.
    public mutating func read(positions: UInt64, at now: Instant) {
        guard nextReading <= now else { return }
        nextReading = now + SensorSettings.energyReadingInterval
        meter.note(
            EnergyReading(
                at: now, positions: positions, processorTime: processorTime(),
                packages: packages()))
    }

    /// The packages whose counters can be read. Parts of a package have folders of their own, with
    /// one more number, and are in its sum already.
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

    /// User and system time of all threads, those that have ended too (proc_pid_stat(5)).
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
