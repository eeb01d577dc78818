import Commands
import Discovery
import Glibc
import Identity
import Membership
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests zero-configuration discovery between machines on one switch, as in a home.
@Suite(.serialized, .namespaces)
struct LocalNetworkTests {
    private let answer = "A mesh is a group of computers that work together."
    private let half = ["--layers", "3"]
    /// Whether `--stats` names two nodes with half of the layers each.
    private func isShared(_ output: String) -> Bool {
        output.contains("layers 0-2, ") && output.contains("layers 3-5)")
    }

    /// A wrapper for the program that enables local discovery, which tests otherwise disable.
    private final class Sociable {
        let place: TemporaryDirectory
        var path: String { place.path + "/bored" }

        init() throws {
            place = try TemporaryDirectory(prefix: "bored-sociable")
            let program = try BuiltProgram("bored").path
            let script = "#!/bin/sh\nBORED_NO_LOCAL_DISCOVERY=0 exec '\(program)' \"$@\"\n"
            try TestProcess.writeScript(script, to: path)
        }
    }

    /// The last machine is the switch.
    private func home(_ names: [String], program: String) throws -> Machines {
        let machines = try Machines(names + ["switch"], program: program)
        let hub = names.count
        try machines.ip(hub, "link add br0 type bridge")
        try machines.ip(hub, "link set br0 up")
        for machine in names.indices {
            let port = "port\(machine)"
            try machines.connect(
                (machine, "eth0", "10.77.1.\(machine + 1)/24"), (hub, port, "10.77.9.1/32"))
            try machines.ip(hub, "address flush dev \(port)")
            try machines.ip(hub, "link set \(port) master br0")
        }
        return machines
    }

    @Test func `two nodes and a prompt find each other without any address`() throws {
        let program = try Sociable()
        let machines = try home(["a", "b", "c"], program: program.path)
        for machine in 0...1 { try machines.startNode(on: machine, half) }
        for machine in 0...1 { try machines.waitForAllLayers(knownTo: machine) }
        let run = try machines.ask(on: 2, "What is a mesh?", ["--wait", "30", "--stats"])
        #expect(run.code == 0 && run.output.contains(answer), "\(run.output)")
        #expect(run.output.contains("found on the local network"), "\(run.output)")
        // Each node has half of the layers.
        #expect(isShared(run.output), "\(run.output)")
        let health = try machines.run(
            on: 2, ["health", "--swarm", "machines", "--data", machines.data(2)])
        #expect(health.code == 0 && health.output.contains("nodes seen: 2"), "\(health.output)")
    }

    @Test func `--wait outlasts a node that is too busy to be discovered`() throws {
        let program = try Sociable()
        let machines = try home(["a", "b"], program: program.path)
        let node = try machines.startNode(on: 0, [])
        try machines.waitForAllLayers(knownTo: 0)
        node.send(SIGSTOP)
        let prompt = try machines.begin(on: 1, "Hi", ["--model", "other", "--wait", "30"])
        sleep(UInt32(DiscoverySettings.searchTime.milliseconds / 1_000 + 2))
        node.send(SIGCONT)
        try prompt.wait(for: "found on the local network")
    }

    @Test func `a laptop that comes into the network later finds the node there`() throws {
        let program = try Sociable()
        let machines = try home(["a", "b"], program: program.path)
        try machines.ip(1, "link set eth0 down")
        for machine in 0...1 { try machines.startNode(on: machine, half) }
        // Each node chooses its layers before it can know of the other.
        for machine in 0...1 { try machines.waitForLayers(on: machine) }
        try machines.ip(1, "link set eth0 up")
        for machine in 0...1 { try machines.waitForAllLayers(knownTo: machine) }
        let run = try machines.ask(on: 1, "What is a mesh?", ["--wait", "30", "--stats"])
        #expect(isShared(run.output) && run.output.contains(answer), "\(run.output)")
    }

    @Test func `another swarm, and nodes that keep to themselves, are not found`() throws {
        let program = try Sociable()
        let machines = try home(["a", "b", "c"], program: program.path)
        try machines.startNode(on: 0, ["--no-local-discovery"])
        try machines.startNode(on: 1, [])
        for machine in 0...1 { try machines.waitForLayers(on: machine) }
        func health(_ words: [String]) throws -> TestProcess.Outcome {
            try machines.run(on: 2, ["health", "--data", machines.data(2)] + words)
        }
        let other = try health(["--swarm", "other"])
        #expect(other.code == 2 && other.output.contains("or the local network"))
        let own = try health(["--swarm", "machines"])
        #expect(own.code == 0 && own.output.contains("nodes seen: 1"), "\(own.output)")
        let closed = try health(["--swarm", "machines", "--no-local-discovery"])
        #expect(closed.code == 2 && closed.output.contains("running on this machine. Start one"))
    }

    @Test func `a line of one node leads another there, also after its next start`() throws {
        let machines = try home(["a", "b", "c"], program: try BuiltProgram("bored").path)
        try machines.startNode(on: 0, half)
        try machines.waitForLayers(on: 0)
        let invited = try machines.run(on: 0, ["invite", "--data", machines.data(0)])
        let line = try #require(invited.output.split(separator: "\n").first)
        #expect(invited.code == 0 && line.hasPrefix("bored"), "\(invited.output)")
        let invitation = try Invitation(in: String(line))
        #expect(invitation.swarm == "machines" && DataDirectory.hasInvited(in: machines.data(0)))
        #expect(invitation.addresses == [PeerAddress(10, 77, 1, 1, port: 7_777)])

        let node = try machines.startNode(on: 1, half + ["--join", String(line)])
        try machines.waitForAllLayers(knownTo: 1)
        let health = try machines.run(
            on: 2, ["health", "--data", machines.data(2), "--join", "'\(line)'"])
        #expect(health.code == 0 && health.output.contains("nodes seen: 2"), "\(health.output)")
        // Commands that use this directory default to the swarm that its node joined.
        let question = ["prompt", "What is a mesh?", "--data", machines.data(1), "--stats"]
        let answered = try machines.run(on: 1, question)
        #expect(isShared(answered.output), "\(answered.output)")
        node.stop()
        let settings = try Settings(
            try #require(Program.specifications.first { $0.name == "node" }),
            arguments: ["--data", machines.data(1)], environment: { _ in nil },
            readFile: { try? FileBytes.read($0) })
        #expect(settings.mesh.peers == ["10.77.1.1:7777"])
        #expect(settings.mesh.swarm == "machines")
    }
}
