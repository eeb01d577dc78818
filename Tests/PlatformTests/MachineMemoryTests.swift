import Glibc
import Platform
import Primitives
import TestHost
import Testing

/// All sizes in these tests are in MiB.
extension FakeMachine {
    fileprivate var reading: MemoryReading? { MemoryReading(root: root) }
    fileprivate var total: UInt64? { reading.map { $0.totalByteCount >> 20 } }
    fileprivate var available: UInt64? { reading.map { $0.availableByteCount >> 20 } }

    fileprivate func writeKilobytes(_ sizes: KeyValuePairs<String, UInt64>, to path: String) {
        write(sizes.map { "\($0):\t \($1 << 10) kB\n" }.joined(), to: "proc/" + path)
    }

    fileprivate func writeBytes(_ sizes: KeyValuePairs<String, UInt64>, to path: String) {
        write(sizes.map { "\($0) \($1 << 20)\n" }.joined(), to: path)
    }

    fileprivate func limit(to size: UInt64, in path: String) {
        write("\(size << 20)\n", to: "sys/fs/cgroup/" + path)
    }
}

struct MachineMemoryTests {
    private let machine = FakeMachine()

    init() { machine.writeKilobytes(["MemTotal": 1_000, "MemAvailable": 900], to: "meminfo") }

    @Test func `a machine without control groups allows all it has`() {
        machine.write("0::/\n", to: "proc/self/cgroup")
        #expect(machine.total == 1_000)
        machine.write("max\n", to: "sys/fs/cgroup/memory.max")
        #expect(machine.total == 1_000)
        #expect((1...MachineMemory.hostByteCount).contains(MachineMemory.byteCount))
    }

    @Test func `no figure exceeds the physical memory`() {
        let host = MachineMemory.hostByteCount >> 20
        machine.writeKilobytes(["MemTotal": 3 * host, "MemAvailable": 2 * host], to: "meminfo")
        #expect(machine.total == host && machine.available == host)
    }

    @Test func `nothing is read from a kernel that does not say what is available`() {
        machine.writeKilobytes(["MemTotal": 1_000, "MemFree": 900], to: "meminfo")
        #expect(machine.reading == nil)
    }

    @Test func `available memory includes the page cache and the process's own`() {
        machine.writeKilobytes(["RssAnon": 20, "RssFile": 90], to: "self/status")
        #expect(machine.available == 920)
        machine.write("0::/\n", to: "proc/self/cgroup")
        machine.limit(to: 500, in: "memory.max")
        machine.writeBytes(
            ["anon": 100, "file": 300, "shmem": 10], to: "sys/fs/cgroup/memory.stat")
        #expect(machine.available == 410)
    }

    @Test func `the cache of ZFS is available to its host, but not to a container`() {
        machine.writeBytes(["c_min 4": 10, "size 4": 60], to: "proc/spl/kstat/zfs/arcstats")
        #expect(machine.available == 900)
        let host = (MachineMemory.hostByteCount >> 20) + 1
        machine.writeKilobytes(["MemTotal": host, "MemAvailable": 900], to: "meminfo")
        #expect(machine.available == 950)
    }

    @Test func `locked files are not available in a control group`() {
        machine.write("0::/\n", to: "proc/self/cgroup")
        machine.limit(to: 500, in: "memory.max")
        machine.writeBytes(
            ["anon": 100, "file": 300, "active_anon": 70, "inactive_anon": 20, "unevictable": 310],
            to: "sys/fs/cgroup/memory.stat")
        #expect(machine.available == 100)
    }

    @Test func `the least of a group's limits and of those above it counts`() {
        machine.write("0::/mesh.slice/node.service\n", to: "proc/self/cgroup")
        machine.limit(to: 300, in: "mesh.slice/memory.max")
        #expect(machine.total == 300)
        machine.write("max\n", to: "sys/fs/cgroup/mesh.slice/node.service/memory.max")
        machine.limit(to: 200, in: "mesh.slice/node.service/memory.high")
        #expect(machine.total == 200)
        machine.limit(to: 100, in: "memory.max")
        #expect(machine.total == 100)
    }

    @Test func `a container of the first version sees its own limit and those of hidden groups`() {
        machine.write(
            "11:cpu,cpuacct:/docker/ab12\n4:memory:/docker/ab12\n1:name=systemd:/x:y\n",
            to: "proc/self/cgroup")
        machine.write("9223372036854771712\n", to: "sys/fs/cgroup/memory/memory.limit_in_bytes")
        #expect(machine.total == 1_000)
        machine.limit(to: 512, in: "memory/memory.limit_in_bytes")
        #expect(machine.total == 512)
        machine.writeBytes(
            ["hierarchical_memory_limit": 256], to: "sys/fs/cgroup/memory/memory.stat")
        #expect(machine.total == 256)
    }

    @Test func `files that say something else limit nothing`() {
        machine.write("\n::\n0\nmemory\n0::/a\n", to: "proc/self/cgroup")
        machine.write("-1\n", to: "sys/fs/cgroup/memory.max")
        machine.write("lots", to: "sys/fs/cgroup/a/memory.max")
        #expect(machine.total == 1_000)
    }
}

/// A computer of 1,000 MiB with 900 available, on which this process has mapped 500.
struct ThrashingTests {
    private let machine = FakeMachine()
    private var detector = ThrashingDetector()
    private var now = Instant.origin

    private func pages(_ size: UInt64) -> UInt64 { (size << 20) / UInt64(getpagesize()) }

    /// Returns the available memory a second later. `refaults` is the sum since the start.
    private mutating func look(own: UInt64 = 500, others: UInt64, refaults: UInt64) -> UInt64? {
        machine.writeKilobytes(
            ["MemTotal": 1_000, "MemAvailable": 900, "Mapped": own + others], to: "meminfo")
        machine.writeKilobytes(["RssFile": own], to: "self/status")
        machine.write("workingset_refault_file \(pages(refaults))\n", to: "proc/vmstat")
        now = now + .seconds(1)
        guard let reading = machine.reading else { return nil }
        return detector.availableByteCount(after: reading, at: now) >> 20
    }

    @Test mutating func `another program's mapped files count while it reads them again`() {
        #expect(look(others: 400, refaults: 7_000) == 900)
        #expect(look(others: 400, refaults: 7_100) == 600)
        now = now + .minutes(9)
        #expect(look(own: 0, others: 600, refaults: 7_100) == 400)
        now = now + .minutes(2)
        #expect(look(own: 0, others: 600, refaults: 7_100) == 900)
    }

    @Test mutating func `the memory returns as soon as that program ends`() {
        _ = look(others: 400, refaults: 0)
        _ = look(others: 400, refaults: 100)
        #expect(look(others: 50, refaults: 100) == 900)
    }

    @Test mutating func `a repeated copy takes nothing`() {
        _ = look(others: 80, refaults: 0)
        #expect(look(own: 100, others: 80, refaults: 5_000) == 900)
    }

    @Test mutating func `loading weights that were evicted is no conflict`() {
        _ = look(own: 0, others: 400, refaults: 0)
        #expect(look(own: 240, others: 400, refaults: 250) == 900)
        #expect(look(own: 500, others: 400, refaults: 500) == 900)
    }

    @Test(arguments: [(0, 600), (60, 900)] as [(Int, UInt64)])
    mutating func `the refaults of a slow disk add up, but occasional ones don't`(
        pauseSeconds: Int, expected: UInt64
    ) {
        for step in 0..<5 as Range<UInt64> {
            _ = look(others: 400, refaults: step * 10)
            now = now + .seconds(pauseSeconds)
        }
        #expect(look(others: 400, refaults: 50) == expected)
    }

    @Test mutating func `a container looks only at its own programs`() {
        machine.write("0::/\n", to: "proc/self/cgroup")
        machine.limit(to: 800, in: "memory.max")
        let stat = "file_mapped \(780 << 20)\nworkingset_refault_file "
        machine.write(stat + "0\n", to: "sys/fs/cgroup/memory.stat")
        _ = look(others: 400, refaults: 0)
        #expect(look(others: 400, refaults: 900) == 800)
        machine.write(stat + "\(pages(100))\n", to: "sys/fs/cgroup/memory.stat")
        #expect(look(others: 400, refaults: 900) == 600)
    }
}

struct MachineProcessorTests {
    private let machine = FakeMachine()

    private var count: Int { MachineCPUs.count(root: machine.root) }

    @Test func `as many threads as the process may use run by default`() {
        #expect(MachineCPUs.count >= 1)
        machine.write("0-7\n", to: "sys/devices/system/cpu/online")
        #expect(count == 8)
        // Every process's affinity mask includes CPUs that could be hot-plugged later.
        machine.write("Name:\tbored\nCpus_allowed_list:\t0-127\n", to: "proc/self/status")
        #expect(count == 8)
        machine.write("Cpus_allowed_list:\t1,4-6\nMems:\t0\n", to: "proc/self/status")
        #expect(count == 4)
    }

    @Test func `a container's share of the processors counts, rounded up`() {
        machine.write("0-15\n", to: "sys/devices/system/cpu/online")
        machine.write("0::/pod/node\n", to: "proc/self/cgroup")
        machine.write("max 100000\n", to: "sys/fs/cgroup/pod/node/cpu.max")
        #expect(count == 16)
        machine.write("250000 100000\n", to: "sys/fs/cgroup/pod/cpu.max")
        #expect(count == 3)
        machine.write("20000 100000\n", to: "sys/fs/cgroup/cpu.max")
        #expect(count == 1)
        machine.write("5:cpu,cpuacct:/docker/ab\n", to: "proc/self/cgroup")
        machine.write("-1\n", to: "sys/fs/cgroup/cpu/cpu.cfs_quota_us")
        machine.write("100000\n", to: "sys/fs/cgroup/cpu/cpu.cfs_period_us")
        #expect(count == 16)
        machine.write("400000\n", to: "sys/fs/cgroup/cpu/cpu.cfs_quota_us")
        #expect(count == 4)
    }
}
