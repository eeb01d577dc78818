/// A character with its marks, and its part in Unicode's bidirectional algorithm (UAX #9).
private struct Glyph {
    enum Kind { case leftToRight, rightToLeft, number, neutral }

    var base: Unicode.Scalar
    var marks = ""
    var kind: Kind
    /// Text at an odd level is read from right to left.
    var level = 0

    init(_ base: Unicode.Scalar) {
        self.base = base
        kind =
            if base.isDigit {
                .number
            } else if base.isLetter {
                base.isRightToLeft ? .rightToLeft : .leftToRight
            } else {
                .neutral
            }
    }

    func isAny(of characters: String) -> Bool { characters.unicodeScalars.contains(base) }
}

extension String {
    /// Whether a line that has no right-to-left letters was still laid out from the right.
    var hasPunctuationOfRightToLeftText: Bool {
        let scalars = Array(unicodeScalars)
        guard scalars.count > 1 else { return false }
        return ".,:;?!،؟".unicodeScalars.contains(scalars[0]) && scalars[1].isLetter
            || scalars[0] == "." && scalars[1].isDigit && scalars.count <= 3
            || scalars[scalars.count - 1] == "-" && !scalars.contains(where: \.isLetter)
    }

    /// Turns a line from the order in which its characters are seen, left to right, into the order
    /// in which they are read. This undoes UAX #9 for text without explicit direction marks.
    func inReadingOrder(isRightToLeft: Bool) -> String {
        var glyphs: [Glyph] = []
        for scalar in unicodeScalars {
            if scalar.isMark, scalar != "\u{200C}", !glyphs.isEmpty {
                glyphs[glyphs.count - 1].marks.unicodeScalars.append(scalar)
            } else {
                glyphs.append(Glyph(scalar))
            }
        }
        glyphs.extendNumbers()
        if isRightToLeft { glyphs.embedLeftToRight() } else { glyphs.embedRightToLeft() }
        for level in [2, 1] {
            var start = 0
            for index in 0...glyphs.count where index == glyphs.count || glyphs[index].level < level
            {
                glyphs[start..<index].reverse()
                start = index + 1
            }
        }
        glyphs.turnBrackets()
        glyphs.repairLamAlef()
        return glyphs.reduce(into: "") { $0 += String($1.base) + $1.marks }
    }
}

extension [Glyph] {
    private func kind(at index: Int) -> Glyph.Kind? {
        indices.contains(index) ? self[index].kind : nil
    }

    /// Adds their separators and signs to numbers. Arabic text attaches fewer (rules W2 to W5).
    fileprivate mutating func extendNumbers() {
        let isArabic = contains { $0.kind == .rightToLeft && !$0.base.isHebrew }
        let separators = isArabic ? ".,:/٫٬" : ".,:/+-"
        for index in indices where self[index].kind == .neutral {
            let (follows, precedes) = (
                kind(at: index - 1) == .number, kind(at: index + 1) == .number
            )
            let isSign =
                self[index].isAny(of: "%‰°#")
                || self[index].base.properties.generalCategory == .currencySymbol
            if follows && precedes && self[index].isAny(of: separators)
                || (follows || precedes) && isSign && !isArabic
            {
                self[index].kind = .number
            }
        }
    }

    /// In a right-to-left line, a left-to-right run lasts from a letter to the last letter, digit
    /// or closing bracket that belongs to it.
    fileprivate mutating func embedLeftToRight() {
        var (end, openCount) = (Int?.none, 0)
        for index in indices {
            let kind = self[index].kind
            self[index].level = kind == .number || kind == .leftToRight ? 2 : 1
            if kind == .rightToLeft { (end, openCount) = (nil, 0) }
            // These signs begin a path, a command or a name, and never end a word.
            let isPrefix =
                self[index].isAny(of: "/\\@#$") && self.kind(at: index + 1) == .leftToRight
            if kind == .leftToRight || isPrefix, end == nil { end = index }
            guard let start = end else { continue }
            if self[index].isAny(of: "([{") { openCount += 1 }
            let closes = openCount > 0 && self[index].isAny(of: ")]}")
            if closes { openCount -= 1 }
            guard kind != .neutral || closes else { continue }
            for inner in start...index { self[inner].level = 2 }
            end = index
        }
    }

    /// In a left-to-right line, a right-to-left run lasts from its first letter to its last.
    fileprivate mutating func embedRightToLeft() {
        var end: Int?
        for index in indices where self[index].kind != .neutral && self[index].kind != .number {
            guard self[index].kind == .rightToLeft else {
                end = nil
                continue
            }
            for inner in (end ?? index)...index {
                self[inner].level = self[inner].kind == .number ? 2 : 1
            }
            end = index
        }
    }

    /// Some files name a bracket by its meaning, and others by its mirrored shape. The spaces
    /// around it tell whether it opens or closes.
    fileprivate mutating func turnBrackets() {
        let pairs: [(open: Unicode.Scalar, close: Unicode.Scalar)] = [
            ("(", ")"), ("[", "]"), ("{", "}"), ("«", "»"),
        ]
        for index in indices where self[index].level == 1 && self[index].kind == .neutral {
            let base = self[index].base
            guard let pair = pairs.first(where: { $0.open == base || $0.close == base }) else {
                continue
            }
            let isFirst = index == 0 || self[index - 1].base == " "
            let isLast = index == count - 1 || self[index + 1].isAny(of: " .,:;،؛؟")
            if isFirst != isLast { self[index].base = isFirst ? pair.open : pair.close }
        }
    }

    /// The letters of a ligature are already in reading order, so reversing the line has swapped
    /// them, and Poppler doesn't say where ligatures are. Arabic spelling reveals lam-alef in two
    /// places: no alef follows another, and the article never stands alone.
    fileprivate mutating func repairLamAlef() {
        let alefs = "اأإآ"
        for index in indices.dropLast()
        where self[index + 1].base == "ل" && self[index].isAny(of: alefs) {
            let isAlone =
                self[index].base == "ا" && kind(at: index - 1) != .rightToLeft
                && kind(at: index + 2) != .rightToLeft
            if isAlone || index > 0 && self[index - 1].isAny(of: alefs) { swapAt(index, index + 1) }
        }
    }
}
