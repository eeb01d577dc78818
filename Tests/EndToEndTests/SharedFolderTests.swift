import TestProcesses
import Testing

/// Tests a data directory shared across two networks, as by two containers with one volume.
@Suite(.built("bored"), .namespaces)
struct SharedFolderTests {
    @Test func `programs in a container beside a node find it through its folder`() throws {
        let machines = try Machines(["a", "b"], program: try BuiltProgram("bored").path)
        try machines.connect((0, "eth0", "10.77.1.1/24"), (1, "eth0", "10.77.1.2/24"))
        try machines.startNode(on: 0, ["--listen", "[::]:7701"])
        try machines.waitForLayers(on: 0)
        for (arguments, expected) in [
            (["health", "--here"], "nodes seen: 1"),
            (["presence"], "the node is idle"),
            (["prompt", "What is a mesh?", "--swarm", "machines"], "group of computers"),
        ] {
            let run = try machines.run(on: 1, arguments + ["--data", machines.data(0)])
            #expect(run.code == 0 && run.output.contains(expected), "\(run.output)")
        }
    }
}
