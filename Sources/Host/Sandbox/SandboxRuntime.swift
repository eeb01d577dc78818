import Glibc
import Platform
public import Primitives

/// The installed `bored-sandbox` program, which runs one WebAssembly task in a confined process,
/// and this computer's limits on such tasks.
public struct SandboxRuntime: Sendable {
    /// The directory with the `bored-sandbox` program and Wasmtime's library.
    public var directory: String
    /// A Unix socket on which systemd starts a sandbox for each connection. If the socket is
    /// missing or closed to this user, the sandbox runs as a child process.
    public var socketPath: String?
    /// The CPU time that a task's module may take to compile, for each 4 MiB that it starts.
    public var compileTime = Interval.seconds(60)
    /// The CPU time that a task may take, however much fuel it has.
    public var cpuTimeMaximum = Interval.minutes(30)
    /// The sum of the memory limits of the tasks that run at once.
    public var memoryByteCount = Int(MachineMemory.byteCount / 2)

    public init(directory: String, socketPath: String? = nil) {
        self.directory = directory
        self.socketPath = socketPath
    }

    /// Finds the job sandbox: in `BORED_JOBS_RUNTIME` if that is set, and otherwise in the checkout
    /// that built this program, or where it is installed. Nil if there is none.
    public static func find() -> SandboxRuntime? {
        // The environment never changes, and the string is copied.
        let named = unsafe getenv("BORED_JOBS_RUNTIME").map { unsafe String(cString: $0) }
        if let named, !named.isEmpty { return complete(named) }
        let program = Files.linkTarget(ChildProcess.ownPath) ?? ""
        if let build = program.ranges(of: "/.build/").last,
            let runtime = complete(program[..<build.upperBound] + "jobs")
        {
            return runtime
        }
        let folder = Files.parent(of: program)
        let prefixes = folder.hasSuffix("/bin") ? [String(folder.dropLast(4))] : []
        return (prefixes + ["/usr/local", "/usr"]).lazy
            .compactMap { complete($0 + "/lib/bored-jobs", socketPath: "/run/bored-job.socket") }
            .first
    }

    private static func complete(_ directory: String, socketPath: String? = nil) -> Self? {
        let isComplete = ["/bored-sandbox", "/libwasmtime.so"].allSatisfy {
            Files.byteCount(directory + $0) != nil
        }
        return isComplete ? Self(directory: directory, socketPath: socketPath) : nil
    }

    /// The CPU time that a task with this much fuel may take. Fuel ignores cache misses and WASI
    /// calls, so a program may be about twenty times slower than is typical.
    func cpuTime(forFuel fuel: UInt64) -> Interval {
        min(cpuTimeMaximum, compileTime + .seconds(Int(fuel / 250_000_000)))
    }
}
