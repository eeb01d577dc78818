import Primitives

/// The cells of bands that belong together.
struct Table {
    /// Each row's cells from left to right, and each cell's lines.
    private(set) var rows: [[[Phrase]]] = []
    let gutters: [Gutter]

    /// `earlier` has the gutters of a table on the previous page, which this one may continue.
    init?(_ bands: [Band], earlier: [Gutter]) {
        let channels = Columns.channels(of: bands)
        guard channels.count < Limits.layoutColumnCount else { return nil }
        let separated = bands.map { $0.split(at: channels) }
        let own = Columns.gutters(of: separated)
        gutters = Self.continues(separated, earlier, with: own) ? earlier : own
        guard (1..<Limits.layoutColumnCount).contains(own.count),
            bands.count > 1 || gutters.count > own.count
        else { return nil }
        let bands = separated.map { $0.split(at: gutters) }
        let rowGap = Self.rowGap(of: bands)
        // The column of the latest phrase.
        var latest = 0
        for index in bands.indices {
            let phrases = bands[index].phrases.sorted {
                $0.words[$0.words.startIndex].order < $1.words[$1.words.startIndex].order
            }
            var isNewRow = true
            if index > 0, column(of: phrases[0]) == latest {
                // The first or last lines of a tall cell may be bands of their own.
                let (above, band) = (bands[index - 1], bands[index])
                let isClose = band.top - above.bottom < rowGap - 0.3
                // Where rows are as close as lines, only the text tells them apart.
                let isWrapped = rowGap < 0.4 * band.lineHeight && wraps(to: phrases[0], in: latest)
                isNewRow =
                    band.spans.count == 1
                    ? !isClose && !isWrapped : !isClose || above.spans.count > 1
            }
            for (phrase, previous) in zip(phrases, [nil] + phrases.map(\.box)) {
                // A line that is wider on both sides than the one above is in the same cell.
                let isBelow =
                    previous.map { phrase.box.left < $0.left && phrase.box.right > $0.right }
                    == true
                let column = isBelow ? latest : column(of: phrase)
                // Beside a cell that spans rows, one band holds several rows.
                if isNewRow || column != latest && !rows[rows.count - 1][column].isEmpty {
                    rows.append(Array(repeating: [], count: gutters.count + 1))
                }
                rows[rows.count - 1][column].append(phrase)
                (isNewRow, latest) = (false, column)
            }
        }
    }

    /// Whether the rows lie in the columns of the earlier table, and leave some of them empty.
    private static func continues(_ bands: [Band], _ earlier: [Gutter], with own: [Gutter]) -> Bool
    {
        guard own.count >= 2, own.count < earlier.count,
            !bands.contains(where: { earlier.contains(where: $0.covers) }),
            own.allSatisfy({ earlier.contains(where: $0.overlaps) })
        else { return false }
        let spans = bands[0].spans.dropFirst()
        let flushCount = spans.count { span in
            earlier.contains { span.left.isAt($0.right) || span.right.isAt($0.end) }
        }
        return 2 * flushCount > spans.count
    }

    /// A phrase that spans columns is in the first of them.
    private func column(of phrase: Phrase) -> Int {
        gutters.count { $0.right <= phrase.box.left }
    }

    /// Whether a phrase continues the sentence in the cell above, for lack of room there.
    private func wraps(to phrase: Phrase, in column: Int) -> Bool {
        guard column > 0, let above = rows.last?[column].last, above.words.count > 2 else {
            return false
        }
        let next = phrase.words[phrase.words.startIndex].box.width + phrase.unit
        return above.box.right + next > gutters[column - 1].end
    }

    /// The usual distance between two rows.
    private static func rowGap(of bands: [Band]) -> Double {
        var (gaps, widest) = ([Double](), -Double.infinity)
        for (above, band) in zip(bands, bands.dropFirst()) {
            widest = max(widest, band.top - above.bottom)
            guard band.spans.count > 1 else { continue }
            gaps.append(widest)
            widest = -.infinity
        }
        return gaps.isEmpty ? 0 : gaps.sorted()[(gaps.count - 1) / 2]
    }
}
