import Glibc

/// Walks this process's cgroups and their ancestors (cgroups(7)) to find container limits.
enum ControlGroups {
    /// Calls `body` with the directory of each cgroup that can limit a resource, topmost first.
    ///
    /// - Parameters:
    ///   - root: a prefix for `/proc` and `/sys`; empty on a real machine.
    ///   - controller: the controller's name in cgroup v1, where each has its own hierarchy.
    ///   - body: also receives whether the directory belongs to cgroup v2.
    static func forEach(
        root: String, controller: String, _ body: (_ folder: String, _ isSecond: Bool) -> Void
    ) {
        guard let text = Files.text(root + "/proc/self/cgroup") else { return }
        // `0::/of/version/two`, or `4:memory:/of/version/one`.
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isSecond = fields[1].isEmpty
            guard isSecond || fields[1].split(separator: ",").contains(Substring(controller))
            else { continue }
            // A container may see its path on the host, while its own group is mounted at the top.
            var folder = root + "/sys/fs/cgroup" + (isSecond ? "" : "/" + controller)
            for step in [""] + fields[2].split(separator: "/").map({ "/" + $0 }) {
                folder += step
                body(folder, isSecond)
            }
        }
    }
}

/// Counts the CPUs available to this process.
public enum MachineCPUs {
    /// How many CPUs this process can use at once, given its affinity mask and cgroup quota; at
    /// least 1.
    public static var count: Int { count(root: "") }

    /// The number of CPUs that are online and in the affinity mask (sched_setaffinity(2)), or the
    /// cgroup quota if that is lower.
    ///
    /// - Parameter root: a prefix for `/proc` and `/sys`; empty on a real machine.
    public static func count(root: String) -> Int {
        let online = Files.text(root + "/sys/devices/system/cpu/online").map { numbers(in: $0) }
        let allowed = Files.text(root + "/proc/self/status")?.split(separator: "\n")
            .first { $0.hasPrefix("Cpus_allowed_list:") }
            .map { numbers(in: $0.dropFirst(18).drop { $0.isWhitespace }) }
        let usable: Int
        switch (online, allowed) {
        // The affinity mask also includes CPUs that could be hot-plugged later.
        case (let online?, let allowed?): usable = online.intersection(allowed).count
        case (let known?, nil), (nil, let known?): usable = known.count
        case (nil, nil): usable = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        }
        return max(1, min(usable, quota(root: root) ?? usable))
    }

    /// Parses a CPU list such as `0-3,8`.
    private static func numbers(in text: some StringProtocol) -> Set<Int> {
        var numbers: Set<Int> = []
        for part in text.split(separator: ",") {
            let ends = part.split(separator: "-").compactMap { Int($0) }
            guard let first = ends.first, let last = ends.last, first <= last, last < 65_536 else {
                continue
            }
            numbers.formUnion(first...last)
        }
        return numbers
    }

    /// The lowest cgroup CPU quota in whole CPUs, rounded up. `cpu.max` looks like `150000 100000`.
    private static func quota(root: String) -> Int? {
        var least: Int?
        ControlGroups.forEach(root: root, controller: "cpu") { folder, isSecond in
            let texts =
                isSecond
                ? Files.text(folder + "/cpu.max")?.split(separator: " ").map(String.init) ?? []
                : ["cpu.cfs_quota_us", "cpu.cfs_period_us"].map {
                    Files.text(folder + "/" + $0) ?? ""
                }
            // An unlimited quota reads `max` or -1.
            let times = texts.compactMap { Int($0) }
            guard times.count == 2, times[0] > 0, times[1] > 0 else { return }
            let count = (times[0] - 1) / times[1] + 1
            least = min(least ?? count, count)
        }
        return least
    }
}
