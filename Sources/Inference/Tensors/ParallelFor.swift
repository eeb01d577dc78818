/// An executor for the independent parts of a loop, on one thread or several. The conforming type
/// owns the threads.
public protocol ParallelFor: Sendable {
    /// The number of threads that run the parts of a parallel loop.
    var threadCount: Int { get }

    /// Whether a parallel loop's work was canceled, in which case its remaining parts are skipped
    /// and the results must not be used. Long-running parts check this periodically.
    var isAbandoned: Bool { get }

    /// Runs `part` once for each index in `0..<partCount`, in any order. Returns when all parts
    /// have run or, after cancellation, when those already started have finished.
    ///
    /// - Parameters:
    ///   - work: the total number of multiplications or elements written, or 0 if unknown. Loops
    ///     with equal part counts and equal work take about the same time.
    ///   - isLocal: whether adjacent parts use adjacent memory. If so, each thread starts with the
    ///     same share of the parts in every loop and finds its earlier output in its own core's
    ///     cache. Reading from another core's cache is slower than reading from memory.
    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void)
}

extension ParallelFor {
    public var isAbandoned: Bool { false }

    public func run(partCount: Int, isLocal: Bool = false, _ part: @Sendable (Int) -> Void) {
        run(partCount: partCount, work: 0, isLocal: isLocal, part)
    }

    /// Runs `body` in parallel on ranges that cover `0..<rowCount`, or once on the whole range if
    /// the work is too small to parallelize.
    ///
    /// - Parameter rowWork: the number of elements written per row.
    func share(rowCount: Int, rowWork: Int, _ body: @Sendable (Range<Int>) -> Void) {
        // 16,384 elements take a few microseconds.
        let perPart = max(1, (1 << 14) / max(1, rowWork))
        guard rowCount > perPart else { return body(0..<rowCount) }
        let partCount = (rowCount + perPart - 1) / perPart
        run(partCount: partCount, work: rowCount * rowWork, isLocal: true) { index in
            body(index * perPart..<min(rowCount, (index + 1) * perPart))
        }
    }
}

/// A single-threaded executor for parallel loops, which runs all parts in order on the calling
/// thread.
public struct SerialFor: ParallelFor {
    public init() {}
    public var threadCount: Int { 1 }

    public func run(
        partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void
    ) {
        for index in 0..<partCount { part(index) }
    }
}
