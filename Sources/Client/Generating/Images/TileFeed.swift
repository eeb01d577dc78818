package import Images
import Primitives
import Synchronization
package import Tasks
package import Tensors
package import Vision
package import Workloads

/// Encodes the tiles of one image. This process works through them from the first with all of its
/// threads, while other nodes get them as tasks from the last.
///
/// The process never waits for a node: it also computes tiles that it has handed out, and takes
/// whichever result comes first. So slow links, failed tasks and absent workers cost no time.
package struct TileFeed {
    private let tiles: [Bitmap]
    private let encoder: VisionEncoder
    private let program: TaskProgram
    private let pool: (any TaskPool)?
    private var results: [[Float]?]
    /// The number of an image's first tiles that have not been submitted as tasks.
    private var unsentCount: Int
    private var runningCount = 0
    /// The number of an image's tiles whose results came from other nodes.
    package private(set) var remoteCount = 0

    /// Prepares to encode an image's tiles.
    ///
    /// - Parameter pool: runs tiles on other nodes, and is then closed. Nil to keep them here.
    package init(
        _ tiles: [Bitmap], _ encoder: VisionEncoder, program: TaskProgram, pool: (any TaskPool)?
    ) {
        self.tiles = tiles
        self.encoder = encoder
        self.program = program
        self.pool = pool
        results = tiles.map { _ in nil }
        unsentCount = tiles.count
    }

    /// Computes the vision encoder's output for each tile, or returns nil if that is canceled.
    ///
    /// - Parameter progress: called often, with the number of finished tiles and the fraction of
    ///   the current one.
    package mutating func outputs(
        kernels: Kernels, threads: any ParallelFor, isCanceled: @escaping @Sendable () -> Bool,
        progress: (Double) -> Void
    ) -> [[Float]]? {
        defer { pool?.close() }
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
        guard let pool else { return }
        while runningCount > 0, let finished = pool.next(within: .zero) {
            runningCount -= 1
            let index = finished.number
            guard results[index] == nil, case .success(let result) = finished.result else {
                continue
            }
            results[index] = TileWorkload.output(in: result, of: tiles[index].size, encoder)
            if results[index] != nil { remoteCount += 1 }
        }
        while runningCount < pool.demand, unsentCount > current + 1 {
            unsentCount -= 1
            guard let task = TileWorkload.task(tiles[unsentCount], program: program, encoder) else {
                continue
            }
            runningCount += 1
            pool.submit(task, number: unsentCount)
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
