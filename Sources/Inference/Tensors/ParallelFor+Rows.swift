import Primitives

extension ParallelFor {
    /// Runs `body` in parallel on ranges that cover `0..<rowCount`, or once on the whole range if
    /// the work is too small to parallelize.
    ///
    /// - Parameter rowWork: the number of elements written per row.
    func share(rowCount: Int, rowWork: Int, _ body: @Sendable (Range<Int>) -> Void) {
        // 16,384 elements take a few microseconds.
        let (work, most) = (rowCount * rowWork, 1 << 14)
        guard work > most, rowCount > 1 else { return body(0..<rowCount) }
        let partWork = min(most, max(most / 4, work / threadCount))
        share(rowCount, among: (work + partWork - 1) / partWork, unitWork: rowWork, body)
    }

    /// Runs `body` in parallel on up to `partCount` nearly equal ranges that cover `0..<unitCount`.
    ///
    /// - Parameter work: the loop's size, if the units' total would change with every step.
    func share(
        _ unitCount: Int, among partCount: Int, unitWork: Int, work: Int? = nil,
        _ body: @Sendable (Range<Int>) -> Void
    ) {
        let count = min(unitCount, partCount)
        run(
            partCount: count, work: work ?? unitCount * unitWork, isLocal: true,
            workOfPart: { (0..<unitCount).part($0, of: count).count * unitWork },
            { body((0..<unitCount).part($0, of: count)) })
    }
}

extension Range<Int> {
    /// One of `partCount` nearly equal parts.
    func part(_ index: Int, of partCount: Int) -> Range<Int> {
        lowerBound + count * index / partCount..<lowerBound + count * (index + 1) / partCount
    }

    /// Reads the range as cells of a grid with rows of `width`, and calls `body` for each row that
    /// it touches.
    func forEachRow(width: Int, _ body: (_ row: Int, _ columns: Range<Int>) -> Void) {
        var cell = lowerBound
        while cell < upperBound {
            let (row, column) = cell.quotientAndRemainder(dividingBy: width)
            let end = Swift.min(width, column + upperBound - cell)
            body(row, column..<end)
            cell += end - column
        }
    }
}
