import Glibc
import Primitives
import Simulation

/// Measures the CPU time and memory that simulating a swarm takes. It also prints each simulation's
/// verdict and digest, as `bored simulate` does.
enum WorldBench {
    static func run(nodeCount: Int, seeds: ClosedRange<UInt64>, roughFor: Interval) -> Int32 {
        var convergedCount = 0
        for seed in seeds {
            var settings = WorldSettings(nodeCount: nodeCount, seed: seed)
            settings.roughFor = roughFor
            let before = usage()
            let world = World(settings).run()
            let after = usage()
            if world.verdict == .converged { convergedCount += 1 }
            report(
                "world of \(nodeCount) nodes, seed \(seed), \(rounded(world.virtualSeconds)) s",
                "\(world.verdict) \(rounded(world.healSeconds)) s after faults ended, digest "
                    + "\(String(world.digest, radix: 16)), \(world.eventCount) events, "
                    + "\(world.crashCount) crashes, \(world.partitionCount) partitions, "
                    + "\(rounded(after.seconds - before.seconds)) s of CPU time, "
                    + "\(after.kibibytes / 1_024) MiB peak memory")
        }
        report("converged", "\(convergedCount) of \(seeds.count)")
        return convergedCount == seeds.count ? 0 : 2
    }

    /// Returns this process's CPU time and peak resident memory.
    private static func usage() -> (seconds: Double, kibibytes: Int) {
        var usage = rusage()
        // `usage` outlives the call.
        unsafe getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        let (user, system) = (usage.ru_utime, usage.ru_stime)
        let micros = Double(user.tv_usec + system.tv_usec)
        return (Double(user.tv_sec + system.tv_sec) + micros / 1e6, usage.ru_maxrss)
    }
}

extension WorldBench {
    /// Spreads an 8B model over a curated swarm in which every node has room for all of it.
    static func rollout(nodeCount: Int) {
        var settings = WorldSettings(nodeCount: nodeCount, seed: 1)
        let size = DaySettings.Model.known[0].size
        (settings.size, settings.roughFor) = (size, .hours(4))
        settings.memoryByteCounts = [size.byteCount + 1_000_000]
        let report = World.rollout(settings)
        let minutes = [0, 50, 100].map { Int(report.readyTimes.percentile($0)?.seconds ?? 0) / 60 }
        print("\((report.hubCopyCount * 10).rounded() / 10) copies from the hub")
        print("\(report.readyTimes.count) nodes ready; first, median and last: \(minutes) minutes")
    }
}
