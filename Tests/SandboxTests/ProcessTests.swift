import Glibc
import Platform
import Primitives
import Sandbox
import Synchronization
import Tasks
import TestGuests
import TestProcesses
import Testing
import Workloads

/// A task that runs on another thread, in a sandbox whose processes a test can find.
private final class WatchedTask: @unchecked Sendable {
    let control = TaskControl()
    private let directory: TemporaryDirectory
    private let ending = Mutex<TaskOutcome?>(nil)

    /// Starts a program that loops forever. Unless it is paused, it keeps a core busy.
    init() throws {
        var looping = try task("(loop (br 0))")
        looping.limits.fuel = WebAssemblyLimits.maximum.fuel
        let bundle = try looping.bundle()
        // The program runs through a link, whose path in its command line marks its processes.
        let directory = try TemporaryDirectory(prefix: "bored-sandbox")
        let (program, link) = ("/bored-sandbox", directory.path + "/bored-sandbox")
        try #require(unsafe symlink(Guests.runtimeDirectory + program, link) == 0)
        let workload = workload(SandboxRuntime(directory: directory.path))
        // From here on, the only sandbox is the one that runs the program.
        looping.limits.fuel = 1
        _ = try looping.result(on: workload)
        self.directory = directory
        try PlainThread(name: "watched") {
            let outcome = workload.run(bundle, control: self.control)
            self.ending.withLock { $0 = outcome }
        }.detach()
    }

    /// Waits for the process that runs the program to be confined, and returns its ID and that of
    /// its supervisor.
    func processes() throws -> (guest: pid_t, supervisor: pid_t) {
        var found: (guest: pid_t, supervisor: pid_t)?
        try eventually(within: .minutes(5), showing: "the sandbox starts") {
            let ids = Files.list("/proc").compactMap { pid_t($0) }.filter {
                Files.text("/proc/\($0)/comm") == "bored-sandbox"
                    && Files.text("/proc/\($0)/cmdline")?.contains(directory.path) == true
            }
            for id in ids where status("CapEff", of: id) == "0000000000000000" {
                guard let parent = status("PPid", of: id).flatMap({ pid_t($0) }),
                    ids.contains(parent),
                    status("Seccomp_filters", of: id) != status("Seccomp_filters", of: parent)
                else { continue }
                found = (id, parent)
            }
            return found != nil
        }
        return try #require(found)
    }

    func outcome() throws -> TaskOutcome? {
        try eventually(within: .minutes(5), showing: "the task ends") {
            ending.withLock { $0 != nil }
        }
        return ending.withLock { $0 }
    }
}

/// A field of a process's /proc/PID/status, or nil if the process is gone.
private func status(_ field: String, of process: pid_t) -> String? {
    Files.text("/proc/\(process)/status")?.split(separator: "\n")
        .first { $0.hasPrefix(field + ":") }.map { String($0.dropFirst(field.count + 2)) }
}

private func hasEnded(_ process: pid_t) -> Bool {
    status("State", of: process)?.hasPrefix("Z") ?? true
}

/// Checks the sandbox's processes: their confinement, their limits and how they end.
@Suite(.serialized, .needsSandbox) struct ProcessTests {
    @Test func `a task is paused, resumed and stopped, and holds nothing of its parent`() throws {
        let watched = try WatchedTask()
        defer { watched.control.give(.stop) }
        let (guest, supervisor) = try watched.processes()
        watched.control.give(.pause)
        try eventually(within: .minutes(5), showing: "it pauses") {
            status("State", of: guest)?.hasPrefix("T") == true
        }
        #expect(Files.list("/proc/\(guest)/fd").isEmpty)
        #expect(Files.text("/proc/\(supervisor)/environ") ?? "" == "")
        watched.control.give(.run)
        try eventually(within: .minutes(5), showing: "it resumes") {
            status("State", of: guest)?.hasPrefix("R") == true
        }
        watched.control.give(.pause)
        try eventually(within: .minutes(5), showing: "it pauses") {
            status("State", of: guest)?.hasPrefix("T") == true
        }
        watched.control.give(.stop)
        #expect(try watched.outcome() == .stopped)
        #expect(status("State", of: guest) == nil && status("State", of: supervisor) == nil)
    }

    @Test func `a program that is killed is given up, and it dies with its supervisor`() throws {
        let (first, second) = (try WatchedTask(), try WatchedTask())
        defer { for watched in [first, second] { watched.control.give(.stop) } }
        kill(try first.processes().guest, SIGKILL)
        let (guest, supervisor) = try second.processes()
        kill(supervisor, SIGKILL)
        #expect("\(try #require(try first.outcome()))".contains("the program was killed"))
        #expect(try second.outcome() == .gaveUp("the sandbox exited without a result"))
        try eventually(within: .minutes(5), showing: "the guest dies") { hasEnded(guest) }
    }

    @Test func `limits that differ between computers give no result, and the next task runs`()
        throws
    {
        #expect(try task("(call $start)").outcome() == .gaveUp("the program overflowed its stack"))
        var runtime = builtRuntime
        let current = Mutex(runtime)
        let workload = WebAssemblyWorkload(jobs: .anyone) { current.withLock { $0 } }
        let vector = WebAssemblyVector.task
        #expect(try vector.result(on: workload) == WebAssemblyVector.result)

        var looping = try task("(loop (br 0))")
        looping.limits.fuel = WebAssemblyLimits.maximum.fuel
        runtime.cpuTimeMaximum = .milliseconds(50)
        current.withLock { $0 = runtime }
        #expect(try looping.outcome(on: workload) == .gaveUp("the program used too much CPU time"))

        // A million functions of no instructions take many seconds to compile.
        let count: [UInt8] = [0xC0, 0x84, 0x3D]
        var module = ByteWriter()
        module.write(bytes(hexadecimal: "0061736d0100000001040160000003") ?? [])
        module.writeBlob(count + repeatElement(0, count: 1_000_000))
        module.write(UInt8(10))
        var bodies: [UInt8] = [2, 0, 0x0B]
        while bodies.count < 3_000_000 { bodies += bodies }
        module.writeBlob(count + bodies.prefix(3_000_000))
        runtime.compileTime = .milliseconds(50)
        current.withLock { $0 = runtime }
        #expect(
            try task(bytes: module.bytes).outcome(on: workload)
                == .gaveUp("the module took too long to compile"))

        runtime = builtRuntime
        runtime.memoryByteCount = 1 << 20
        current.withLock { $0 = runtime }
        #expect("\(try looping.outcome(on: workload))".contains("above the 1 MiB"))
        for _ in 0..<2 { #expect(try vector.result(on: workload) == WebAssemblyVector.result) }
    }

    @Test func `a module is compiled once, however many tasks start at once`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-sandbox")
        let (path, real) = (directory.path, Guests.runtimeDirectory)
        let script = "#!/bin/sh\necho started >> \(path)/starts; exec \(real)/bored-sandbox serve\n"
        try TestProcess.writeScript(script, to: path + "/bored-sandbox")
        let (workload, empty) = (workload(SandboxRuntime(directory: path)), try task(""))
        _ = try WebAssemblyVector.task.result(on: workload)
        try Files.remove(path + "/starts")
        let threads = try (0..<5).map { _ in
            try PlainThread(name: "task") { _ = try? empty.outcome(on: workload) }
        }
        for thread in threads { thread.join() }
        #expect(Files.text(path + "/starts")?.split(separator: "\n").count == 1 + 5)
    }

    @Test func `the seccomp filter kills a process for system calls outside its list`() throws {
        let check = try TestProcess.run(Guests.runtimeDirectory + "/bored-sandbox", ["check"])
        #expect(check.code == 0)
        let report = check.output
        #expect(report.ranges(of: ": denied").count == 6 && !report.contains("NOT"), "\(report)")
    }

    @Test func `a runtime that counts fuel differently is not used`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-sandbox")
        var reply = ByteWriter()
        reply.write("bored-j2".utf8)
        for number: UInt64 in [0, 0, 0, 16] { reply.write(number) }
        reply.write(WebAssemblyVector.result.output)
        try Files.write(reply.bytes, to: directory.path + "/reply", isDurable: false)
        let script = "#!/bin/sh\n/bin/cat \(directory.path)/reply >&0\n"
        try TestProcess.writeScript(script, to: directory.path + "/bored-sandbox")
        let workload = workload(SandboxRuntime(directory: directory.path))
        let (vector, before) = (WebAssemblyVector.task, SystemClock.now())
        #expect("\(try vector.outcome(on: workload))".contains("counts fuel differently"))
        let refusal = workload.refusal(of: TaskInquiry(program: vector.program, isInCircle: true))
        #expect(refusal == .unsupported || SystemClock.now() > before + .minutes(1))
    }

    @Test(
        .enabled(
            if: Files.byteCount("/usr/bin/systemd-socket-activate") != nil,
            "needs systemd: sudo apt-get install systemd"))
    func `a socket is used if it accepts, and a child process otherwise`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-sandbox")
        let socket = directory.path + "/socket"
        let (vector, expected) = (WebAssemblyVector.task, WebAssemblyVector.result)
        let both = SandboxRuntime(directory: Guests.runtimeDirectory, socketPath: socket)
        #expect(try vector.result(on: workload(both)) == expected)
        let activator = try TestProcess(
            "/usr/bin/systemd-socket-activate",
            [
                "--listen", socket, "--accept", "--inetd",
                Guests.runtimeDirectory + "/bored-sandbox", "serve",
            ])
        defer { activator.kill() }
        try activator.wait(for: "Listening")
        let socketOnly = SandboxRuntime(directory: directory.path, socketPath: socket)
        #expect(try vector.result(on: workload(socketOnly)) == expected)
        // One sandbox serves many tasks, and another takes over once it has exited.
        let worker = workload(socketOnly)
        for _ in 0..<20 { #expect(try vector.result(on: worker) == expected) }
        let ids = activator.output.split(separator: " as PID ").dropFirst().map {
            $0.prefix(while: \.isNumber)
        }
        #expect(ids.count < 20)
        try eventually(within: .minutes(2)) {
            ids.allSatisfy { Files.linkTarget("/proc/\($0)/exe") == nil }
        }
        #expect(try vector.result(on: worker) == expected)
    }
}
