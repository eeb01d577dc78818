import TestHost
import Glibc
import Platform
import Testing

struct MachineMemoryTests {
    private let machine = FakeMachine()

    private var allowed: UInt64? { MachineMemory.allowedByteCount(root: machine.root) }

    @Test func `a machine without control groups allows all it has`() {
        #expect(allowed == nil)
        machine.write("0::/\n", to: "proc/self/cgroup")
        #expect(allowed == nil)
        machine.write("max\n", to: "sys/fs/cgroup/memory.max")
        #expect(allowed == nil)
        let pages = UInt64(sysconf(Int32(_SC_PHYS_PAGES)))
        let whole = pages * UInt64(sysconf(Int32(_SC_PAGESIZE)))
        #expect((1...whole).contains(MachineMemory.byteCount))
    }

    @Test func `available memory includes the page cache, ZFS's cache and the process's own`() {
        var available: UInt64? {
            MachineMemory.availableByteCount(root: machine.root).map { $0 >> 10 }
        }
        #expect(available == nil)
        machine.write("MemFree:   10 kB\nMemAvailable:   3000 kB\n", to: "proc/meminfo")
        machine.write(
            "Name:\tbored\nRssAnon:\t 200 kB\nRssFile:\t 900 kB\n", to: "proc/self/status")
        #expect(available == 3_200)
        machine.write("c_min  4  102400\nsize  4  1126400\n", to: "proc/spl/kstat/zfs/arcstats")
        #expect(available == 4_200)
        machine.write("0::/\n", to: "proc/self/cgroup")
        machine.write("2048000\n", to: "sys/fs/cgroup/memory.max")
        machine.write("anon 512000\nfile 1500000\nshmem 102400\n", to: "sys/fs/cgroup/memory.stat")
        #expect(available == 1_600)
    }

    @Test func `the least of a group's limits and of those above it counts`() {
        machine.write("0::/mesh.slice/node.service\n", to: "proc/self/cgroup")
        let folder = "sys/fs/cgroup/mesh.slice"
        machine.write("3000000000\n", to: folder + "/memory.max")
        #expect(allowed == 3_000_000_000)
        machine.write("max\n", to: folder + "/node.service/memory.max")
        machine.write("2000000000\n", to: folder + "/node.service/memory.high")
        #expect(allowed == 2_000_000_000)
        machine.write("1000000000\n", to: "sys/fs/cgroup/memory.max")
        #expect(allowed == 1_000_000_000)
    }

    @Test func `a container of the first version sees its machine's path, and its own limit`() {
        machine.write(
            "11:cpu,cpuacct:/docker/ab12\n4:memory:/docker/ab12\n1:name=systemd:/x:y\n",
            to: "proc/self/cgroup")
        machine.write("9223372036854771712\n", to: "sys/fs/cgroup/memory/memory.limit_in_bytes")
        #expect(allowed == 9_223_372_036_854_771_712)
        machine.write("536870912\n", to: "sys/fs/cgroup/memory/memory.limit_in_bytes")
        #expect(allowed == 536_870_912)
    }

    @Test func `files that say something else limit nothing`() {
        machine.write("\n::\n0\nmemory\n0::/a\n", to: "proc/self/cgroup")
        machine.write("-1\n", to: "sys/fs/cgroup/memory.max")
        machine.write("lots", to: "sys/fs/cgroup/a/memory.max")
        #expect(allowed == nil)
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
