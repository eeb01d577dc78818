import Glibc

/// The control groups of this process and their parents (cgroups(7)): what a container may use.
enum ControlGroups {
    /// Calls `body` with the folder of each group that limits a resource, the topmost first.
    ///
    /// - Parameters:
    ///   - root: stands before `/proc` and `/sys`; empty on a real machine.
    ///   - controller: the resource's name in version 1, where each has a tree of its own.
    ///   - body: is also told whether the folder is of version 2.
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

/// The processors that this process may use.
public enum MachineCPUs {
    /// How many threads may run at once; at least 1.
    public static var count: Int { count(root: "") }

    /// Those that are on and allowed (sched_setaffinity(2)), or the quota of the control groups if
    /// that is less.
    ///
    /// - Parameter root: stands before `/proc` and `/sys`; empty on a real machine.
    public static func count(root: String) -> Int {
        let online = Files.text(root + "/sys/devices/system/cpu/online").map { numbers(in: $0) }
        let allowed = Files.text(root + "/proc/self/status")?.split(separator: "\n")
            .first { $0.hasPrefix("Cpus_allowed_list:") }
            .map { numbers(in: $0.dropFirst(18).drop { $0.isWhitespace }) }
        let usable: Int
        switch (online, allowed) {
        // Processors that could be added later are allowed, too.
        case (let online?, let allowed?): usable = online.intersection(allowed).count
        case (let known?, nil), (nil, let known?): usable = known.count
        case (nil, nil): usable = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        }
        return max(1, min(usable, quota(root: root) ?? usable))
    }

    /// `0-3,8`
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

    /// The least quota of processor time, in processors, rounded up: `cpu.max` is `150000 100000`.
    private static func quota(root: String) -> Int? {
        var least: Int?
        ControlGroups.forEach(root: root, controller: "cpu") { folder, isSecond in
            let texts =
                isSecond
                ? Files.text(folder + "/cpu.max")?.split(separator: " ").map(String.init) ?? []
                : ["cpu.cfs_quota_us", "cpu.cfs_period_us"].map {
                    Files.text(folder + "/" + $0) ?? ""
                }
            // `max` or -1 where there is none.
            let times = texts.compactMap { Int($0) }
            guard times.count == 2, times[0] > 0, times[1] > 0 else { return }
            let count = (times[0] - 1) / times[1] + 1
            least = min(least ?? count, count)
        }
        return least
    }
}
