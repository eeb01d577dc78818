import Discovery
import Identity
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Runs `bored health` on a pseudoterminal, against real nodes.
@Suite(.serialized, .built("bored")) struct HealthWatchTests {
    private static let (enter, leave) = ("\u{1B}[?1049h", "\u{1B}[?1049l")
    private let mesh: ProcessMesh

    init() throws { mesh = try ProcessMesh(named: "watch") }

    private func watch(_ options: [String]) throws -> TerminalProcess {
        let words = ["NO_COLOR=1", "LC_ALL=C", mesh.program, "health", "--watch"]
        return try TerminalProcess("/usr/bin/env", words + options)
    }

    @Test func `a member sees a request, the loss of its node and the failover`() throws {
        let names = ["desk", "attic"]
        try mesh.start(0, ["--name", names[0]])
        try mesh.waitForLayers(0)
        var invitation = Invitation(swarm: .open(mesh.swarm), addresses: [try mesh.address(0)])
        invitation.circleSecret = DataDirectory.circleSecret(in: mesh.data(0))
        try mesh.start(1, ["--name", names[1], "--join", invitation.text])
        try mesh.waitForLayers(1)
        let member = ["--join", invitation.text, "--data", mesh.clientData]
        let terminal = try watch(member)
        try terminal.wait(for: "Working.  2 nodes - 0 tokens/s")
        let prompt = try mesh.hold(
            ["prompt", "Tell me a story", "--json", "--stats"] + member,
            afterTokenCount: 3)
        let used = try mesh.index(of: try #require(prompt.chain.first))
        try terminal.wait(for: "request   \(names[used]) --")
        mesh.kill(used)
        #expect(try prompt.finish().code == 0)
        try terminal.wait(for: "\(names[1 - used]) took over a request")
        if !terminal.output.contains("stopped responding") {
            try terminal.wait(for: "\(names[used]) stopped responding")
        }
        terminal.type("q")
        #expect(terminal.finish() == 0)
        #expect(terminal.output.hasSuffix(Self.leave) && !terminal.output.contains("us/layer"))
    }

    @Test func `a stranger outlives its first node, and gets the terminal back`() throws {
        try mesh.start(0)
        let first = try mesh.address(0)
        try mesh.start(1, peer: first)
        _ = try mesh.health(of: first) { $0.code == 0 && $0.output.contains(#""nodeCount":2"#) }
        let terminal = try watch([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
        ])
        try terminal.wait(for: Self.enter)
        try terminal.wait(for: "Working.  2 nodes")
        try terminal.wait(for: "q quits")
        terminal.resize(columns: 160)
        try terminal.wait(for: String(repeating: " ", count: 100) + "q quits")
        mesh.kill(0)
        try terminal.wait(for: "stopped responding")
        try mesh.start(2, peer: try mesh.address(1))
        try terminal.wait(for: "joined")
        terminal.type("\u{1A}")
        try terminal.wait(for: Self.leave)
        // Without a shell, the process group is orphaned, and the kernel does not stop it.
        try terminal.wait(for: Self.enter)
        for index in [1, 2] { mesh.kill(index) }
        try terminal.wait(for: "node: None responds.")
        terminal.type("\u{03}")
        #expect(terminal.finish() == 0)
        #expect(terminal.output.hasSuffix(Self.leave) && !terminal.output.contains("\u{1B}[2J"))
        #expect(terminal.output.allSatisfy { $0.isASCII })
    }
}
