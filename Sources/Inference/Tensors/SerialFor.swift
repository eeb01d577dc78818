public import Primitives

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
