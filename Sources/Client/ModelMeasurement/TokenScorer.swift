public import Platform
public import Primitives
public import Tensors
public import Transformers

/// Computes next-token logits for given tokens, with a model that is loaded in this process.
public struct TokenScorer {
    private let model: LocalModel
    private let kernels: Kernels
    private let pool: ThreadPool
    private let precision: Precision

    public init(
        _ model: LocalModel, kernels: Kernels, pool: ThreadPool, precision: Precision
    ) {
        self.model = model
        self.kernels = kernels
        self.pool = pool
        self.precision = precision
    }

    /// Runs a token sequence through the model, and calls `body` with the logits of each
    /// position that `isWanted` selects, in order.
    func forEachLogits(
        of ids: ArraySlice<Int>, where isWanted: (Int) -> Bool,
        body: (_ position: Int, [Float]) -> Void
    ) {
        let rowCount = min(ids.count, 64)
        var run = LocalRun(
            model, kernels: kernels, positionCount: ids.count, rowCountMaximum: rowCount,
            precision: precision)
        for first in stride(from: 0, to: ids.count, by: rowCount) {
            let step = ids.dropFirst(first).prefix(rowCount)
            let skipped = (0..<step.count).first { isWanted(first + $0) } ?? step.count
            run.append(step, outputRowCount: step.count - skipped, pool: pool)
            for row in skipped..<step.count where isWanted(first + row) {
                body(first + row, run.logits(row: row - skipped, pool: pool))
            }
        }
    }

    /// Calls `body` with the logits of the last position, or of every position. Returns false at
    /// the first position whose logits are not all finite.
    ///
    /// - Parameter topCount: how many of the highest logits to list; nil for all, in ID order.
    public func listLogits(
        of ids: [Int], atEveryPosition: Bool, topCount: Int?, body: (LogitListing) -> Void
    ) -> Bool {
        var isFinite = true
        forEachLogits(of: ids[...], where: { atEveryPosition || $0 == ids.count - 1 }) {
            position, logits in
            isFinite = isFinite && logits.allSatisfy(\.isFinite)
            if isFinite { body(LogitListing(logits, at: position, topCount: topCount)) }
        }
        return isFinite
    }
}
