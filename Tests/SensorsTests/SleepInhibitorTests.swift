import Glibc
import Platform
import Primitives
import Sensors
import TestProcesses
import Testing

/// Runs against a mock of systemd-inhibit, which notes its process ID and its arguments.
@Suite struct SleepInhibitorTests {
    private func inhibitor(in directory: String, running script: String) throws -> SleepInhibitor {
        let text = "#!/bin/sh\necho $$ $1 $2 >> \(directory)/calls\n\(script)\n"
        try TestProcess.writeScript(text, to: directory + "/systemd-inhibit")
        return SleepInhibitor(environment: ["PATH=\(directory):/usr/bin:/bin"], busPath: directory)
    }

    private func calls(in directory: String, count: Int) -> [[Substring]] {
        func read() -> [Substring] {
            Files.text(directory + "/calls")?.split(separator: "\n") ?? []
        }
        for _ in 0..<3_000 where read().count < count { usleep(10_000) }
        return read().map { $0.split(separator: " ") }
    }

    @Test func `one lock covers the turns of a chat, and ends after the grace period`() throws {
        let directory = try TemporaryDirectory(prefix: "inhibitor")
        var inhibitor = try inhibitor(in: directory.path, running: "exec sleep 600")
        let (grace, second) = (SleepInhibitor.gracePeriod, Interval.seconds(1))
        inhibitor.update(isWorking: true, at: .origin)
        let call = try #require(calls(in: directory.path, count: 1).first)
        #expect(call.dropFirst() == ["--what=sleep", "--mode=block"])
        let holder = try #require(pid_t(call[0]))
        inhibitor.update(isWorking: true, at: .origin + grace - second)
        inhibitor.update(isWorking: false, at: .origin + grace + second)
        #expect(kill(holder, 0) == 0)
        inhibitor.update(isWorking: false, at: .origin + grace * 2)
        let (callCount, refusal) = (calls(in: directory.path, count: 1).count, inhibitor.refusal)
        #expect(kill(holder, 0) != 0 && callCount == 1 && refusal == nil)
    }

    @Test func `a refusal is reported, and the lock is requested again later`() throws {
        let directory = try TemporaryDirectory(prefix: "inhibitor")
        var inhibitor = try inhibitor(in: directory.path, running: "echo Access denied >&2")
        for _ in 0..<3_000 where inhibitor.refusal == nil {
            inhibitor.update(isWorking: true, at: .origin)
            usleep(10_000)
        }
        inhibitor.update(isWorking: true, at: .origin)
        let refusal = inhibitor.refusal
        #expect(refusal == "Access denied")
        inhibitor.update(isWorking: true, at: .origin + SleepInhibitor.retryInterval)
        let callCount = calls(in: directory.path, count: 2).count
        #expect(callCount == 2)
    }
}
