import Chats
import MeshSession
import Primitives
import Store
import Synchronization
import TaskRunning
import Tasks
import Tensors
import TestProcesses
import Testing
import Workloads

/// Tests embedding and reranking tasks, and how a job is cut into them.
@Suite(.serialized, .built("bored")) struct SequenceTaskTests {
    /// A task pool that runs its newest task first, and lets a test falsify the results.
    private final class ScriptedPool: TaskPool {
        typealias Answer = Result<TaskResult, TaskFailure>

        let demand = 8
        let state = Mutex((waiting: [FinishedTask](), taskCount: 0, closeCount: 0))
        private let workloads: Workloads
        private let change: @Sendable (Int, TaskResult) -> Answer

        init(_ workloads: Workloads, change: @escaping @Sendable (Int, TaskResult) -> Answer) {
            self.workloads = workloads
            self.change = change
        }

        func submit(_ task: TaskBundle, number: Int) {
            guard case .finished(let result) = workloads.run(task, control: TaskControl()) else {
                Issue.record("task \(number) did not finish")
                return
            }
            #expect(result.status == 0)
            let finished = FinishedTask(number: number, result: change(number, result), worker: "w")
            let count = state.withLock {
                $0.taskCount += 1
                $0.waiting.append(finished)
                return $0.waiting.count
            }
            #expect(count <= demand)
        }

        func next(within time: Interval) -> FinishedTask? {
            state.withLock { $0.waiting.popLast() }
        }

        func close() { state.withLock { $0.closeCount += 1 } }
    }

    private let mesh: ProcessMesh
    private let workloads: Workloads
    private let models: [OpenedSequenceModel]

    init() throws {
        mesh = try ProcessMesh(named: "sequences")
        try mesh.importSequenceModels(into: [mesh.clientData])
        let store = ModelStore(in: try DataDirectory(mesh.clientData))
        let kernels = Kernels(level: .detected)
        let catalog = SequenceCatalog(store, threadCount: 2, kernels: kernels)
        workloads = Workloads(WorkloadContext(store: store, kernels: kernels))
        models = [
            try catalog.model(named: "vectors", for: .embedding),
            try catalog.model(named: "ranker", for: .reranking),
        ]
    }

    private func inputs(_ count: Int, for model: OpenedSequenceModel) throws -> [TokenSequence] {
        let texts = ProcessMesh.passages(count)
        guard model.name == "ranker" else {
            return texts.map { TokenSequence(ids: model.ids(of: $0)) }
        }
        return try model.inputs(for: RerankRequest(model: "", query: "Which?", documents: texts))
    }

    private func status(_ numbers: [Int], _ program: TaskProgram, blobs: [Blob] = []) -> UInt32? {
        var writer = ByteWriter()
        for number in numbers { writer.writeVarint(number) }
        let task = TaskBundle(program: program, parameters: writer.bytes, inputs: blobs)
        guard case .finished(let result) = workloads.run(task, control: TaskControl()) else {
            return nil
        }
        return result.status
    }

    @Test func `tasks give the local bits, even if workers fail or send nonsense`() throws {
        for model in models {
            let inputs = try inputs(270, for: model)
            let local = try model.outputs(for: inputs, pool: nil)
            #expect(Set(local).count > 250)
            let pool = ScriptedPool(workloads) { number, result in
                switch number {
                case 2: .failure(.noAgreement)
                case 3: .success(TaskResult(work: 1, output: result.output.dropLast(4)))
                case 4: .success(TaskResult(work: 1, output: result.output.map { _ in 0xFF }))
                case 5: .success(TaskResult(status: 1, work: 0))
                default: .success(result)
                }
            }
            let spread = try model.outputs(for: inputs, pool: pool)
            #expect(spread.joined().map(\.bitPattern) == local.joined().map(\.bitPattern))
            // The job is barely two full tasks, but each of four workers gets several.
            #expect(pool.state.withLock { $0.taskCount >= 12 && $0.closeCount == 1 })
            #expect(model.isWorthSpreading(inputs))
            #expect(!model.isWorthSpreading(Array(inputs.prefix(100))))
        }
    }

    @Test func `a canceled job closes its pool and submits no more`() throws {
        let pool = ScriptedPool(workloads) { .success($1) }
        let canceled = SequenceError.canceled
        #expect(throws: canceled) {
            try models[0].outputs(
                for: try inputs(600, for: models[0]), pool: pool,
                check: { count throws(SequenceError) in if count > 0 { throw canceled } })
        }
        #expect(pool.state.withLock { $0.taskCount <= 9 && $0.closeCount == 1 })
    }

    @Test func `a canceled local request is charged only for the batches that started`() throws {
        let canceled = SequenceError.canceled
        var (begun, doneCount) = ([Int](), 0)
        #expect(throws: canceled) {
            try models[0].outputs(
                for: [TokenSequence](repeating: TokenSequence(ids: [1, 2]), count: 100), pool: nil,
                begin: { begun.append($0) },
                check: { count throws(SequenceError) in
                    doneCount = count
                    if count > 0 { throw canceled }
                })
        }
        #expect(doneCount == 16 && begun == Array(0..<16))
    }

    @Test func `an invalid input fails alone among those that no worker took`() throws {
        let pool = try LocalTaskPool(workloads, threadCount: 1)
        let feed = SequenceFeed<Int>(models[0], pool: pool)
        for id in [1, 259, 2] { feed.add(TokenSequence(ids: [id]), tag: id, remainingCount: 100) }
        var failed: [Int] = []
        while !feed.isEmpty {
            for case (let id, .failure) in feed.next(within: .seconds(1)) { failed.append(id) }
        }
        #expect(failed == [259] && feed.shares == ["this computer": 3])
    }

    @Test func `a local pool uses the weights that are already loaded`() throws {
        let store = ModelStore(in: try DataDirectory(mesh.clientData + "/empty"))
        let pool = try TaskPools(ClientSettings(alone: store)).open(for: models[0])
        let feed = SequenceFeed<Int>(models[0], pool: pool, computesLocally: false)
        let inputs = try inputs(1, for: models[0])
        feed.add(inputs[0], tag: 0, remainingCount: 0)
        var outputs: [[Float]] = []
        while !feed.isEmpty { outputs += try feed.next(within: .seconds(1)).map { try $1.get() } }
        #expect(try outputs == models[0].outputs(for: inputs, pool: nil))
    }

    @Test func `a worker rejects invalid parameters`() {
        let (embedding, reranking) = (models[0].program, models[1].program)
        #expect(status([2, 2, 1, 258, 1, 7], embedding) == 0)
        #expect(status([1, 2, 2, 1, 258], reranking) == 0)
        let long = [256] + [Int](repeating: 5, count: 256)
        let wrong: [[Int]] = [
            [], [0], [1], [1, 0], [1, 2, 5], [1, 1, 5, 5], [1, 1, 259], [1, 1, .max], [.max],
            [1, .max], [1, 257] + long, [257] + [Int](repeating: 1, count: 514),
            [129] + [[Int]](repeating: long, count: 129).joined(),
        ]
        for numbers in wrong { #expect(status(numbers, embedding) == 1, "\(numbers.prefix(4))") }
        #expect(status([1, 2, 3, 1, 258], reranking) == 1)
        #expect(status([1, 1, 5], embedding, blobs: [Blob([1])]) == 1)
        var random = SeededRandom(seed: 48)
        for _ in 0..<300 {
            let numbers = (0..<random.below(7)).map { _ in random.below(4) }
            #expect([0, 1].contains(status(numbers, random.below(2) == 0 ? embedding : reranking)))
        }
    }

    @Test func `a worker needs the right model, and obeys a stop`() throws {
        let (embedding, reranking) = (models[0].program, models[1].program)
        func refusal(_ program: TaskProgram) -> TaskRefusal? {
            workloads.refusal(of: TaskInquiry(program: program, isInCircle: false))
        }
        #expect(refusal(embedding) == nil && refusal(reranking) == nil)
        for program in [
            TaskProgram(kind: embedding.kind, digest: reranking.digest),
            TaskProgram(kind: reranking.kind, digest: embedding.digest),
            TaskProgram(kind: embedding.kind, digest: Blob([]).reference.digest),
        ] {
            #expect(refusal(program) == .missingModel && status([1, 1, 1, 1], program) == nil)
        }
        let task = SequenceTask.bundle(try inputs(2, for: models[0]), program: embedding)
        let stopped = TaskControl()
        stopped.give(.stop)
        #expect(workloads.run(task, control: stopped) == .stopped)
        let outcome = workloads.run(task, control: TaskControl())
        #expect(workloads.run(task, control: stopped) == .stopped)
        workloads.releaseMemory()
        #expect(workloads.run(task, control: TaskControl()) == outcome)
    }
}
