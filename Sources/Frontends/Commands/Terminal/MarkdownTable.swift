/// The columns of a Markdown table in a terminal. They follow from the header and the first row,
/// so that each later row can be printed as soon as it is complete.
struct MarkdownTable {
    private static let gap = 2
    private static let narrowest = 6
    private let widths: [Int]

    /// Nil if the terminal is too narrow for the columns.
    init?(header: [String], first: [String], columnCount: Int) {
        let room = columnCount - 1 - Self.gap * (header.count - 1)
        guard !header.isEmpty, room >= Self.narrowest * header.count else { return nil }
        var widths = header.indices.map { column in
            let cells = [header[column]] + first.dropFirst(column).prefix(1)
            // Later rows may be longer.
            return (cells.map { TextWidth.of($0) }.max() ?? 0) * 3 / 2 + Self.narrowest
        }
        while widths.reduce(0, +) > room, let widest = widths.firstIndex(of: widths.max() ?? 0) {
            widths[widest] -= 1
        }
        ruleWidth = widths.reduce(0, +) + Self.gap * (header.count - 1)
        widths[widths.count - 1] += room - widths.reduce(0, +)
        self.widths = widths
    }

    /// The width of the line below the header.
    let ruleWidth: Int

    /// Splits a row at the bars that are neither escaped nor in code, and renders its cells.
    static func cells(of row: MarkdownSpans.Scalars, _ styles: [MarkdownSpans.Style] = [])
        -> [String]
    {
        var (before, isInCode) = (" " as Unicode.Scalar, false)
        let hasCode = row.count { $0 == "`" }.isMultiple(of: 2)
        let parts = row.split(omittingEmptySubsequences: false) { scalar in
            defer { before = scalar }
            if scalar == "`", hasCode { isInCode.toggle() }
            return scalar == "|" && before != "\\" && !isInCode
        }
        let cells = parts.dropFirst().map {
            MarkdownSpans.rendered($0.drop { $0 == " " }, styles).trimmingTrailingSpaces
        }
        return cells.last == "" ? cells.dropLast() : cells
    }

    /// The lines of a row, with each cell wrapped. Surplus cells join the last one.
    func lines(of cells: [String]) -> String {
        let last = widths.count - 1
        let texts = cells.prefix(last) + [cells.dropFirst(last).joined(separator: " | ")]
        let wrapped = zip(texts, widths).map { TextLines.wrap($0, width: $1) }
        return (0..<(wrapped.map(\.count).max() ?? 0)).map { index in
            var (line, start) = ("", 0)
            for (lines, width) in zip(wrapped, widths) {
                // A word that is wider than its column pushes the next cell aside.
                let padding = max(start - TextWidth.of(line), start == 0 ? 0 : Self.gap)
                line += String(repeating: " ", count: padding)
                line += lines.dropFirst(index).first ?? ""
                start += width + Self.gap
            }
            return line.trimmingTrailingSpaces + "\n"
        }.joined()
    }
}
