import Gateway
import Glibc
import Primitives

/// What a model says, as it appears on the standard output. A terminal shows its thoughts as well,
/// dimmed, and whole words on each line.
struct ResponseDisplay {
    /// Without the thoughts.
    private(set) var text = ""
    /// What came out last.
    private(set) var last = ""
    private var lines = WordLines()
    private let isTerminal = isatty(STDOUT_FILENO) == 1

    mutating func show(_ parts: [ReasoningParser.Part]) {
        for part in parts {
            switch part {
            case .thoughts(let part):
                guard Console.isScreen else { continue }
                last = part
                Console.out("\u{1B}[2m\(shown(part))\u{1B}[0m")
            case .text(let part):
                // The answer begins on a line of its own.
                if text.isEmpty, !last.isEmpty { Console.out(shown("\n\n")) }
                text += part
                last = part
                Console.out(isTerminal ? shown(part) : part)
            }
        }
    }

    private mutating func shown(_ part: String) -> String {
        let part = TerminalText.shown(part)
        guard Console.isScreen, let width = Terminal.columnCount() else { return part }
        return lines.add(part, columnCount: width)
    }
}

/// Keeps words whole in a text that is shown while it comes. Its parts may end anywhere, and what
/// is there is shown at once; a word that turns out to run over the edge is taken back, and written
/// on the next line.
public struct WordLines {
    /// Where the cursor is.
    private var column = 0
    /// What was written since the last place where a line may end.
    private var word = String.UnicodeScalarView()
    private var wordWidth = 0
    private var last: Unicode.Scalar = " "
    /// The line is full, and ends unless the text ends it itself.
    private var isFull = false

    public init() {}

    /// What to write to a terminal of so many columns for the next part of the text.
    public mutating func add(_ text: String, columnCount: Int) -> String {
        // The last column stays free: where the cursor is behind it differs between terminals.
        let limit = max(2, columnCount - 1)
        if column > limit {
            // The window has become narrower, and broke the line itself.
            column %= columnCount
            beginWord()
        }
        var output = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\n":
                output.append(scalar)
                beginLine()
            case " ", "\t":
                beginWord()
                let end = scalar == " " ? column + 1 : (column / 8 + 1) * 8
                isFull = isFull || end > limit
                guard !isFull else { continue }
                output.append(scalar)
                column = end
            default: add(scalar, limit, to: &output)
            }
            last = scalar
        }
        return String(output)
    }

    private mutating func add(
        _ scalar: Unicode.Scalar, _ limit: Int, to output: inout String.UnicodeScalarView
    ) {
        let width = TextWidth.of(scalar)
        if isFull {
            output.append("\n")
            beginLine()
        }
        if mayEndLine(before: scalar, width) { beginWord() }
        if column + width > limit {
            let isMovable = 0 < wordWidth && wordWidth < column && wordWidth + width <= limit
            let moved = isMovable ? (word, wordWidth) : ("".unicodeScalars, 0)
            if isMovable {
                output.append(contentsOf: "\u{1B}[\(wordWidth)D\u{1B}[K".unicodeScalars)
            }
            output.append("\n")
            output.append(contentsOf: moved.0)
            beginLine()
            (word, wordWidth) = moved
            column = wordWidth
        }
        output.append(scalar)
        word.append(scalar)
        column += width
        wordWidth += width
    }

    /// Chinese and Japanese have no blanks: their lines end between any two characters, but not
    /// before a comma or a closing bracket.
    private func mayEndLine(before scalar: Unicode.Scalar, _ width: Int) -> Bool {
        guard width > 0, last != "\u{200D}", width == 2 || TextWidth.of(last) == 2 else {
            return false
        }
        switch scalar.properties.generalCategory {
        case .closePunctuation, .finalPunctuation, .otherPunctuation, .modifierSymbol: return false
        default: return true
        }
    }

    private mutating func beginWord() {
        word = String.UnicodeScalarView()
        wordWidth = 0
    }

    private mutating func beginLine() {
        beginWord()
        column = 0
        isFull = false
    }
}
