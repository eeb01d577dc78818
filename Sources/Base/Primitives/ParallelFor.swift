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

    /// The same for parts of different sizes, each with the given share of the work. Threads don't
    /// need to know, since they steal parts, but an executor that counts their work does.
    func run(
        partCount: Int, work: Int, isLocal: Bool, workOfPart: (Int) -> Int,
        _ part: @Sendable (Int) -> Void)
}

extension ParallelFor {
    @inlinable public var isAbandoned: Bool { false }

    @inlinable
    public func run(
        partCount: Int, work: Int, isLocal: Bool, workOfPart: (Int) -> Int,
        _ part: @Sendable (Int) -> Void
    ) {
        run(partCount: partCount, work: work, isLocal: isLocal, part)
    }

    @inlinable
    public func run(partCount: Int, isLocal: Bool = false, _ part: @Sendable (Int) -> Void) {
        run(partCount: partCount, work: 0, isLocal: isLocal, part)
    }
}
