import Platform
import Primitives
import Sandbox
import Tasks
import TestGuests
import Testing
import Workloads

extension Trait where Self == ConditionTrait {
    static var needsSandbox: Self {
        .enabled(
            if: Guests.areAvailable,
            "needs make jobs, and: sudo apt-get install wabt wasi-libc libclang-rt-19-dev-wasm32")
    }
}

let builtRuntime = SandboxRuntime(directory: Guests.runtimeDirectory)
/// Shared by most tests, so each one also shows that earlier failures have left it working.
let sharedWorkload = workload(builtRuntime)

func workload(_ runtime: SandboxRuntime?, jobs: JobPermission = .anyone) -> WebAssemblyWorkload {
    WebAssemblyWorkload(jobs: jobs) { runtime }
}

/// A task whose `_start` function has the given instructions, with one page of memory and
/// `fd_write` as `$write`.
func task(_ body: String, fields: String = "") throws -> WebAssemblyTask {
    try task(
        module: """
            (import "wasi_snapshot_preview1" "fd_write"
              (func $write (param i32 i32 i32 i32) (result i32)))
            \(fields) (memory 1) (func $start (export "_start") \(body))
            """)
}

func task(module fields: String) throws -> WebAssemblyTask {
    task(bytes: try Guests.assemble("(module \(fields))"))
}

func task(bytes: [UInt8]) -> WebAssemblyTask {
    WebAssemblyTask(
        module: Blob(bytes),
        limits: WebAssemblyLimits(
            fuel: 10_000_000, memoryByteCount: 16 << 20, outputByteCount: 1 << 20),
        profile: .wasm1)
}

/// Instructions that write the first bytes of the memory to a descriptor.
func write(_ count: Int, to descriptor: Int = 1) -> String {
    """
    (i32.store (i32.const 65528) (i32.const 0)) (i32.store (i32.const 65532) (i32.const \(count)))
    (drop (call $write (i32.const \(descriptor)) (i32.const 65528) (i32.const 1) (i32.const 65524)))
    """
}

extension WebAssemblyResult {
    init(_ result: TaskResult) { self.init(result, profile: .wasm1) }
}

extension WebAssemblyTask {
    func outcome(on workload: WebAssemblyWorkload = sharedWorkload) throws -> TaskOutcome {
        workload.run(try bundle(), control: TaskControl())
    }

    func result(on workload: WebAssemblyWorkload = sharedWorkload) throws -> TaskResult {
        let outcome = try outcome(on: workload)
        let result: TaskResult? = if case .finished(let result) = outcome { result } else { nil }
        return try #require(result, "\(outcome)")
    }
}
