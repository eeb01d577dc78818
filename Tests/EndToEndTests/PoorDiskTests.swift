import Glibc
import Platform
import Primitives
import TestProcesses
import Testing

/// Runs a program with the kernel refusing features that some file systems lack: locks, hard links
/// and permissions. Requires Python and seccomp(2).
private enum PoorDisk {
    private static let script = """
        import ctypes, os, platform, struct, sys
        # flock, link, linkat, chmod and fchmodat.
        lacking = [32, 37, 53] if platform.machine() == 'aarch64' else [73, 86, 265, 90, 268]
        def step(code, yes, no, value): return struct.pack('=HBBI', code, yes, no, value)
        # Load the call's number; each one that is lacking ends in EOPNOTSUPP, all others run.
        rules = [step(0x20, 0, 0, 0)]
        for call in lacking: rules += [step(0x15, 0, 1, call), step(0x06, 0, 0, 0x0005005F)]
        rules.append(step(0x06, 0, 0, 0x7FFF0000))
        text = ctypes.create_string_buffer(b''.join(rules))
        program = ctypes.create_string_buffer(
            struct.pack('@HP', len(rules), ctypes.addressof(text)))
        kernel = ctypes.CDLL(None)
        if kernel.prctl(38, 1, 0, 0, 0) or kernel.prctl(22, 2, program, 0, 0): sys.exit(99)
        os.execv(sys.argv[1], sys.argv[1:])
        """

    static func start(_ program: String, _ arguments: [String]) throws -> TestProcess {
        try TestProcess("/usr/bin/env", ["python3", "-c", script, program] + arguments)
    }

    static let canBeMade = (try? start("/bin/true", []).finish())?.code == 0
}

/// Tests nodes on a file system without locks, hard links or permissions.
@Suite(
    .serialized, .built("bored"),
    .enabled(if: PoorDisk.canBeMade, "needs seccomp and Python: sudo apt-get install python3"))
struct PoorDiskTests {
    @Test func `a folder without locks, links, sockets and permissions serves one node`() throws {
        let mesh = try ProcessMesh(named: "poor")
        let data = mesh.data(0)
        func run(_ arguments: [String]) throws -> TestProcess.Outcome {
            try PoorDisk.start(mesh.program, arguments).finish()
        }
        let asNode = [
            "node", "--listen", "127.0.0.1:0", "--swarm", mesh.swarm, "--run", "always", "--data",
            data,
        ]
        let node = try PoorDisk.start(mesh.program, asNode)
        defer { node.kill() }
        try node.wait(within: .seconds(20)) {
            try run(["presence", "--data", data, "--run", "always"]).output.hasPrefix(
                "the node is idle")
        }
        let health = try run(["health", "--here", "--data", data])
        #expect(health.output.contains("nodes seen: 1"), "\(health.output)")
        let second = try run(asNode)
        #expect(second.code == 1 && second.output.contains("Another node uses the data directory"))
    }
}
