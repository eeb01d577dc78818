import Primitives

/// Turns the words of a page into text. Lines and rows keep the order in which they are drawn,
/// because programs finish one column or cell before the next. Positions add the structure.
struct PageWriter {
    private var finished = ""
    /// The text of the latest line, which the next one may still continue. It is empty between
    /// paragraphs.
    private var open = ""
    private let isRightToLeft: Bool
    /// The usual distance between lines.
    private let lineGap: Double
    /// The hyphens that occur only at the ends of lines, and so belong to no word.
    private let softHyphens: [Unicode.Scalar]
    /// The latest line, unless a table came after it, and the margins of its indentation levels.
    private var previous: Line?
    private var margins: [Double] = []
    /// The gutters of the previous page's last table, until this page has one, and of that.
    private var earlier: [Gutter] = []
    private var latest: [Gutter] = []

    /// `gutters` are those of the last table on the previous page, and then on this one.
    static func text(of words: consuming [Word], gutters: inout [Gutter]) -> String {
        words.turnUpright()
        words.removeInvisibleHyphens()
        words.markScripts()
        let lines = Line.lines(of: words)
        var writer = PageWriter(lines, letters: words.letters)
        writer.earlier = gutters
        writer.write(lines[...], depth: 0)
        gutters = writer.latest
        if !writer.open.isEmpty { writer.begin("") }
        return writer.finished
    }

    private init(_ lines: [Line], letters: LetterCount) {
        isRightToLeft = letters.rightToLeft > letters.leftToRight
        let gaps = zip(lines, lines.dropFirst()).filter { $1.box.top > $0.box.middle }
            .map { $1.box.distance(below: $0.box) }.sorted()
        lineGap = gaps.isEmpty ? 0 : gaps[gaps.count / 4]
        softHyphens = ["\u{AD}", "\u{2010}"].filter { hyphen in
            !lines.contains { line in
                line.whole.words.contains { $0.text.unicodeScalars.dropLast().contains(hyphen) }
            }
        }
    }

    private mutating func write(_ lines: ArraySlice<Line>, depth: Int) {
        let bands = Band.bands(of: lines)
        var index = 0
        while index < bands.count {
            let found = TableFinder(bands, at: index)
            let end = found?.end ?? index + 1
            // One band is a table only if it continues another.
            let mayContinue =
                !earlier.isEmpty && bands[index].spans.count > 2 && bands[index].canBeRow
            if found?.isTable ?? mayContinue,
                let table = Table(found?.rows ?? [bands[index]], earlier: earlier)
            {
                write(table)
            } else {
                for band in bands[index..<end] { divide(band.lines, depth: depth) }
            }
            index = end
        }
    }

    /// Divides a band where the drawing moves farthest up the page, as from one column to the next.
    private mutating func divide(_ lines: ArraySlice<Line>, depth: Int) {
        let rises = zip(lines, lines.dropFirst()).map { $0.box.middle - $1.box.middle }
        guard let most = rises.max(), most > 0, depth < Limits.layoutDepth else {
            for line in lines { write(line) }
            return
        }
        var start = lines.startIndex
        for (index, rise) in zip(lines.indices, rises + [most]) where rise > most / 2 {
            write(lines[start...index], depth: depth + 1)
            start = index + 1
        }
    }

    private mutating func write(_ table: Table) {
        let letters = table.rows.joined().joined().flatMap(\.words).letters
        endParagraph()
        for cells in table.rows {
            begin(row(cells, isReversed: letters.isRightToLeft(onPage: isRightToLeft)))
        }
        endParagraph()
        (previous, earlier, latest) = (nil, [], table.gutters)
    }

    private func row(_ cells: [[Phrase]], isReversed: Bool) -> String {
        (isReversed ? cells.reversed() : cells).reduce(into: "|") { row, phrases in
            let texts = phrases.map { $0.text(isPageRightToLeft: isRightToLeft) }
            var cell = ""
            for (text, next) in zip(texts, texts.dropFirst() + [""]) {
                let last = text.unicodeScalars.last
                let isUnspaced =
                    last?.needsNoSpace == true && next.unicodeScalars.first?.needsNoSpace == true
                if isHyphenated(text, before: next) {
                    cell += text.dropLast()
                } else {
                    cell +=
                        next.isEmpty || isUnspaced || last == "-" && text.endsInBrokenWord
                        ? text : text + " "
                }
            }
            cell = cell.unicodeScalars.reduce(into: "") { $0 += $1 == "|" ? "\\|" : String($1) }
            row += cell.isEmpty ? " |" : " \(cell) |"
        }
    }

    private mutating func write(_ line: Line) {
        defer { previous = line }
        let isReversed = line.whole.words.letters.isRightToLeft(onPage: isRightToLeft)
        let text = line.whole.text(isPageRightToLeft: isRightToLeft)
        if let previous {
            let height = min(previous.box.height, line.box.height)
            let gap = line.box.distance(below: previous.box)
            if gap > min(lineGap, height) + 0.35 * height { endParagraph() }
            if gap < -height / 2 { margins = [] }
            if line.preformatted == nil, isHyphenated(open, before: text) {
                finished += open.dropLast()
                open = text
                return
            }
        }
        if let code = line.preformatted {
            begin(code)
        } else if line.isRow {
            begin(row(line.phrases.map { [$0] }, isReversed: isReversed))
        } else {
            let margin = isReversed ? -line.box.right : line.box.left
            begin(indentation(at: margin, unit: line.whole.unit) + text)
        }
    }

    private mutating func begin(_ line: String) {
        if !finished.isEmpty || !open.isEmpty { finished += open + "\n" }
        open = line
    }

    private mutating func endParagraph() {
        if !open.isEmpty { begin("") }
        margins = []
    }

    /// Two spaces for each level of a nested list. Browsers draw bullets as shapes, not as text.
    private mutating func indentation(at margin: Double, unit: Double) -> String {
        while let last = margins.last, margin < last - 1.5 * unit { margins.removeLast() }
        let step = margins.last.map { margin - $0 } ?? 2 * unit
        guard step < 12 * unit else { return "" }
        if step > 1.5 * unit, margins.count < 5 { margins.append(margin) }
        return String(repeating: "  ", count: max(margins.count - 1, 0))
    }

    /// Whether the text ends with a hyphen that only breaks a word.
    private func isHyphenated(_ text: String, before next: String) -> Bool {
        text.unicodeScalars.last.map(softHyphens.contains) == true && text.endsInBrokenWord
            && next.first?.isLowercase == true
    }
}

extension String {
    /// Whether the last character directly follows a letter or a digit.
    fileprivate var endsInBrokenWord: Bool {
        unicodeScalars.dropLast().last.map { $0.isLetter || $0.isDigit } == true
    }
}

extension Line {
    /// Whether a line outside of any table has cells, as a lone header or a running title has.
    fileprivate var isRow: Bool {
        guard phrases.count > 1, phrases.count > 2 || !isListItem else { return false }
        let narrowest = Gutter.between(phrases.map(\.box)).reduce(.infinity) { min($0, $1.width) }
        if narrowest > 2 * Gap.wide * whole.unit { return true }
        // The words of a formula are single letters and signs.
        let isText = whole.words.allSatisfy {
            $0.letters.total > 1 || $0.text.unicodeScalars.contains(where: \.isDigit)
        }
        guard isText, phrases.allSatisfy({ $0.words.count <= 3 }) else { return false }
        // Two phrases with letters may be a heading and its number.
        return whole.words.letters.total == 0 || phrases.count > 2 && narrowest > whole.unit
    }
}
