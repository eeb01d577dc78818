import Primitives

/// Words that were drawn one after the other at the same height.
struct Line {
    let whole: Phrase
    /// The parts between gaps that are wider than the line's spaces, from left to right.
    var phrases: [Phrase]
    /// Whether all gaps between the words are equally wide, as in justified text.
    private var isEven = false
    private var hasWideGap = false
    /// If the line is in a monospaced font, its text with all of its spaces.
    private(set) var preformatted: String?

    var box: Box { whole.box }

    private init(_ words: ArraySlice<Word>) {
        let width = words.reduce(0) { $0 + $1.box.width }
        let columnCount = words.reduce(0) { $0 + $1.columnCount }
        let height = words.reduce(.infinity) { min($0, $1.box.height) }
        whole = Phrase(words, unit: max(width / Double(max(columnCount, 1)), height / 5, 0.01))
        phrases = [whole]
    }

    /// Splits the line at the gaps that are wider than both `loose` and its own usual space.
    private mutating func split(loose: Double) {
        let (words, unit, spaces) = (whole.words, whole.unit, whole.spaces)
        guard !spaces.isEmpty else { return }
        let hasLetters = words.contains(where: \.hasLetters)
        let widths = spaces.map { $0.gap.width / unit }.sorted()
        // A header has few spaces among its gaps. Prose may have a few thin ones.
        let typical =
            widths.count < 10 ? widths.first { $0 > 0.4 } ?? widths[0] : widths[widths.count / 3]
        // Many words with only loose spaces are probably justified.
        let usual = hasLetters && spaces.count > 4 ? min(1.4 * typical, Gap.wide) : 0
        var starts: [Int] = []
        isEven = hasLetters
        for space in spaces {
            let (word, next) = (words[space.index - 1], words[space.index])
            let width = space.gap.width / unit
            // TeX widens the space after punctuation.
            let last = word.text.unicodeScalars.last ?? " "
            let isStretched = last == "," || hasLetters && ".:;?!)”’".unicodeScalars.contains(last)
            if !isStretched, abs(width - typical) > 0.1 * typical { isEven = false }
            let isMonospaced =
                (word.hasLetters || next.hasLetters)
                && [word, next].allSatisfy { abs($0.characterWidth / unit - width) < 0.01 * width }
            let isAfterBullet =
                space.index == words.startIndex + 1 && word.isBullet && width < 3 * Gap.wide
            let least =
                isStretched
                ? max(1.8 * usual, Gap.wide) : max(usual, hasLetters ? loose : Gap.loose)
            if width > least, !isMonospaced, !isAfterBullet { starts.append(space.index) }
        }
        hasWideGap = widths[widths.count - 1] > Gap.wide
        let isSentence =
            isEven && spaces.count > 2
            && 2 * words.count { $0.text.first?.isLowercase == true } > words.count
        if !starts.isEmpty, !isSentence { phrases = whole.split(at: starts) }
    }

    /// Returns the width above which a gap is no space in the page's font, judging by its prose.
    private static func looseGap(of lines: [Line]) -> Double {
        let prose = lines.map(\.whole).filter { $0.words.count(where: \.hasLetters) >= 8 }
        let widths = prose.flatMap { line in line.spaces.map { $0.gap.width / line.unit } }
        guard !widths.isEmpty else { return Gap.loose }
        return max(Gap.loose, 1.35 * min(widths.sorted()[widths.count / 3], 0.8))
    }

    /// Groups a page's words into lines, which keep the order in which they are drawn.
    static func lines(of drawn: [Word]) -> [Line] {
        var words = withoutLeaders(drawn)
        for index in words.indices { words[index].order = index }
        var (ranges, start) = ([Range<Int>](), 0)
        while start < words.count {
            var (end, isMixed) = (start + 1, words[start].letters.rightToLeft > 0)
            while end < words.count, isLevel(words[end], with: words[end - 1], words[start]) {
                isMixed = isMixed || words[end].letters.rightToLeft > 0
                end += 1
            }
            if isMixed {
                // Programs draw the parts of a bidirectional line in any order.
                words[start..<end].sort { $0.box.left < $1.box.left }
            } else {
                for index in start + 1..<end
                where words[index].box.left < words[index - 1].box.left - words[index].box.height {
                    ranges.append(start..<index)
                    start = index
                }
            }
            ranges.append(start..<end)
            start = end
        }
        var lines = ranges.map { Line(words[$0]) }
        let loose = looseGap(of: lines)
        for index in lines.indices { lines[index].split(loose: loose) }
        joinJustified(&lines)
        markPreformatted(&lines)
        return lines
    }

    private static func isLevel(_ word: Word, with previous: Word, _ first: Word) -> Bool {
        let (box, other) = (word.box, previous.box)
        let overlap = min(box.bottom, other.bottom) - max(box.top, other.top)
        return overlap >= min(box.height, other.height) / 2
            && abs(box.middle - first.box.middle) <= 0.6 * max(box.height, first.box.height)
    }

    /// Drops the rows of dots that lead to the page numbers in a table of contents.
    private static func withoutLeaders(_ words: [Word]) -> [Word] {
        // The latest words of the result may be a run of dots.
        var (result, runCount, dotCount) = ([Word](), 0, 0)
        for word in words {
            let isDots = word.text.unicodeScalars.allSatisfy { $0 == "." || $0 == "·" }
            let isLevel = result.last.map { Self.isLevel(word, with: $0, $0) } == true
            if !isDots || !isLevel {
                if dotCount >= 5, isLevel, runCount < result.count { result.removeLast(runCount) }
                (runCount, dotCount) = (0, 0)
            }
            if isDots { (runCount, dotCount) = (runCount + 1, dotCount + word.columnCount) }
            result.append(word)
        }
        return result
    }

    /// Joins the phrases of justified lines, which have even gaps and are flush with a neighbor.
    /// If the gaps are wide, that neighbor must be known to be prose.
    private static func joinJustified(_ lines: inout [Line]) {
        let down = Array(zip(lines.indices, lines.indices.dropFirst()))
        for (neighbor, index) in down + down.reversed().map({ ($1, $0) }) + down {
            let (line, other) = (lines[index], lines[neighbor])
            guard line.isEven, abs(line.box.left - other.box.left) < 1,
                abs(line.box.right - other.box.right) < 1,
                other.phrases.count == 1 || other.isEven && !line.hasWideGap
            else { continue }
            lines[index].phrases = [line.whole]
        }
    }

    /// Finds the runs of lines whose characters all lie on one grid, as in source code.
    private static func markPreformatted(_ lines: inout [Line]) {
        var start = 0
        while start < lines.count {
            let widest = lines[start].whole.words.max { $0.box.width < $1.box.width }
            let (pitch, origin) = (widest?.characterWidth ?? 0, lines[start].box.left)
            func isOnGrid(_ position: Double) -> Bool {
                abs(((position - origin) / pitch).remainder(dividingBy: 1)) < 0.1
            }
            var end = start
            while end < lines.count, end == start || lines[end].box.top > lines[end - 1].box.top,
                lines[end].whole.words.allSatisfy({
                    isOnGrid($0.box.left) && abs($0.characterWidth - pitch) < 0.02 * pitch
                        && $0.letters.rightToLeft == 0
                })
            {
                end += 1
            }
            defer { start = max(end, start + 1) }
            // Digits and ideographs have one width in every font, and one word proves nothing.
            let latinCount = lines[start..<end].flatMap(\.whole.words).count {
                $0.text.unicodeScalars.contains { $0.isASCII && $0.isLetter }
            }
            guard latinCount > 1 else { continue }
            let margin = lines[start..<end].reduce(origin) { min($0, $1.box.left) }
            for index in start..<end {
                var (text, position) = ("", margin)
                for word in lines[index].whole.words {
                    let count = ((word.box.left - position) / pitch).rounded()
                    let shown = Int(min(max(count, 0), Double(Limits.layoutSpaceCount)))
                    text += String(repeating: " ", count: shown) + word.text
                    position = word.box.right
                }
                lines[index].preformatted = text
            }
        }
    }
}
