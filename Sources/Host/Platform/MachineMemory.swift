import Glibc

/// Reports how much memory this process may use.
public enum MachineMemory {
    /// The physical memory in bytes, or this process's cgroup limit if that is lower.
    public static var byteCount: UInt64 {
        let pages = UInt64(max(0, sysconf(Int32(_SC_PHYS_PAGES))))
        let whole = pages * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE))))
        return min(whole, allowedByteCount(root: "") ?? whole)
    }

    /// The most that this process can allocate, which `ulimit -d` and `ulimit -v` may lower.
    public static var allocatableByteCount: UInt64 {
        [RLIMIT_DATA, RLIMIT_AS].reduce(byteCount) { least, resource in
            var limit = rlimit()
            return unsafe getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0
                ? min(least, UInt64(limit.rlim_cur)) : least
        }
    }

    /// The lowest memory limit of this process's cgroups and their ancestors (cgroups(7):
    /// `memory.max` and `memory.high` in v2, `memory.limit_in_bytes` in v1); nil if there is none.
    ///
    /// - Parameter root: a prefix for `/proc` and `/sys`; empty on a real machine.
    public static func allowedByteCount(root: String) -> UInt64? {
        var least: UInt64?
        ControlGroups.forEach(root: root, controller: "memory") { folder, isSecond in
            if let limit = limit(in: folder, isSecond) { least = min(least ?? limit, limit) }
        }
        return least
    }

    /// The memory that would be available if this process used none, or nil if that can't be read.
    /// Files that other programs have mapped count as available, like the rest of the page cache.
    public static func availableByteCount(root: String = "") -> UInt64? {
        guard var least = figures(in: root + "/proc/meminfo")["MemAvailable"] else { return nil }
        // ZFS gives its cache back on demand, but the kernel counts it as used.
        let cache = figures(in: root + "/proc/spl/kstat/zfs/arcstats")
        if let size = cache["size"], let floor = cache["c_min"] { least += size - min(size, floor) }
        ControlGroups.forEach(root: root, controller: "memory") { folder, isSecond in
            guard let limit = limit(in: folder, isSecond), limit < 1 << 62 else { return }
            let usage = figures(in: folder + "/memory.stat")
            let names = isSecond ? ["anon", "shmem"] : ["total_rss", "total_shmem"]
            least = min(least, limit - min(limit, names.reduce(0) { $0 + (usage[$1] ?? 0) }))
        }
        let own = figures(in: root + "/proc/self/status")
        return least + (own["RssAnon"] ?? 0) + (own["RssShmem"] ?? 0)
    }

    /// The size of the files, such as weights, that this process's parent has in memory.
    public static var parentsMappedByteCount: UInt64 {
        figures(in: "/proc/\(getppid())/status")["RssFile"] ?? 0
    }

    private static func limit(in folder: String, _ isSecond: Bool) -> UInt64? {
        (isSecond ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]).compactMap {
            Files.text(folder + "/" + $0).flatMap { UInt64($0) }
        }.min()
    }

    /// Reads the lines of a file that begin with a name and end with a number of bytes or of kB.
    private static func figures(in path: String) -> [String: UInt64] {
        var figures: [String: UInt64] = [:]
        for line in Array((Files.text(path) ?? "").utf8).split(separator: 0x0A) {
            let words = line.split { $0 <= 0x20 || $0 == 0x3A }.map {
                String(decoding: $0, as: UTF8.self)
            }
            guard words.count > 1 else { continue }
            figures[words[0]] =
                words.last == "kB"
                ? UInt64(words[1]).map { $0 << 10 } : UInt64(words[words.count - 1])
        }
        return figures
    }
}
