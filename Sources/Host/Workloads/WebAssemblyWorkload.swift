import Platform
import Primitives
public import Sandbox
import Synchronization
public import Tasks

/// Runs WebAssembly programs under either profile, each in a sandbox process of its own.
public final class WebAssemblyWorkload: Workload {
    public static let kind = WebAssemblyProfile.wasm2.kind
    public static let olderKinds = [WebAssemblyProfile.wasm1.kind]

    /// What to install so that this computer can run WebAssembly jobs, or nil if it can.
    public static var missingRuntime: String? { SandboxRuntime.find() == nil ? advice : nil }

    private static let advice =
        "the job sandbox is not installed: install the bored-jobs package, or run `make jobs` in "
        + "a checkout"
    /// How long a node refuses WebAssembly tasks after its sandbox has failed the test vector.
    private static let retryDelay = Interval.minutes(1)

    /// Whether this computer's sandbox has computed the profile's test vector correctly.
    private enum SelfTest: Equatable {
        case pending, passed
        case failed(retryAt: Instant)
    }

    private let jobs: JobPermission
    /// Whether a failed task's result has its standard output, which no signed result may.
    private let keepsFailedOutput: Bool
    /// Locates the sandbox anew for each task, so that installing it needs no restart.
    private let findRuntime: @Sendable () -> SandboxRuntime?
    private let selfTest = Mutex(SelfTest.pending)
    /// The sum of the memory limits of the WebAssembly tasks that are running.
    private let reservedByteCount = Mutex(0)
    private let releases = Wakeup()
    private let modules = CompiledModules()

    public convenience init(_ context: WorkloadContext) {
        self.init(jobs: context.jobs) { SandboxRuntime.find() }
    }

    /// A workload for the user's own tasks, whose results stay in this process.
    public static func local() -> WebAssemblyWorkload {
        WebAssemblyWorkload(jobs: .nobody, keepsFailedOutput: true) { SandboxRuntime.find() }
    }

    public init(
        jobs: JobPermission, keepsFailedOutput: Bool = false,
        findRuntime: @escaping @Sendable () -> SandboxRuntime?
    ) {
        (self.jobs, self.keepsFailedOutput) = (jobs, keepsFailedOutput)
        self.findRuntime = findRuntime
    }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        guard jobs.allows(inquiry) else { return .forbidden }
        if case .failed(let retryAt) = selfTest.withLock({ $0 }), SystemClock.now() < retryAt {
            return .unsupported
        }
        return findRuntime() == nil ? .unsupported : nil
    }

    public func run(_ bundle: TaskBundle, control: TaskControl) -> TaskOutcome {
        guard let task = WebAssemblyTask(bundle) else {
            return .finished(WebAssemblyResult.ofInvalidTask)
        }
        guard let runtime = findRuntime() else { return .gaveUp(Self.advice) }
        do {
            try testOnce(runtime, control)
            // Memory grows by pages of 64 KiB.
            let byteCount = task.limits.memoryByteCount & ~0xFFFF
            try reserve(byteCount, of: runtime.memoryByteCount, control)
            defer {
                reservedByteCount.withLock { $0 -= byteCount }
                releases.signal()
            }
            return .finished(try execute(task, runtime, control))
        } catch {
            switch error {
            case .stopped: return .stopped
            case .gaveUp(let reason): return .gaveUp(reason)
            }
        }
    }

    public func releaseMemory() { modules.removeAll() }

    /// Runs the profile's test vector in the sandbox, unless it has passed before.
    private func testOnce(_ runtime: SandboxRuntime, _ control: TaskControl) throws(SandboxFailure)
    {
        guard selfTest.withLock({ $0 }) != .passed else { return }
        do throws(SandboxFailure) {
            let result = try execute(WebAssemblyVector.task, runtime, control)
            guard result == WebAssemblyVector.result else {
                throw .gaveUp("this Wasmtime computes or counts fuel differently from other nodes")
            }
            selfTest.withLock { $0 = .passed }
        } catch {
            guard case .gaveUp(let reason) = error else { throw error }
            modules.removeAll()
            selfTest.withLock { $0 = .failed(retryAt: SystemClock.now() + Self.retryDelay) }
            throw .gaveUp("the job sandbox failed its self-test: \(reason)")
        }
    }

    /// Waits until a task's memory limit fits beside those of the running tasks, and reserves it.
    private func reserve(
        _ byteCount: Int, of budget: Int, _ control: TaskControl
    ) throws(SandboxFailure) {
        guard byteCount <= budget else {
            throw .gaveUp(
                "the task's memory limit is above the \(budget >> 20) MiB that the computer offers")
        }
        var isReserved = false
        while !isReserved {
            guard control.order != .stop else { throw .stopped }
            releases.wait(until: SystemClock.now() + .milliseconds(20)) {
                isReserved = reservedByteCount.withLock { reserved in
                    guard reserved + byteCount <= budget else { return false }
                    reserved += byteCount
                    return true
                }
                return isReserved
            }
        }
    }

    private func execute(_ task: WebAssemblyTask, _ runtime: SandboxRuntime, _ control: TaskControl)
        throws(SandboxFailure) -> TaskResult
    {
        guard control.waitWhilePaused() else { throw .stopped }
        let order: () -> SandboxOrder = {
            switch control.order {
            case .run: .run
            case .pause: .pause
            case .stop: .stop
            }
        }
        var reply = try modules.reply(for: task.program, control: control) {
            () throws(SandboxFailure) in
            try runtime.compile(task.module.bytes, profile: task.profile.rawValue, order: order)
        }
        let isCompiled = reply.status == 0
        if isCompiled {
            do { reply = try runtime.run(task.request(code: reply.output), order: order) } catch {
                if error.isOfStaleCode { modules.removeAll() }
                throw error
            }
        }
        return TaskResult(
            status: reply.status, work: reply.fuel * WebAssemblyResult.workPerFuel, log: reply.log,
            output: reply.status == 0 || isCompiled && keepsFailedOutput ? reply.output : [])
    }
}
