import Glibc
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Store
import TestProcesses
import Testing

/// Sends garbage datagrams to a real node on loopback.
@Suite(.serialized, .built("bored")) struct GarbageTests {
    /// Resident memory in KiB. Files in /proc report no size, so they need a fixed buffer.
    private func resident(_ processID: pid_t) -> Int {
        let file = unsafe open("/proc/\(processID)/status", O_RDONLY)
        guard file >= 0 else { return 0 }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 4_096)
        // The count is the buffer's size.
        let count = unsafe read(file, &bytes, bytes.count)
        for line in String(decoding: bytes.prefix(max(0, count)), as: UTF8.self).split(
            separator: "\n") where line.hasPrefix("VmRSS:")
        {
            return Int(line.filter { $0.isNumber }) ?? 0
        }
        return 0
    }

    /// Random bytes that resemble a packet to varying degrees.
    private func garbage(_ random: inout SeededRandom) -> [UInt8] {
        let lengths = [0, 1, 3, 4, 16, 33, 64, 352, 512, 1_199, 1_200, random.below(1_201)]
        let count = lengths[random.below(lengths.count)]
        var bytes = (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        guard random.below(4) > 0, bytes.count >= 4 else { return bytes }
        // Every packet starts with a kind, the version and two zeros.
        bytes.replaceSubrange(0..<4, with: [UInt8(random.below(9)), 1, 0, 0])
        return bytes
    }

    /// The node's counters that record actions by peers.
    private func deeds(_ directory: DataDirectory) throws -> [ModuleCounters] {
        let names = [
            "sessionsEstablished", "handshakesAnswered", "messagesReceived", "pathsChanged",
        ]
        let modules = try #require(directory.askCounters())
        return modules.filter { $0.name == "sessions" }.map { module in
            ModuleCounters(
                name: module.name, counts: module.counts.filter { names.contains($0.name) })
        }
    }

    /// The number of datagrams dropped for any reason.
    private func droppedCount(_ directory: DataDirectory) throws -> UInt64 {
        let modules = try #require(directory.askCounters())
        return modules.flatMap(\.counts).filter { $0.name.hasPrefix("dropped") }
            .reduce(0) { $0 + $1.value }
    }

    @Test func `garbage at a running node's port changes nothing but counters`() throws {
        let program = try BuiltProgram("bored")
        let place = try TemporaryDirectory(prefix: "bored-tests")
        let data = place.path
        let swarm = "garbage-\(getpid())"
        let node = try TestProcess(
            program.path,
            [
                "node", "--listen", "127.0.0.1:0", "--swarm", swarm, "--data", "\(data)/node",
                "--run", "always",
            ])
        defer { node.kill() }
        let address = try eventually(within: .seconds(20), showing: node.output) {
            try DataDirectory("\(data)/node").runningNode()?.address
        }
        let prompt = [
            "prompt", "Hello!", "--seed", "1", "--max-tokens", "20", "--peer",
            address.description, "--swarm", swarm, "--wait", "30", "--data", "\(data)/client",
        ]
        // The first prompt may report that it is waiting for the node to load its layers.
        _ = try program.run(prompt)
        let before = try program.run(prompt)
        #expect(before.code == 0, "\(before.output)")
        let sizeBefore = resident(node.processID)
        let home = try DataDirectory("\(data)/node")
        // The counters lag slightly.
        usleep(600_000)
        let (deedsBefore, droppedBefore) = (try deeds(home), try droppedCount(home))
        var random = SeededRandom(seed: 1)
        var socket = try DatagramSocket(binding: PeerAddress(127, 0, 0, 1, port: 0))
        for index in 0..<20_000 {
            socket.send(garbage(&random), to: address)
            // Send about as fast as the node reads, so that the kernel drops few datagrams.
            if index % 64 == 63 { usleep(500) }
        }
        // The kernel may have dropped some of them itself.
        try eventually { try droppedCount(home) > droppedBefore + 10_000 }
        usleep(600_000)
        var answered = 0
        try socket.receive { _, _ in answered += 1 }
        #expect(answered == 0)
        #expect(try deeds(home) == deedsBefore)
        let after = try program.run(prompt)
        #expect(after.code == 0 && after.output == before.output, "\(after.output)")
        #expect(!node.hasEnded)
        #expect(sizeBefore > 0 && resident(node.processID) < sizeBefore + 8 * 1_024)
    }
}
