public import Images
public import Primitives
import Synchronization
public import Tasks
public import Tensors
public import Vision
import Workloads

/// Encodes the tiles of one image. This process works through them from the first with all of its
/// threads, while other nodes get them as tasks from the last.
///
/// The process never waits for a node: it also computes tiles that it has handed out, and takes
/// whichever result comes first. So slow links, failed tasks and absent workers cost no time.
public struct TileFeed {
    private let tiles: [Bitmap]
    private let encoder: VisionEncoder
    private let program: TaskProgram
    /// The tasks on other nodes, each for the tile with that index.
    private var feed: TaskFeed<Int, [Float]>?
    private var results: [[Float]?]
    /// The number of an image's first tiles that have not been submitted as tasks.
    private var unsentCount: Int
    /// The number of an image's tiles whose results came from other nodes.
    public private(set) var remoteCount = 0

    /// Prepares to encode an image's tiles.
    ///
    /// - Parameter pool: runs tiles on other nodes, and is then closed. Nil to keep them here.
    public init(
        _ tiles: [Bitmap], _ encoder: VisionEncoder, program: TaskProgram, pool: (any TaskPool)?
    ) {
        self.tiles = tiles
        self.encoder = encoder
        self.program = program
        feed = pool.map { pool in
            TaskFeed(pool, retry: .never) {
                TileWorkload.output(in: $1, of: tiles[$0].size, encoder)
            }
        }
        results = tiles.map { _ in nil }
        unsentCount = tiles.count
    }

    /// Computes the vision encoder's output for each tile, or returns nil if that is canceled.
    ///
    /// - Parameter progress: called often, with the number of finished tiles and the fraction of
    ///   the current one.
    public mutating func outputs(
        kernels: Kernels, threads: any ParallelFor, isCanceled: @escaping @Sendable () -> Bool,
        progress: (Double) -> Void
    ) -> [[Float]]? {
        defer { feed?.pool.close() }
        let encoder = encoder
        for (index, tile) in tiles.enumerated() {
            exchangeTasks(after: index)
            guard results[index] == nil else { continue }
            let threads = StoppableThreads(threads, isCanceled: isCanceled)
            let output = encoder.encode(tile, kernels: kernels, pool: threads) { share in
                exchangeTasks(after: index)
                guard results[index] == nil else { return threads.stop() }
                progress(Double(results.count { $0 != nil }) + share)
            }
            guard results[index] == nil else { continue }
            guard let output, !threads.isAbandoned else { return nil }
            results[index] = output
        }
        return results.compactMap { $0 }
    }

    /// Collects the tiles that other nodes have finished, and hands out more of those that follow
    /// the tile which this process is computing.
    private mutating func exchangeTasks(after current: Int) {
        while let (index, outcome, _) = feed?.next(within: .zero) {
            guard results[index] == nil, case .done(let output) = outcome else { continue }
            results[index] = output
            remoteCount += 1
        }
        while feed?.hasRoom == true, unsentCount > current + 1 {
            unsentCount -= 1
            if let task = TileWorkload.task(tiles[unsentCount], program: program, encoder) {
                feed?.add(task, for: unsentCount)
            }
        }
    }
}

/// Lends a shared thread pool to one computation that can be stopped without affecting the others.
private final class StoppableThreads: ParallelFor {
    private let threads: any ParallelFor
    private let isCanceled: @Sendable () -> Bool
    private let isStopped = Atomic(false)

    init(_ threads: any ParallelFor, isCanceled: @escaping @Sendable () -> Bool) {
        self.threads = threads
        self.isCanceled = isCanceled
    }

    var threadCount: Int { threads.threadCount }
    var isAbandoned: Bool {
        isStopped.load(ordering: .relaxed) || isCanceled() || threads.isAbandoned
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        threads.run(partCount: partCount, work: work, isLocal: isLocal) { index in
            if !isAbandoned { part(index) }
        }
    }
}
