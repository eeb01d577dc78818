import Glibc

/// Reports how much memory this process may use.
public enum MachineMemory {
    /// The memory of the computer or container in bytes, or this process's cgroup limit if that is
    /// lower.
    public static var byteCount: UInt64 { MemoryReading()?.totalByteCount ?? hostByteCount }

    /// The most that this process can allocate, which `ulimit -d` and `ulimit -v` may lower.
    public static var allocatableByteCount: UInt64 {
        [RLIMIT_DATA, RLIMIT_AS].reduce(byteCount) { least, resource in
            var limit = rlimit()
            return unsafe getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0
                ? min(least, UInt64(limit.rlim_cur)) : least
        }
    }

    /// The size of the files, such as weights, that this process's parent has in memory.
    public static var parentsMappedByteCount: UInt64 {
        figures(in: "/proc/\(getppid())/status")["RssFile"] ?? 0
    }

    /// The physical memory, which a container's limit does not change.
    package static let hostByteCount = UInt64(max(0, sysconf(Int32(_SC_PHYS_PAGES)))) * pageSize
    fileprivate static let pageSize = UInt64(getpagesize())
}

/// The state of the memory at one moment, from `/proc/meminfo` and this process's cgroups.
///
/// In an LXC container the limit is on a hidden cgroup, and only `/proc/meminfo` shows it.
package struct MemoryReading: Sendable {
    package private(set) var totalByteCount: UInt64
    /// The memory that would be available if this process used none. It includes the page cache,
    /// except for locked pages.
    package private(set) var availableByteCount: UInt64
    /// The part of that page cache which other programs have mapped.
    private(set) var othersMappedByteCount: UInt64
    let ownMappedByteCount: UInt64
    /// How much has been read from disk again after its eviction, since some time in the past.
    private(set) var refaultByteCount: UInt64 = 0

    /// Returns nil if the kernel does not say.
    ///
    /// - Parameter root: a prefix for `/proc` and `/sys`; empty on a real machine.
    package init?(root: String = "") {
        let machine = figures(in: root + "/proc/meminfo")
        let own = figures(in: root + "/proc/self/status")
        guard let total = machine["MemTotal"], let available = machine["MemAvailable"] else {
            return nil
        }
        totalByteCount = min(total, MachineMemory.hostByteCount)
        availableByteCount = available
        ownMappedByteCount = own.sum("RssFile")
        othersMappedByteCount = machine.sum("Mapped").less(machine.sum("Shmem", "Unevictable"))
        // ZFS gives its cache back on demand, but the kernel counts it as used. A container sees
        // the cache of its host, which is no part of its own memory.
        if total >= MachineMemory.hostByteCount {
            let cache = figures(in: root + "/proc/spl/kstat/zfs/arcstats")
            availableByteCount += cache.sum("size").less(cache["c_min"] ?? .max)
        }
        var refaultCount: UInt64?
        ControlGroups.forEach(root: root, controller: "memory") { folder, isSecond in
            guard let group = GroupMemory(in: folder, isSecond: isSecond), group.limit < total
            else { return }
            availableByteCount = min(availableByteCount, group.limit.less(group.used))
            // Programs compete for the page cache within the tightest limit.
            guard group.limit < totalByteCount else { return }
            totalByteCount = group.limit
            othersMappedByteCount = group.mapped
            refaultCount = group.refaultCount
        }
        refaultCount = refaultCount ?? figures(in: root + "/proc/vmstat").refaultCount(prefix: "")
        refaultByteCount = (refaultCount ?? 0) &* MachineMemory.pageSize
        othersMappedByteCount = othersMappedByteCount.less(ownMappedByteCount)
        availableByteCount += own.sum("RssAnon", "RssShmem")
        availableByteCount = min(availableByteCount, totalByteCount)
    }
}

/// One cgroup's memory in bytes, as the kernel's cgroup-v2.rst and cgroup-v1/memory.rst define it.
private struct GroupMemory {
    let limit: UInt64
    /// The memory that can't be dropped: anonymous, shared and locked.
    let used: UInt64
    /// The mapped files that can be dropped.
    let mapped: UInt64
    let refaultCount: UInt64?

    /// Returns nil if the group has no limit.
    init?(in folder: String, isSecond: Bool) {
        let names = isSecond ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]
        guard
            let own = names.compactMap({ Files.text(folder + "/" + $0).flatMap { UInt64($0) } })
                .min()
        else { return nil }
        let usage = figures(in: folder + "/memory.stat")
        let all = isSecond ? "" : "total_"
        // Version 1 also shows the limits of the ancestors that a container can't see.
        limit = min(own, usage["hierarchical_memory_limit"] ?? own)
        // Only the lists of pages tell locked files apart, and they lag behind the other figures.
        used = max(
            usage.sum(isSecond ? "anon" : "total_rss", all + "shmem"),
            usage.sum(all + "active_anon", all + "inactive_anon", all + "unevictable"))
        mapped = usage.sum(isSecond ? "file_mapped" : "total_mapped_file")
            .less(usage.sum(all + "shmem", all + "unevictable"))
        refaultCount = usage.refaultCount(prefix: all)
    }
}

/// Reads the lines of a file that begin with a name and end with a number of bytes or of kB.
private func figures(in path: String) -> [String: UInt64] {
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

extension [String: UInt64] {
    fileprivate func sum(_ names: String...) -> UInt64 { names.reduce(0) { $0 &+ (self[$1] ?? 0) } }

    /// The number of pages of files that were read again. Linux 5.9 renamed the counter.
    fileprivate func refaultCount(prefix: String) -> UInt64? {
        self[prefix + "workingset_refault_file"] ?? self[prefix + "workingset_refault"]
    }
}

extension UInt64 {
    /// The difference, or 0 if it would be negative.
    func less(_ other: UInt64) -> UInt64 { self - Swift.min(self, other) }
}
