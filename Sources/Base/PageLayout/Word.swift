/// Characters that were drawn one after the other, without a space or a change of size.
struct Word {
    /// The characters from left to right, also in a script that is read the other way.
    var text: String
    var box: Box
    /// The number of columns that a terminal would need: none for a mark, two for an ideograph.
    private(set) var columnCount = 0
    private(set) var letters = LetterCount()
    /// The word's place in the order in which the page is drawn.
    var order = 0

    init(_ text: String, _ box: Box) {
        (self.text, self.box) = (text, box)
        for scalar in text.unicodeScalars where !scalar.isMark {
            columnCount += scalar.isWide ? 2 : 1
            letters.add(scalar)
        }
    }

    var hasLetters: Bool { letters.total > 0 }
    /// Symbol fonts give their bullets private codes.
    var isBullet: Bool {
        guard columnCount == 1, let value = text.unicodeScalars.first?.value else { return false }
        return [0xB7, 0x2022, 0x2023, 0x2043, 0x2219].contains(value)
            || (0x25A0...0x25FF).contains(value) || (0xE000...0xF8FF).contains(value)
    }
    var characterWidth: Double { box.width / Double(max(columnCount, 1)) }
}

/// The letters of a text, by their direction.
struct LetterCount {
    var leftToRight = 0
    var rightToLeft = 0

    var total: Int { leftToRight + rightToLeft }

    mutating func add(_ scalar: Unicode.Scalar) {
        guard scalar.isLetter else { return }
        if scalar.isRightToLeft { rightToLeft += 1 } else { leftToRight += 1 }
    }

    /// A text that mixes both directions has the direction of its page.
    func isRightToLeft(onPage isPageRightToLeft: Bool) -> Bool {
        if rightToLeft == 0 { return leftToRight == 0 && isPageRightToLeft }
        return isPageRightToLeft || rightToLeft > 2 * leftToRight
    }
}

extension Sequence<Word> {
    var letters: LetterCount {
        reduce(into: LetterCount()) {
            $0.leftToRight += $1.letters.leftToRight
            $0.rightToLeft += $1.letters.rightToLeft
        }
    }
}

extension [Word] {
    /// Browsers keep the soft hyphens that they don't show, and draw the next letter over them.
    mutating func removeInvisibleHyphens() {
        for index in indices.dropLast() where self[index].text.unicodeScalars.last == "\u{AD}" {
            let (box, next) = (self[index].box, self[index + 1].box)
            if next.top < box.middle, next.left < box.right - 1 {
                self[index].text.unicodeScalars.removeLast()
            }
        }
    }

    /// Marks raised text with a caret, and a lowered digit after a digit with an underscore. They
    /// would otherwise merge into other numbers. Suffixes, as in `1st`, stay as they are.
    mutating func markScripts() {
        for index in indices.dropFirst() {
            let (base, word) = (self[index - 1], self[index])
            let rise = (base.box.middle - word.box.middle) / base.box.height
            guard word.box.height < 0.9 * base.box.height, (0.08..<0.6).contains(abs(rise)),
                abs(word.box.left - base.box.right) < Gap.space * base.characterWidth,
                base.letters.rightToLeft + word.letters.rightToLeft == 0,
                let first = word.text.first, let last = base.text.last
            else { continue }
            let isSuffix = word.text.count > 1 && word.text.allSatisfy(\.isLowercase)
            let isValue = first.isLetter || first.isNumber || "+-−(".contains(first)
            if rise > 0.18, isValue, !isSuffix {
                self[index].text = "^" + word.text
            } else if rise < 0, first.isNumber, last.isNumber {
                self[index].text = "_" + word.text
            }
        }
    }

    /// Turns the page so that most of its text runs from left to right. Poppler doesn't report
    /// a word's rotation, so the steps from each word to the next one vote.
    mutating func turnUpright() {
        var (right, left, down, up) = (0, 0, 0, 0)
        for (word, next) in zip(self, dropFirst()) {
            let (one, other) = (word.box, next.box)
            if one.top.isAt(other.top), one.bottom.isAt(other.bottom) {
                if abs(other.left - one.right) < one.height {
                    right += 1
                } else if abs(one.left - other.right) < one.height {
                    left += 1
                }
            } else if one.left.isAt(other.left), one.right.isAt(other.right) {
                // In an upright column of numbers, all have the same height.
                let isSquare = word.text.unicodeScalars.first?.isWide == true
                guard isSquare && word.columnCount == 2 || !one.height.isAt(other.height) else {
                    continue
                }
                if other.top > one.top, abs(other.top - one.bottom) < one.width {
                    down += 1
                } else if abs(one.top - other.bottom) < one.width {
                    up += 1
                }
            }
        }
        if letters.rightToLeft > 0 { (right, left) = (right + left, 0) }
        let most = Swift.max(right, left, down, up)
        // A few steps also occur by chance, in a table with short cells.
        guard most > right, most > count / 2 else { return }
        for index in indices {
            let box = self[index].box
            self[index].box =
                switch most {
                case down: Box(left: box.top, top: -box.right, right: box.bottom, bottom: -box.left)
                case up: Box(left: -box.bottom, top: box.left, right: -box.top, bottom: box.right)
                default: Box(left: -box.right, top: -box.bottom, right: -box.left, bottom: -box.top)
                }
        }
    }
}
