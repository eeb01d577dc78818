import Glibc
import Platform
import Primitives

/// Measures the CPU load of other programs from `/proc/stat`. It excludes this process, and
/// processes with a positive nice value, which are meant to wait. Nodes compute at nice 19.
struct LoadSensor: ~Copyable {
    /// One sample of `/proc/stat`: the CPU time of other programs and the total, in clock ticks
    /// since boot.
    private struct Sample {
        var at: Instant
        var foreground: Int
        var all: Int
    }

    private let root: String
    private var samples: [Sample] = []

    init(root: String) { self.root = root }

    /// Other programs' CPU load over the last second, as a percentage of all cores; nil during the
    /// first second or if it cannot be read.
    mutating func read(at now: Instant) -> Int? {
        guard let bytes = try? File(root + "/proc/stat", O_RDONLY).read(at: 0, count: 512),
            let sample = Self.parse(bytes, at: now, own: ownForeground())
        else { return nil }
        while samples.count > 1, now.since(samples[1].at) >= .seconds(1) { samples.removeFirst() }
        samples.append(sample)
        if samples.count > Limits.loadSampleCount { samples.remove(at: 1) }
        let first = samples[0]
        guard now.since(first.at) >= .seconds(1), sample.all > first.all else { return nil }
        let busy = max(0, sample.foreground - first.foreground)
        return min(100, (busy * 100 + (sample.all - first.all) / 2) / (sample.all - first.all))
    }

    /// Parses the CPU times in the first line of `/proc/stat`: `cpu  user nice system idle iowait
    /// irq softirq steal ...` (proc_stat(5)).
    private static func parse(_ bytes: [UInt8], at now: Instant, own: Int) -> Sample? {
        let line = String(decoding: bytes.prefix { $0 != 0x0A }, as: UTF8.self)
        let fields = line.split(separator: " ")
        let ticks = fields.dropFirst().prefix(8).compactMap { Int($0) }
        guard fields.first == "cpu", ticks.count >= 7, ticks.allSatisfy({ $0 >= 0 }) else {
            return nil
        }
        // User, system, irq and softirq; not nice, idle, iowait and steal.
        let busy = ticks[0] &+ ticks[2] &+ ticks[5] &+ ticks[6]
        return Sample(at: now, foreground: busy - own, all: ticks.reduce(0, &+))
    }

    /// The CPU ticks to subtract from the machine's load as this process's own: all its system
    /// time, plus the user time of threads that are not niced.
    private func ownForeground() -> Int {
        let folder = root + "/proc/self/task"
        var ticks = 0
        for thread in Files.list(folder) {
            guard
                let bytes = try? File("\(folder)/\(thread)/stat", O_RDONLY).read(at: 0, count: 512)
            else { continue }
            let text = String(decoding: bytes, as: UTF8.self)
            // The name in parentheses may contain anything, also spaces.
            guard let end = text.lastIndex(of: ")") else { continue }
            let fields = text[text.index(after: end)...].split(separator: " ")
            guard fields.count > 16, let user = Int(fields[11]), let system = Int(fields[12]),
                let nice = Int(fields[16])
            else { continue }
            ticks &+= system &+ (nice > 0 ? 0 : user)
        }
        return ticks
    }
}
