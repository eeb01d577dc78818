import Primitives

/// Consecutive lines that a horizontal cut separates from all that are drawn before and after
/// them: a line of prose, a row of a table, or the columns of a page.
struct Band {
    private(set) var lines: ArraySlice<Line>
    /// The stretches that the phrases cover, from left to right.
    private(set) var spans: [Box] = []
    let top, bottom: Double
    let lineHeight, unit: Double
    /// The distance to the nearest band. Cells are hardly closer to each other than rows are.
    private var clearance = Double.infinity

    private init(_ lines: ArraySlice<Line>) {
        self.lines = lines
        let phrases = lines.lazy.flatMap(\.phrases)
        top = phrases.reduce(.infinity) { min($0, $1.box.top) }
        bottom = phrases.reduce(-.infinity) { max($0, $1.box.bottom) }
        lineHeight = lines.reduce(0) { $0 + $1.box.height } / Double(lines.count)
        unit = lines.reduce(0) { $0 + $1.whole.unit } / Double(lines.count)
        measure()
    }

    static func bands(of lines: ArraySlice<Line>) -> [Band] {
        // The boxes of neighboring lines may overlap, but their middle parts don't.
        var highest = [Double](repeating: .infinity, count: lines.count + 1)
        for (offset, line) in lines.enumerated().reversed() {
            highest[offset] = line.phrases.reduce(highest[offset + 1]) {
                min($0, $1.box.middle - $1.box.height / 3)
            }
        }
        var (bands, start, lowest) = ([Band](), lines.startIndex, -Double.infinity)
        for (offset, index) in lines.indices.enumerated() {
            lowest = lines[index].phrases.reduce(lowest) {
                max($0, $1.box.middle + $1.box.height / 3)
            }
            guard lowest <= highest[offset + 1] else { continue }
            bands.append(Band(lines[start...index]))
            start = index + 1
        }
        for index in bands.indices.dropFirst() {
            bands[index].clearance = bands[index].top - bands[index - 1].bottom
            bands[index - 1].clearance = min(bands[index - 1].clearance, bands[index].clearance)
        }
        return bands
    }

    private mutating func measure() {
        spans = []
        for box in phrases.map(\.box).sorted(by: { $0.left < $1.left }) {
            if let last = spans.last, box.left - last.right < 0.4 * unit {
                spans[spans.count - 1].right = max(last.right, box.right)
            } else {
                spans.append(box)
            }
        }
    }

    var phrases: [Phrase] { lines.flatMap(\.phrases) }
    var gutters: [Gutter] { Gutter.between(spans) }

    var canBeRow: Bool {
        bottom - top <= 1.2 * Double(Limits.layoutRowLineCount) * lineHeight
            && spans.count <= Limits.layoutColumnCount
    }

    func covers(_ gutter: Gutter) -> Bool {
        spans.contains { $0.covers(gutter) }
    }

    /// Separates cells that are only a space apart, where other rows have gutters.
    func split(at gutters: [Gutter]) -> Band {
        let covered = gutters.filter(covers)
        guard !covered.isEmpty else { return self }
        var band = self
        // Changing the slice in place would copy the lines of the whole page.
        band.lines =
            lines.map { line in
                var line = line
                line.phrases = line.phrases.flatMap { $0.split(at: covered, clearance: clearance) }
                return line
            }[...]
        band.measure()
        return band
    }
}

extension Phrase {
    /// Splits the phrase at the gutters that it covers, unless it spans columns. Each gutter must
    /// have a space that is wider than the others, or fills it, or leads to the next column's edge.
    fileprivate func split(at gutters: [Gutter], clearance: Double) -> [Phrase] {
        let covered = gutters.filter(box.covers)
        guard !covered.isEmpty else { return [self] }
        let spaces = spaces
        let narrowest = spaces.reduce(.infinity) { min($0, $1.gap.width) }
        // A header of single words has only loose spaces.
        let isHeader = narrowest > Gap.cell * unit && spaces.count <= 2 * covered.count
        var starts: [Int] = []
        for gutter in covered {
            let inside = spaces.filter { $0.gap.overlaps(gutter) }
            let wide = inside.last {
                isHeader || $0.gap.width > max(1.6 * narrowest, Gap.loose * unit)
            }
            let flush = inside.last { index, gap in
                let endsNumber = !words[index].hasLetters && gap.end.isAt(gutter.end)
                return clearance < 1.4 * gap.width
                    && (gap.contains(gutter) || gap.right.isAt(gutter.right) || endsNumber)
            }
            guard let space = wide ?? flush, space.index > starts.last ?? -1 else { return [self] }
            starts.append(space.index)
        }
        return split(at: isHeader ? spaces.map(\.index) : starts)
    }
}
