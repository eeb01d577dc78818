import Generating
import Images
import Primitives
import Store
import Synchronization
import Tasks
import Tensors
import TestModels
import TestProcesses
import Testing
import Transformers
import Vision
import Wire
import Workloads

/// Tests the tasks that encode an image's tiles, and the cache of image embeddings.
@Suite(.serialized, .built("bored"), .reference) struct TileTaskTests {
    /// A task pool that runs each task at once. A test can falsify its result or withhold it.
    private final class ScriptedPool: TaskPool {
        typealias Change = @Sendable (Int, TaskResult) -> Result<TaskResult, TaskFailure>?

        let demand = 4
        let state = Mutex((finished: [FinishedTask](), closeCount: 0))
        private let workloads: Workloads
        private let change: Change

        init(_ workloads: Workloads, change: @escaping Change) {
            self.workloads = workloads
            self.change = change
        }

        func submit(_ task: TaskBundle, number: Int) {
            guard case .finished(let result) = workloads.run(task, control: TaskControl()),
                let changed = change(number, result)
            else { return }
            let finished = FinishedTask(number: number, result: changed, worker: "w")
            state.withLock { $0.finished.append(finished) }
        }

        func next(within time: Interval) -> FinishedTask? {
            #expect(time == .zero)
            return state.withLock { $0.finished.popLast() }
        }

        func close() { state.withLock { $0.closeCount += 1 } }
    }

    private let mesh: ProcessMesh
    private let kernels = Kernels(level: .detected)
    private let workloads: Workloads
    private let encoder: VisionEncoder
    private let program: TaskProgram
    private let tiles: [Bitmap]

    init() throws {
        mesh = try ProcessMesh(named: "tiles")
        try mesh.importVisionModel()
        let store = ModelStore(in: try DataDirectory(mesh.clientData))
        let manifest = try #require(store.models(matching: "smolvlm").first).manifest
        workloads = Workloads(WorkloadContext(store: store, kernels: kernels))
        encoder = try VisionEncoder(store.readPiece(try #require(manifest.pieces.last)))
        program = TaskProgram(kind: TaskKind(4), digest: manifest.digest)
        let pixels = try ReferenceModels.bytes("vision/pictures/wide.rgb")
        let picture = Bitmap(size: ImageSize(width: 100, height: 61), pixels: pixels)
        tiles = encoder.tiles(of: picture, encoder.plan(for: picture.size, tokenLimit: nil))
    }

    private func encode(on pool: ScriptedPool?, isCanceled: Bool = false) -> ([UInt32]?, Int) {
        var feed = TileFeed(tiles, encoder, program: program, pool: pool)
        let outputs = feed.outputs(
            kernels: kernels, threads: SerialFor(), isCanceled: { isCanceled }, progress: { _ in })
        #expect(pool?.state.withLock { $0.closeCount } ?? 1 == 1)
        return (outputs?.joined().map(\.bitPattern), feed.remoteCount)
    }

    @Test func `tasks give the local bits, and no worker is waited for`() throws {
        let local = try #require(encode(on: nil).0)
        let (spread, spreadCount) = encode(on: ScriptedPool(workloads) { .success($1) })
        #expect(spread == local && spreadCount > tiles.count / 2)
        #expect(encode(on: ScriptedPool(workloads) { _, _ in nil }) == (local, 0))
        let faulty = ScriptedPool(workloads) { number, result in
            switch number {
            case 1: .failure(.noAgreement)
            case 2: .success(TaskResult(work: 1, output: result.output.dropLast(4)))
            case 3: .success(TaskResult(work: 1, output: result.output.map { _ in 0xFF }))
            case 4: nil
            default: .success(result)
            }
        }
        let (mixed, mixedCount) = encode(on: faulty)
        #expect(mixed == local && (1...tiles.count - 5).contains(mixedCount))
        #expect(encode(on: ScriptedPool(workloads) { _, _ in nil }, isCanceled: true).0 == nil)
    }

    @Test func `a worker needs the encoder, rejects invalid tiles and obeys a stop`() throws {
        func status(_ numbers: [Int], _ byteCounts: [Int]) -> UInt32? {
            var writer = ByteWriter()
            for number in numbers { writer.writeVarint(number) }
            let inputs = byteCounts.map { Blob(Array(repeating: 7, count: $0)) }
            let task = TaskBundle(program: program, parameters: writer.bytes, inputs: inputs)
            guard case .finished(let result) = workloads.run(task, control: TaskControl()) else {
                return nil
            }
            return result.status
        }
        #expect(status([32, 32], [3_072]) == 0)
        let wrong: [([Int], [Int])] = [
            ([], []), ([32, 32], []), ([32, 32], [3_071]), ([32, 32], [3_072, 3_072]),
            ([32, 32, 1], [3_072]), ([0, 32], [0]), ([1, 1_024], [3_072]), ([.max, .max], [3]),
        ]
        for (numbers, byteCounts) in wrong { #expect(status(numbers, byteCounts) == 1) }
        let unknown = TaskProgram(kind: program.kind, digest: Blob([]).reference.digest)
        let refusals = [program, unknown].map {
            workloads.refusal(of: TaskInquiry(program: $0, isInCircle: false))
        }
        #expect(refusals == [nil, .missingModel])
        let stopped = TaskControl()
        stopped.give(.stop)
        let task = try #require(TileWorkload.task(tiles[0], program: program, encoder))
        #expect(workloads.run(task, control: stopped) == .stopped)
    }

    @Test func `the cache evicts the least recently used embedding`() {
        var cache = ImageCache<Int>(byteLimit: 20)
        func add(_ key: Int, _ count: Int) {
            let values = [Float](repeating: 0, count: count)
            cache.add(ImageEmbedding(columnCount: 1, width: 1, values: values), for: key)
        }
        add(0, 2)
        add(1, 2)
        _ = cache.embedding(for: 0)
        add(2, 3)
        add(3, 6)
        #expect((0..<4).filter { cache.embedding(for: $0) != nil } == [0, 2])
        #expect(cache.byteCount == 20)
    }
}
