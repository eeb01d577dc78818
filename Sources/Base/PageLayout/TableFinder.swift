/// Collects the bands that continue a row with several cells.
struct TableFinder {
    private(set) var rows: [Band]
    /// The index of the first band after the table.
    private(set) var end: Int
    /// The latest row with several cells, and the one with the most.
    private var last, fullest: Band
    /// The numbers of rows with several cells, and with one that spans columns.
    private var fullRowCount = 1
    private var spanningRowCount = 0

    /// Fails unless the band at `start` has several cells, and so has a later row.
    init?(_ bands: [Band], at start: Int) {
        // The upper lines of a tall first cell are bands of their own.
        var index = start
        while bands[index].spans.count == 1, index < min(start + 3, bands.count - 2),
            bands[index].leads(to: bands[index + 1])
        {
            index += 1
        }
        guard index + 1 < bands.count, bands[index].canBeRow, bands[index + 1].canBeRow else {
            return nil
        }
        let second = bands[index + 1]
        let first = bands[index].asRow(
            at: second.gutters, distance: second.top - bands[index].bottom)
        let leading = bands[start..<index]
        guard first.spans.count > 1,
            !leading.contains(where: { first.gutters.contains(where: $0.covers) })
        else { return nil }
        let (distance, next) = (second.top - first.bottom, bands.dropFirst(index + 2).first)
        // Unless rows are farther apart than lines, nothing shows that those lines are a cell.
        guard leading.isEmpty || distance > 0.3 * first.lineHeight else { return nil }
        // What stands apart above a table, and has fewer cells, is not its header.
        if let next, first.spans.count < second.spans.count,
            distance > next.top - second.bottom + second.lineHeight / 2
        {
            return nil
        }
        (rows, end, last, fullest) = (leading + [first], index + 1, first, first)
        grow(through: bands)
        guard fullRowCount > 1 else { return nil }
    }

    /// Numbered headings also line up, but have paragraphs between them.
    var isTable: Bool { !isList && !isCode && 2 * spanningRowCount < fullRowCount }

    private mutating func grow(through bands: [Band]) {
        // Bands with one cell, which belong to the table if another row follows.
        var (pending, spanningCount) = ([Band](), 0)
        // After a heading or an unusual gap, another table may begin.
        var (widestGap, isInterrupted) = (-Double.infinity, false)
        for index in end..<bands.count {
            let gap = bands[index].top - bands[index - 1].bottom
            let distance = gap / last.lineHeight
            guard bands[index].canBeRow, distance < 4, pending.count < 12 else { break }
            var band = bands[index]
            if fullRowCount > 1, gap > widestGap + 0.35 * last.lineHeight { isInterrupted = true }
            widestGap = max(widestGap, gap)
            // After one line of prose, a second is likelier than a row without gaps.
            if spanningCount == 0 || band.spans.count > 1 {
                for row in [fullest, last] { band = band.asRow(at: row.gutters, distance: gap) }
            }
            guard band.spans.count > 1 else {
                if fullest.gutters.contains(where: band.covers) { spanningCount += 1 }
                guard spanningCount < 2 else { break }
                pending.append(band)
                // Without its row's empty cells, a cell after the first would lose its meaning.
                let isCell = (fullest.spans.dropFirst() + last.spans.dropFirst()).contains {
                    $0.isAligned(with: band.spans[0])
                }
                if isCell, spanningCount == 0, distance < 1.5 {
                    rows += pending
                    (pending, end) = ([], index + 1)
                }
                continue
            }
            guard !isInterrupted || hasSameColumns(band),
                continues(with: band, isNear: distance < 1.5 && spanningCount == 0)
            else { break }
            rows += pending + [band]
            spanningRowCount += spanningCount
            (pending, spanningCount, end, last) = ([], 0, index + 1, band)
            (fullRowCount, isInterrupted) = (fullRowCount + 1, false)
            if band.spans.count >= fullest.spans.count { fullest = band }
        }
    }

    /// Whether each of a band's cells is aligned with one of an earlier row.
    private func hasSameColumns(_ band: Band) -> Bool {
        let known = (rows.prefix(2) + rows.suffix(8) + [fullest]).flatMap(\.spans)
        return band.spans.dropFirst().allSatisfy { span in known.contains(where: span.isAligned) }
    }

    /// Whether a band with several cells is a row of this table.
    private func continues(with band: Band, isNear: Bool) -> Bool {
        let known = fullest.spans + last.spans
        let aligned = band.spans.map { span in known.contains { $0.isAligned(with: span) } }
        let fits =
            !band.gutters.contains(where: fullest.covers)
            && !fullest.gutters.contains(where: band.covers)
        // Justified lines agree in their margins, which says nothing.
        let innerCount = band.spans.dropFirst().count { span in
            known.contains { $0.left.isAt(span.left) || $0.center.isAt(span.center) }
        }
        let isWide = [band, last].allSatisfy {
            $0.gutters.contains { $0.width > Gap.wide * band.unit }
        }
        let alignedCount = aligned.dropFirst().count(where: \.self)
        if 2 * alignedCount >= band.gutters.count,
            innerCount > 0 || alignedCount > 1 || isWide
                || band.lines.last?.whole.words.last?.hasLetters == false
        {
            return isNear || fits && 2 * aligned.count(where: \.self) > aligned.count
        }
        // A header is often aligned otherwise than its column.
        let shared = band.gutters.count { last.gutters.contains(where: $0.overlaps) }
        let isApart = (band.gutters + last.gutters).allSatisfy {
            $0.width > 0.85 * min(band.unit, last.unit)
        }
        let overlaps = band.spans.dropFirst().contains { span in
            known.contains { min($0.right, span.right) > max($0.left, span.left) }
        }
        return isNear && (isWide || isApart) && (fits || fullRowCount <= 2)
            && (2 * shared >= min(band.gutters.count, last.gutters.count) || fits && overlaps)
    }

    private var isList: Bool {
        2 * rows.count { $0.spans.count == 2 && $0.lines.first?.isListItem == true } > fullRowCount
    }

    /// Whether the columns consist of typed spaces, as those before the comments in source code.
    private var isCode: Bool {
        2 * rows.count { $0.spans.count > 1 && $0.lines.allSatisfy { $0.preformatted != nil } }
            > fullRowCount
    }
}

extension Band {
    /// Whether this line is directly above the first line of the other band, and aligned with it.
    fileprivate func leads(to other: Band) -> Bool {
        guard lines.count == 1, let next = other.lines.first else { return false }
        return other.top - bottom < 0.15 * lineHeight
            && next.phrases.contains { $0.box.isAligned(with: spans[0]) }
    }

    /// Splits a band at another row's gutters, unless it is prose with a space there by chance.
    fileprivate func asRow(at gutters: [Gutter], distance: Double) -> Band {
        let row = split(at: gutters)
        guard spans.count == 1, row.spans.count > 1, let line = lines.first else { return row }
        if row.gutters.allSatisfy({ $0.width > Gap.cell * unit }) { return row }
        return distance < 0.5 * lineHeight && line.whole.words.count <= 3 * row.spans.count
            ? row : self
    }
}

extension Line {
    var isListItem: Bool {
        let isRightToLeft = whole.words.letters.isRightToLeft(onPage: false)
        return (isRightToLeft ? phrases.last : phrases.first)?.isListMarker == true
    }
}
