/// Runs the independent parts of a loop, on several threads or on one. Threads themselves belong to
/// whoever implements it.
public protocol ParallelFor: Sendable {
    /// How many parts can run at the same time.
    var threadCount: Int { get }

    /// Whether the work was cancelled: remaining parts are skipped, and results must not be used.
    /// Long parts ask between their steps.
    var isAbandoned: Bool { get }

    /// Runs `part` once for each index in `0..<partCount`, in any order; returns when all have run,
    /// or, where the work was cancelled, when those that had begun are done.
    ///
    /// - Parameters:
    ///   - work: multiplications, or numbers written, of all parts together: loops with equal part
    ///     counts and equal work take about the same time. 0 where it is unknown.
    ///   - isLocal: neighbouring parts use neighbouring memory. Each thread then begins with the
    /// same
    ///     share of the parts in every loop, so that it finds what it wrote before in its core's
    ///     cache: data in another core's cache is slower to read than memory.
    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void)
}

extension ParallelFor {
    public var isAbandoned: Bool { false }

    public func run(partCount: Int, isLocal: Bool = false, _ part: @Sendable (Int) -> Void) {
        run(partCount: partCount, work: 0, isLocal: isLocal, part)
    }

    /// Runs `body` for ranges that make up `0..<rowCount`, or once for all of it where the work is
    /// too small to be worth other threads.
    ///
    /// - Parameter rowWork: numbers written for each row.
    func share(rowCount: Int, rowWork: Int, _ body: @Sendable (Range<Int>) -> Void) {
        // 16,384 numbers take some microseconds.
        let perPart = max(1, (1 << 14) / max(1, rowWork))
        guard rowCount > perPart else { return body(0..<rowCount) }
        let partCount = (rowCount + perPart - 1) / perPart
        run(partCount: partCount, work: rowCount * rowWork, isLocal: true) { index in
            body(index * perPart..<min(rowCount, (index + 1) * perPart))
        }
    }
}

/// All parts one after the other, on the caller's thread.
public struct SerialFor: ParallelFor {
    public init() {}
    public var threadCount: Int { 1 }

    public func run(
        partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void
    ) {
        for index in 0..<partCount { part(index) }
    }
}
