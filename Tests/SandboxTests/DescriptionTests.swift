import Primitives
import Tasks
import Testing
import Workloads

/// Checks the encoding of WebAssembly tasks and who may run them, which needs no sandbox.
struct DescriptionTests {
    private let vector = WebAssemblyVector.task

    @Test func `a task's parameters are encoded as specified, and decode again`() throws {
        var task = vector
        task.arguments = ["ab", ""]
        task.input = Blob([1])
        let bundle = try task.bundle()
        #expect(hexadecimal(bundle.description.parameters) == "a08d06808040100202616200")
        let decoded = try #require(WebAssemblyTask(bundle))
        #expect(decoded.arguments == task.arguments && decoded.limits == task.limits)
        #expect(decoded.module == task.module && decoded.input == task.input)
    }

    @Test func `the second profile adds variables, an index and flags`() throws {
        var task = WebAssemblyTask(module: vector.module, arguments: ["ab"], limits: vector.limits)
        (task.variables, task.index) = (["A=b"], 258)
        (task.ownFiles, task.keepsOwnFiles) = (Blob([]), true)
        let bundle = try task.bundle()
        #expect(bundle.description.program.kind == TaskKind(6) && bundle.inputs.count == 2)
        #expect(
            hexadecimal(bundle.description.parameters)
                == "a08d0680804010010261620103413d6202010000000000000c")
        #expect(try WebAssemblyTask(bundle)?.bundle().description == bundle.description)
    }

    @Test(arguments: [
        ("", "is empty"), ("7f454c4602", "native executable"), ("0061736d0d000100", "component"),
        ("286d6f64756c6529", "not a WebAssembly module"),
    ])
    func `a file that is not a module is refused with a remedy`(start: String, words: String) {
        let error = #expect(throws: WebAssemblyError.self) {
            try task(bytes: bytes(hexadecimal: start) ?? []).bundle()
        }
        #expect(error?.description.contains(words) == true)
        #expect(error?.description.contains("wasm32-wasi") == true)
    }

    @Test func `a client cannot ask for more than the maximum`() {
        var tasks = Array(repeating: vector, count: 4)
        tasks[0].limits.fuel = WebAssemblyLimits.maximum.fuel + 1
        tasks[1].limits.memoryByteCount = -1
        tasks[2].limits.outputByteCount = Limits.blobByteCount + 1
        tasks[3].arguments = [String(repeating: "x", count: 65_536)]
        for task in tasks { #expect(throws: WebAssemblyError.self) { try task.bundle() } }
    }

    @Test func `a worker runs no malformed task, nor a module that the digest does not name`() {
        let parameters = [
            "", "01010100ff", "00010100", "ffffffffffffff01010100", "0181808080080100",
            "010101010100", "0101010101ff",
        ]
        var bundles = parameters.map {
            TaskBundle(
                program: vector.program, parameters: bytes(hexadecimal: $0) ?? [],
                inputs: [vector.module])
        }
        for inputs in [[], [Blob([0])], Array(repeating: vector.module, count: 3)] {
            bundles.append(
                TaskBundle(program: vector.program, parameters: [1, 1, 1, 0], inputs: inputs))
        }
        for bundle in bundles {
            let outcome = workload(nil).run(bundle, control: TaskControl())
            #expect(outcome == .finished(TaskResult(status: 0x900, work: 0)))
        }
    }

    @Test func `jobs need the owner's permission and the runtime`() throws {
        let stranger = TaskInquiry(program: vector.program, isInCircle: false)
        let member = TaskInquiry(program: vector.program, isInCircle: true)
        var circle = JobPermission.nobody
        circle.allowsCircle = true
        #expect(workload(builtRuntime, jobs: .nobody).refusal(of: member) == .forbidden)
        #expect(workload(builtRuntime, jobs: circle).refusal(of: stranger) == .forbidden)
        #expect(workload(builtRuntime, jobs: circle).refusal(of: member) == nil)
        #expect(workload(nil).refusal(of: member) == .unsupported)
        #expect("\(try vector.outcome(on: workload(nil)))".contains("bored-jobs package"))
    }
}
