import Glibc
import Platform
import TestProcesses
import Testing

/// Tests realistic deployments: two machines, containers, and a laptop that changes networks.
@Suite(.serialized, .namespaces)
struct TwoMachinesTests {
    private let half = ["--layers", "3"]
    private let answer = "A mesh is a group of computers that work together."

    @Test func `a prompt beside one node uses the layers of the other machine`() throws {
        let machines = try Machines(["a", "b"], program: try BuiltProgram("bored").path)
        try machines.connect((0, "eth0", "10.77.1.1/24"), (1, "eth0", "10.77.1.2/24"))
        try machines.startNode(on: 0, half)
        try machines.startNode(on: 1, half + ["--peer", "10.77.1.1:7777"])
        for machine in 0...1 { try machines.waitForAllLayers(knownTo: machine) }
        for machine in 0...1 {
            let run = try machines.ask(on: machine, "What is a mesh?", ["--wait", "30"])
            #expect(run.code == 0 && run.output.contains(answer), "\(run.output)")
        }
    }

    /// Both containers have the same address, as with two fresh Docker installations.
    @Test(.addressTranslation)
    func `two containers with published ports share a model, whoever asks`() throws {
        let names = ["a", "b", "c", "d"]
        let machines = try Machines(names, program: try BuiltProgram("bored").path)
        try machines.connect((0, "eth0", "10.77.1.1/24"), (1, "eth0", "10.77.1.2/24"))
        for host in 0...1 {
            let guest = host + 2
            try machines.connect(
                (host, "docker0", "172.17.0.1/16"), (guest, "eth0", "172.17.0.2/16"))
            try machines.ip(guest, "route add default via 172.17.0.1")
            try machines.publish(7777, of: "172.17.0.2", on: host, outside: "eth0")
        }
        try machines.startNode(on: 2, half + ["--advertise", "10.77.1.1:7777"])
        try machines.startNode(
            on: 3, half + ["--advertise", "10.77.1.2:7777", "--peer", "10.77.1.1:7777"])
        for guest in 2...3 { try machines.waitForAllLayers(knownTo: guest) }
        for (place, peer) in [(2, []), (3, []), (0, ["--peer", "10.77.1.2:7777"])] {
            let run = try machines.ask(on: place, "What is a mesh?", ["--wait", "30"] + peer)
            #expect(run.code == 0 && run.output.contains(answer), "from \(place): \(run.output)")
        }
    }

    @Test func `a laptop that changes its Wi-Fi in the middle of a text gets the rest of it`()
        throws
    {
        let machines = try Machines(["a", "b"], program: try BuiltProgram("bored").path)
        for network in 1...2 {
            try machines.connect(
                (0, "wlan\(network)", "10.77.\(network).1/24"),
                (1, "wlan\(network)", "10.77.\(network).2/24"))
        }
        try machines.ip(1, "address flush dev wlan2")
        try machines.ip(1, "route add default via 10.77.1.1")
        let node = try machines.startNode(on: 0, [])
        try machines.waitForLayers(on: 0)
        let prompt = ["--draft", "none", "--wait", "30", "--peer", "10.77.1.1:7777"]
        let whole = try machines.ask(on: 1, "Tell me a story", prompt)
        #expect(whole.code == 0 && whole.output.count > 200, "\(whole.output)")
        let text = try machines.ask(on: 1, "Tell me a story", prompt, suspending: node) {
            try machines.ip(1, "address flush dev wlan1")
            try machines.ip(1, "link set wlan1 down")
            try machines.ip(1, "address add 10.77.2.2/24 dev wlan2")
            try machines.ip(1, "route add default via 10.77.2.1")
        }
        let rest = text.output.split(separator: "\n").filter { !$0.hasPrefix("(") }
        #expect(text.code == 0 && whole.output.contains(rest.joined(separator: "\n")))
    }
}
