import Primitives

extension ParallelFor {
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
