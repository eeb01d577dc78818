import Primitives
import TaskRunning
import Tasks
import Testing
import Workloads

/// Runs WebAssembly jobs on simulated meshes, and compares them with this computer's threads.
struct JobRunTests {
    private let task = WebAssemblyTask(
        module: Blob(Array("\0asm".utf8) + [1, 0, 0, 0]), arguments: ["+"],
        input: Blob(Array("in".utf8)), profile: .wasm1)

    /// Takes the sandbox's place. The program appends its arguments to its input, and fails if the
    /// last one is 13 or more.
    private static func echo(_ bundle: TaskBundle) -> TaskOutcome {
        guard let task = WebAssemblyTask(bundle) else { return .gaveUp("the task is malformed") }
        guard Int(task.arguments.last ?? "") ?? 0 < 13 else {
            return .finished(TaskResult(status: 3, work: 1))
        }
        let output = (task.input?.bytes ?? []) + task.arguments.joined().utf8
        return .finished(TaskResult(work: 1, output: output))
    }

    private func localPool() throws -> any TaskPool {
        try LocalTaskPool(threadCount: 1) { task, _ in Self.echo(task) }
    }

    /// The output or failure of each task that ran, and how the job ended.
    private func run(
        _ indexes: ClosedRange<Int>, isSequence: Bool = false, on pool: any TaskPool,
        patience: JobRun.Patience = .never, whileStalled: () throws -> Void = {},
        whileWaiting: (_ endedCount: Int) -> Void = { _ in }
    ) throws -> (texts: [Int: String], ending: JobRun.Ending) {
        defer { pool.close() }
        var (run, texts) = (JobRun(task, indexes: indexes, isSequence: isSequence), [Int: String]())
        run.patience = patience
        let ending = try run.run(on: pool) { event in
            switch event {
            case .started: break
            case .stalled: try whileStalled()
            case .waiting: whileWaiting(texts.count)
            case .succeeded(let index, let result, _, _):
                let text = String(decoding: result.output, as: UTF8.self)
                #expect(texts.updateValue(text, forKey: index) == nil)
            case .failed(let index, let failure, _): texts[index] = failure.description
            }
        }
        return (texts, ending)
    }

    @Test func `a job whose workers die has the results of running alone`() throws {
        let workers = try SimulatedWorkers(4, for: task.program, run: Self.echo)
        let mesh = try run(
            0...13, on: workers.pool,
            whileWaiting: { count in
                if count >= 2 { workers.killBusyWorkers(upTo: 2) }
            })
        #expect(try mesh == run(0...13, on: localPool()) && workers.deathCount == 2)
        #expect(mesh.texts.count == 14 && mesh.ending == .completed)
        #expect(mesh.texts[7] == "in+7" && mesh.texts[13] == "exited with code 3")
    }

    @Test func `each step reads the output of the one before, even from a dead worker`() throws {
        let workers = try SimulatedWorkers(2, for: task.program, run: Self.echo)
        let mesh = try run(
            1...3, isSequence: true, on: workers.pool,
            whileWaiting: { count in
                if count == 1 { workers.killBusyWorkers(upTo: 1) }
            })
        #expect(mesh.texts == [1: "in+", 2: "in++", 3: "in+++"] && workers.deathCount == 1)
    }

    @Test func `a job that loses all its workers says so`() throws {
        let workers = try SimulatedWorkers(1, for: task.program, run: Self.echo)
        #expect(throws: JobError.noWorker(nil)) {
            try run(
                0...3, on: workers.pool, whileWaiting: { _ in workers.killBusyWorkers(upTo: 1) })
        }
    }

    @Test func `a job that has started waits for workers`() throws {
        struct StillWaiting: Error {}
        let workers = try SimulatedWorkers(1, for: task.program, run: Self.echo)
        var stallCount = 0
        #expect(throws: StillWaiting.self) {
            try run(0...12, on: workers.pool, patience: .onceStarted) {
                stallCount += 1
                if stallCount == 30 { throw StillWaiting() }
            } whileWaiting: { count in
                if count >= 1 { workers.killBusyWorkers(upTo: 1) }
            }
        }
    }

    @Test func `a job whose first tasks all fail is abandoned`() throws {
        let (texts, ending) = try run(13...1_000, on: localPool())
        #expect(ending == .abandoned && (8...9).contains(texts.count))
    }
}
