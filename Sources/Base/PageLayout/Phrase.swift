/// Widths of gaps between words, in average characters of their line. The height of a word's box
/// would be no measure, because it varies from 0.9 to 2.6 em with the font.
enum Gap {
    /// A narrower gap lies inside a word.
    static let space = 0.27
    /// A wider gap is more than a space of a proportional font.
    static let loose = 0.72
    /// A wider gap is more than a space of a monospaced font.
    static let cell = 1.1
    /// A wider gap is no space, unless its line is justified.
    static let wide = 2.0
}

/// Neighboring words of one line, from left to right, with only spaces between them. In a table,
/// this is a line of a cell.
struct Phrase {
    let words: ArraySlice<Word>
    /// The average width of a character in the line.
    let unit: Double
    let box: Box

    init(_ words: ArraySlice<Word>, unit: Double) {
        (self.words, self.unit) = (words, unit)
        // Superscripts and mathematical symbols say little about where the line is.
        var (box, widest) = (words[words.startIndex].box, 0.0)
        for word in words {
            (box.left, box.right) = (min(box.left, word.box.left), max(box.right, word.box.right))
            if word.box.width > widest {
                (box.top, box.bottom, widest) = (word.box.top, word.box.bottom, word.box.width)
            }
        }
        self.box = box
    }

    /// The spaces between the words, each with the index of the word after it.
    var spaces: [(index: Int, gap: Gutter)] {
        var result: [(index: Int, gap: Gutter)] = []
        var end = words[words.startIndex].box.right
        for index in words.indices.dropFirst() {
            let box = words[index].box
            // Accents and marks overlap their letters. Words overlap if one overflows its cell.
            let isWord = words[index].columnCount > 1
            if box.left - end > Gap.space * unit || isWord && end - box.left > Gap.wide * unit {
                result.append(
                    (index, Gutter(left: min(end, box.left), right: box.left, end: box.right)))
            }
            end = isWord ? box.right : max(end, box.right)
        }
        return result
    }

    /// Returns the phrases that begin at the first word and at each of the indices.
    func split(at indices: [Int]) -> [Phrase] {
        zip([words.startIndex] + indices, indices + [words.endIndex]).map {
            Phrase(words[$0..<$1], unit: unit)
        }
    }

    func text(isPageRightToLeft: Bool) -> String {
        var (text, spaces) = ("", spaces[...])
        for index in words.indices {
            if spaces.first?.index == index {
                text += " "
                spaces.removeFirst()
            }
            text += words[index].text
        }
        let letters = words.letters
        // Other text needs reordering only if it has its last punctuation mark on the left.
        let isReversed = isPageRightToLeft && text.hasPunctuationOfRightToLeftText
        guard letters.rightToLeft > 0 || isReversed else { return text }
        return text.inReadingOrder(
            isRightToLeft: isReversed || letters.isRightToLeft(onPage: isPageRightToLeft))
    }

    /// Whether this is a bullet, or a label such as `1.`, `(a)` or `[12]`.
    var isListMarker: Bool {
        guard words.count <= 3 else { return false }
        let text = words.map(\.text).joined().unicodeScalars
        guard let first = text.first, let last = text.last, text.count <= 5 else { return false }
        if text.count == 1 { return !first.isLetter && !first.isDigit }
        let isShort = words.letters.leftToRight <= 1 || last != "."
        return isShort && ".)]".unicodeScalars.contains(last) || first == "."
    }
}
