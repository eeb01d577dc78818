import Glibc
import Platform
import Primitives
import TestProcesses
import TestServer
import Testing

/// Checks how much CPU commands use while they wait.
@Suite(.serialized, .built("bored")) struct RestProcessTests {
    @Test func `a command that waits leaves the cores to others`() throws {
        let mesh = try ProcessMesh(named: "rest")
        try mesh.start(0)
        let peer = try mesh.address(0).description
        let member = ["--peer", peer, "--swarm", mesh.swarm]
        let commands = [
            "serve": ["serve", "--listen", "127.0.0.1:0", "--data", mesh.data(1)] + member,
            "serve --alone": [
                "serve", "--listen", "127.0.0.1:0", "--alone", "--data", mesh.data(2),
            ],
            "health --watch": ["health", "--watch", "--data", mesh.clientData] + member,
        ].mapValues { try? mesh.begin($0) }
        let chats = [
            "chat": try TerminalProcess(
                mesh.program, ["chat", "--data", mesh.data(3)] + member),
            "chat --alone": try TerminalProcess(
                mesh.program, ["chat", "--alone", "--data", mesh.data(4)]),
        ]
        defer {
            for chat in chats.values { chat.type("\u{4}") }
            for process in commands.values.compactMap(\.self) { process.stop() }
            for chat in chats.values { _ = chat.finish() }
        }
        for chat in chats.values { try chat.wait(for: "> ") }
        var running = chats.mapValues(\.processID)
        for (name, process) in commands {
            let process = try #require(process)
            running[name] = process.processID
        }
        let node: pid_t = try #require(mesh.processID(0))
        running["node"] = node
        for (name, share) in try restingShares(of: running) {
            #expect(share < 0.02, "\(name) uses \(share) of a core")
        }
    }

    /// The command's timeout is 5 s.
    @Test(arguments: [(4, 0), (60, 1)] as [(UInt32, CInt)])
    func `a page that is slow to answer is waited for in silence`(seconds: UInt32, exitCode: CInt)
        throws
    {
        let server = try TestServer { _ in
            sleep(seconds)
            return .init(#"{"status":"ok"}"#)
        }
        let address = String(server.address.dropFirst("http://".count))
        let page = try TestProcess(
            "/usr/bin/env",
            ["BROWSER=true", BuiltProgram("bored").path, "page", "--listen", address])
        #expect(try #require(restingShares(of: ["page": page.processID])["page"]) < 0.02)
        #expect(page.finish().code == exitCode)
    }

    /// The fraction of a core that each process uses while idle. Takes the lowest of several
    /// measurements, to exclude startup work.
    private func restingShares(of processes: [String: pid_t]) throws -> [String: Double] {
        var shares: [String: Double] = [:]
        try eventually(showing: "\(shares)") {
            let (start, before) = (SystemClock.now(), processes.mapValues(processorSeconds(of:)))
            usleep(2_500_000)
            let seconds = SystemClock.now().since(start).seconds
            for (name, process) in processes {
                let share = (processorSeconds(of: process) - (before[name] ?? 0)) / seconds
                shares[name] = min(shares[name] ?? 1, share)
            }
            return shares.values.allSatisfy { $0 < 0.02 }
        }
        return shares
    }

    /// The total CPU time of all of a process's threads.
    private func processorSeconds(of process: pid_t) -> Double {
        var (clock, time) = (clockid_t(), timespec())
        // Both pointers refer to local variables.
        guard unsafe clock_getcpuclockid(process, &clock) == 0,
            unsafe clock_gettime(clock, &time) == 0
        else { return .infinity }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
}
