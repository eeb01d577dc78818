import Primitives

/// Finds the boundaries between the columns of a table.
enum Columns {
    /// Returns the strips, however narrow, that no word crosses and that separate cells: those
    /// that are the only one in some row's gutter, and those at whose edge one row has a gutter
    /// and another a space.
    static func channels(of bands: [Band]) -> [Gutter] {
        let phrases = bands.flatMap(\.phrases)
        let boxes = phrases.flatMap { $0.words.map(\.box) }.sorted { $0.left < $1.left }
        var (strips, end) = ([Gutter](), boxes[0].right)
        for box in boxes {
            if box.left - end > Gap.space * bands[0].unit {
                strips.append(Gutter(left: end, right: box.left, end: box.right))
            }
            end = max(end, box.right)
        }
        guard strips.count < 2 * Limits.layoutColumnCount else { return [] }
        let (gutters, spaces) = (bands.flatMap(\.gutters), phrases.flatMap(\.spaces))
        func isEdge(_ position: Double, _ side: (Gutter) -> Double) -> Bool {
            gutters.contains { side($0).isAt(position) }
                && spaces.contains { side($0.gap).isAt(position) }
        }
        return zip(strips, areAlone(strips, inOneOf: gutters)).filter { strip, isAlone in
            isAlone || isEdge(strip.left, \.left) || isEdge(strip.right, \.right)
        }.map(\.0)
    }

    /// Counts the phrases at each horizontal position. Columns are the hills of this profile.
    static func gutters(of bands: [Band]) -> [Gutter] {
        let edges = bands.flatMap(\.phrases)
            .flatMap { [(position: $0.box.left, step: 1), (position: $0.box.right, step: -1)] }
            .sorted { $0.position < $1.position }
        var (valleys, cover) = ([(strip: Gutter, cover: Int)](), 0)
        for (edge, next) in zip(edges, edges.dropFirst()) {
            cover += edge.step
            if edge.step < 0, next.step > 0, next.position > edge.position {
                valleys.append((Gutter(left: edge.position, right: next.position), cover))
            }
        }
        guard valleys.count < 2 * Limits.layoutColumnCount else { return [] }
        let gaps = bands.flatMap { band in
            // A header that spans columns hides the gaps between the cells below it.
            band.gutters
                + band.lines.flatMap { Gutter.between($0.phrases.map(\.box)) }.filter(band.covers)
        }
        // A valley that phrases cover is a gutter if as many rows have a gap there. One of them
        // must have it only there, because short cells may also lie on either side of one column.
        valleys.removeAll { valley in valley.cover > gaps.count { $0.contains(valley.strip) } }
        let strips = zip(valleys, areAlone(valleys.map(\.strip), inOneOf: gaps))
            .filter { valley, isAlone in valley.cover == 0 || isAlone }.map(\.0.strip)
        let gutters = joiningHeaders(strips, bands)
        let ends = gutters.dropFirst().map(\.left) + [edges[edges.count - 1].position]
        return zip(gutters, ends).map { Gutter(left: $0.left, right: $0.right, end: $1) }
    }

    /// Returns for each strip whether some gap contains it and no other.
    private static func areAlone(_ strips: [Gutter], inOneOf gaps: [Gutter]) -> [Bool] {
        var result = [Bool](repeating: false, count: strips.count)
        for gap in gaps {
            let inside = strips.indices.filter { gap.contains(strips[$0]) }
            if inside.count == 1 { result[inside[0]] = true }
        }
        return result
    }

    /// In a wide column, a centered header may not overlap any cell, and so be a hill of its own.
    /// It is joined with a neighboring hill that has no header.
    private static func joiningHeaders(_ valleys: [Gutter], _ bands: [Band]) -> [Gutter] {
        func hill(at position: Double) -> Int { valleys.count { $0.right <= position } }
        var cells = [[Box]](repeating: [], count: valleys.count + 1)
        for span in bands.dropFirst().flatMap(\.spans) { cells[hill(at: span.left)].append(span) }
        var hasHeader = [Bool](repeating: false, count: cells.count)
        var isFree = hasHeader
        for phrase in bands[0].phrases {
            let first = hill(at: phrase.box.left)
            for index in first...hill(at: phrase.box.right) { hasHeader[index] = true }
            // On its later pages, a table may begin with an amount in an otherwise empty column.
            let digitCount = phrase.words.reduce(0) {
                $0 + $1.text.unicodeScalars.count(where: \.isDigit)
            }
            if cells[first].isEmpty, digitCount <= phrase.words.letters.total {
                isFree[first] = true
            }
        }
        var isJoined = [Bool](repeating: false, count: valleys.count)
        for index in cells.indices where !hasHeader[index] {
            guard let first = cells[index].first else { continue }
            let (isLeftFree, isRightFree) = (
                index > 0 && isFree[index - 1], index < valleys.count && isFree[index + 1]
            )
            // Right-aligned cells lie to the right of their header, and others to its left.
            if isLeftFree, !isRightFree || cells[index].allSatisfy({ $0.right.isAt(first.right) }) {
                isJoined[index - 1] = true
            } else if isRightFree {
                (isJoined[index], isFree[index + 1]) = (true, false)
            }
        }
        return zip(valleys, isJoined).filter { !$1 }.map(\.0)
    }
}
