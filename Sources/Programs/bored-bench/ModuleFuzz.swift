import Primitives
import Sandbox
import Tasks
import Workloads

/// A fuzzer that runs mutated WebAssembly modules and task parameters in the real sandbox. Each
/// must have a result, and the same one twice.
struct ModuleFuzz {
    private let workload = WebAssemblyWorkload(jobs: .anyone) { SandboxRuntime.find() }
    private var modules: Mutator
    private var parameters: Mutator
    private var random: SeededRandom
    private var startedCount = 0
    private var faults: [String] = []

    /// Fuzzes the WebAssembly sandbox if it is installed, and returns the faults that it finds.
    static func run(caseCount: Int, seed: UInt64) -> [String] {
        let vector = WebAssemblyVector.task
        var task = WebAssemblyTask(
            module: vector.module, arguments: ["one", "two"], limits: vector.limits)
        task.variables = ["A=b"]
        guard WebAssemblyWorkload.missingRuntime == nil, let sample = try? task.bundle() else {
            report("modules", "none, because the job sandbox is not set up: make jobs")
            return []
        }
        var random = SeededRandom(seed: seed)
        var fuzz = ModuleFuzz(
            modules: Mutator(corpus: [task.module.bytes], random: random.split()),
            parameters: Mutator(corpus: [sample.description.parameters], random: random.split()),
            random: random)
        for _ in 0..<caseCount { fuzz.check(fuzz.mutated(sample)) }
        report("modules", "\(caseCount) tasks (\(fuzz.startedCount) used fuel)")
        return fuzz.faults
    }

    private init(modules: Mutator, parameters: Mutator, random: SeededRandom) {
        self.modules = modules
        self.parameters = parameters
        self.random = random
    }

    private mutating func mutated(_ sample: TaskBundle) -> TaskBundle {
        var (bytes, arguments) = (sample.inputs[0].bytes, sample.description.parameters)
        switch random.below(4) {
        case 0: arguments = parameters.next()
        case 1: bytes = modules.next()
        // A module with one flipped bit is often still valid, and reaches the compiler.
        default: bytes[random.below(bytes.count)] ^= 1 << random.below(8)
        }
        let module = Blob(bytes)
        let program = TaskProgram(kind: WebAssemblyWorkload.kind, digest: module.reference.digest)
        return TaskBundle(program: program, parameters: arguments, inputs: [module])
    }

    private mutating func check(_ task: TaskBundle) {
        let name =
            "\(hexadecimal(task.description.parameters)) \(hexadecimal(task.inputs[0].bytes))"
        let outcome = workload.run(task, control: TaskControl())
        guard case .finished(let result) = outcome else {
            let isExpected = ["its stack", "that the computer offers"].contains {
                "\(outcome)".contains($0)
            }
            if !isExpected { faults.append("\(outcome): \(name)") }
            return
        }
        _ = WebAssemblyResult(result, profile: .wasm2).reason
        guard result.work > 0 else { return }
        startedCount += 1
        if workload.run(task, control: TaskControl()) != outcome {
            faults.append("a task has two results: \(name)")
        }
    }
}
