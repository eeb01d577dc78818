import Platform

/// One row of a screen, as characters of known width and color. Any text is safe to put in it.
public struct ScreenLine: Sendable {
    /// The role of a character, with its ANSI code as the raw value.
    enum Tone: String, Sendable {
        case plain = "0"
        case strong = "0;1"
        case faint = "0;2"
        case good = "0;32"
        case warning = "0;33"
        case fault = "0;1;31"
        case held = "0;36"
        /// A line along which dots move.
        case flow = "0;35"
    }

    /// What a terminal can show.
    public struct Style: Sendable {
        var hasColor: Bool
        var hasUnicode: Bool

        public init(hasColor: Bool, hasUnicode: Bool) {
            (self.hasColor, self.hasUnicode) = (hasColor, hasUnicode)
        }

        static var ofOutput: Style {
            let locale = ["LC_ALL", "LC_CTYPE", "LANG"].compactMap(environmentValue)
                .first { !$0.isEmpty }
            return Style(
                hasColor: !Terminal.codes(.good).begin.isEmpty,
                hasUnicode: locale?.lowercased().replacing("-", with: "").contains("utf8") == true)
        }
    }

    private typealias Cell = (character: Character, width: Int, tone: Tone)
    private var cells: [Cell] = []

    init(_ text: String = "", _ tone: Tone = .plain) {
        for character in TerminalText.shown(text) {
            let shown = character.isWhitespace ? " " : character
            let width = shown.isASCII ? 1 : TextWidth.of(String(shown))
            // This drops the marks that reverse the direction of text, too.
            if width > 0 { cells.append((shown, width, tone)) }
        }
    }

    init(_ marks: [(Character, Tone)]) { cells = marks.map { ($0, 1, $1) } }

    var width: Int { cells.reduce(0) { $0 + $1.width } }
    var isAnimated: Bool { cells.contains { $0.tone == .flow } }

    static func + (left: ScreenLine, right: ScreenLine) -> ScreenLine {
        var sum = left
        sum.cells += right.cells
        return sum
    }

    static func gap(_ width: Int) -> ScreenLine {
        ScreenLine(Array(repeating: (" ", .plain), count: max(0, width)))
    }

    /// The line with exactly this width, padded or cut.
    func fitted(to width: Int, keepsEnd: Bool = false) -> ScreenLine {
        let cut = cut(to: width, keepsEnd: keepsEnd)
        return cut + .gap(width - cut.width)
    }

    /// The line with at most this width.
    ///
    /// - Parameter keepsEnd: Whether to cut out the middle, since names often differ at the end.
    func cut(to width: Int, keepsEnd: Bool = false) -> ScreenLine {
        guard self.width > width else { return self }
        func prefix(of cells: [Cell], width: Int) -> [Cell] {
            var used = 0
            return cells.prefix {
                used += $0.width
                return used <= width
            }
        }
        var cut = ScreenLine()
        guard width > 0 else { return cut }
        let endWidth = keepsEnd ? (width - 1) / 2 : 0
        let start = prefix(of: cells, width: width - 1 - endWidth)
        cut.cells = start + [("…", 1, start.last?.tone ?? .plain)]
        cut.cells += prefix(of: cells.reversed(), width: endWidth).reversed()
        return cut
    }

    /// The text for the terminal, without trailing spaces.
    ///
    /// - Parameter step: How many columns the dots have moved.
    public func text(_ style: Style, step: Int = 0) -> String {
        var (text, tone, column) = ("", Tone.plain, 0)
        for cell in cells.prefix((cells.lastIndex { $0.character != " " } ?? -1) + 1) {
            if style.hasColor, cell.tone != tone { text += "\u{1B}[\(cell.tone.rawValue)m" }
            let isDot = cell.tone == .flow && column % Self.dotSpacing == step % Self.dotSpacing
            let character = isDot && cell.character != "▸" ? "●" : cell.character
            if style.hasUnicode || character.isASCII {
                text.append(character)
            } else {
                text += String(repeating: Self.substitutes[character] ?? "?", count: cell.width)
            }
            (tone, column) = (cell.tone, column + cell.width)
        }
        return style.hasColor && tone != .plain ? text + "\u{1B}[0m" : text
    }

    private static let dotSpacing = 8
    /// The ASCII form of each symbol that the screens use.
    private static let substitutes = Dictionary(
        uniqueKeysWithValues: zip("…·━─╌▸●■□×▁▂▃▄▅▆▇█", "~-=-.>o#1X_..--==#"))
}
