import Adapters
import Platform
import Primitives
import Store
import Synchronization
import Tasks
import Tensors
import TestProcesses
import Testing
import Training
import Transformers
import Wire
import Workloads

/// Tests a worker's side of training tasks, which come from untrusted clients.
@Suite(.built("bored")) struct TrainingTaskTests {
    private let mesh: ProcessMesh
    private let workloads: Workloads
    private let task: TaskBundle

    init() throws {
        mesh = try ProcessMesh(named: "gradients")
        try mesh.importTinyModel(TinyModelFile(layerCount: 3), into: [mesh.clientData])
        let store = ModelStore(in: try DataDirectory(mesh.clientData))
        let manifest = try #require(store.models(matching: "tiny").first).manifest
        workloads = Workloads(WorkloadContext(store: store, kernels: Kernels(level: .detected)))
        var settings = TrainingSettings()
        (settings.rank, settings.alpha, settings.targets) = (2, 4, [.query, .down])
        let adapter = TrainingState(settings, shape: try ModelShape(decoding: manifest.shape))
            .adapter
        let example = TrainingExample(ids: [1, 200, 7, 8, 9], targets: [1..<2, 3..<5])
        task = TrainingTask(
            .localSteps([.init(examples: [example], learningRate: 0.5)]), for: adapter
        )
        .bundle(
            model: manifest.digest,
            adapter: Blob(try #require(BFloat16Array.encode(adapter.parameters))))
    }

    private func status(parameters: [UInt8]? = nil, inputs: [Blob]? = nil) -> UInt32? {
        let changed = TaskBundle(
            program: task.description.program,
            parameters: parameters ?? task.description.parameters,
            inputs: inputs ?? task.inputs)
        guard case .finished(let result) = workloads.run(changed, control: TaskControl()) else {
            return nil
        }
        return result.status
    }

    @Test func `parameters have the specified encoding`() {
        let expected =
            "02" + "00008040" + "41" + "0201" + "0000003f" + "01" + "0501c801070809" + "0200010102"
        #expect(hexadecimal(task.description.parameters) == expected && status() == 0)
    }

    @Test func `malformed tasks get a status and never stop the worker`() {
        let (parameters, adapter) = (task.description.parameters, task.inputs[0].bytes)
        for count in parameters.indices {
            #expect(status(parameters: Array(parameters.prefix(count))) == 1)
            for value: UInt8 in [0, 1, 5, 0x7F, 0xFF] {
                var changed = parameters
                changed[count] = value
                #expect(status(parameters: changed) != nil)
            }
        }
        #expect(status(parameters: parameters + [0]) == 1)
        #expect(status(inputs: []) == 1 && status(inputs: [Blob(adapter + [0, 0])]) == 1)
        #expect(status(inputs: [Blob([0x80, 0x7F] + adapter.dropFirst(2))]) == 1)
        #expect(status(inputs: [Blob(adapter.map { _ in 0x7F })]) == 2)
    }

    @Test func `tasks take turns when memory is short, with the same result`() throws {
        let expected = workloads.run(task, control: TaskControl())
        let starved = workloads.run(task, control: TaskControl(memoryByteLimit: 0))
        guard case .gaveUp(let reason) = starved,
            let needed = reason.split(separator: " ").compactMap({ Int($0) }).first
        else { throw SystemError(code: 0, call: "the task ran without memory") }
        let outcomes = Mutex<[TaskOutcome]>([])
        let threads = try (0..<3).map { [workloads, task] _ in
            try PlainThread(name: "task") {
                let outcome = workloads.run(
                    task, control: TaskControl(memoryByteLimit: needed << 20))
                outcomes.withLock { $0.append(outcome) }
            }
        }
        for thread in threads { thread.join() }
        #expect(outcomes.withLock { $0 } == [expected, expected, expected])
    }
}
