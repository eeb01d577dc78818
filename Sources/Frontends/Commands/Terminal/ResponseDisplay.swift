import Chats
import Glibc
import Primitives

/// Writes a model's response to standard output. On a terminal, it also shows the reasoning,
/// dimmed, wraps at word boundaries and renders Markdown.
struct ResponseDisplay {
    /// The text of the model's response that has been printed so far, excluding its reasoning.
    private(set) var text = ""
    /// The most recently printed chunk of the model's streamed response or reasoning.
    private(set) var last = ""
    private var lines = MarkdownLines()
    private var rendersMarkdown = false
    private let isTerminal = isatty(STDOUT_FILENO) == 1

    /// Renders the text that follows as Markdown, if the terminal shows styles. The caller then has
    /// to call `finish`.
    mutating func expectMarkdown() { rendersMarkdown = !Terminal.codes(.good).begin.isEmpty }

    /// Prints the text that was held back because its Markdown was incomplete.
    mutating func finish() {
        guard rendersMarkdown, !text.isEmpty else { return }
        Console.out(lines.finish())
        last = "\n"
    }

    mutating func show(_ parts: [ReasoningParser.Part]) {
        for part in parts {
            switch part {
            case .thoughts(let part):
                guard Console.isScreen else { continue }
                last = part
                Console.out("\u{1B}[2m\(shown(part))\u{1B}[0m")
            case .text(let part):
                // Start the response on a new line after the reasoning.
                if text.isEmpty, !last.isEmpty { Console.out(shown("\n\n")) }
                text += part
                last = part
                Console.out(isTerminal ? shown(part, isMarkdown: rendersMarkdown) : part)
            }
        }
    }

    private mutating func shown(_ part: String, isMarkdown: Bool = false) -> String {
        let part = TerminalText.shown(part)
        guard Console.isScreen, let width = Terminal.columnCount() else { return part }
        return isMarkdown
            ? lines.add(part, columnCount: width) : lines.words.add(part, columnCount: width)
    }
}

/// Word-wraps streaming text. Chunks can end anywhere and are shown immediately; a word that turns
/// out to cross the margin is erased and rewritten on the next line.
public struct WordLines {
    /// The terminal column that the cursor is in while streamed text is word-wrapped.
    private var column = 0
    /// The word being streamed to the terminal, which moves to the next line if it crosses the
    /// right margin.
    private var word = String.UnicodeScalarView()
    private var wordWidth = 0
    private var last: Unicode.Scalar = " "
    /// Whether the terminal's current line is full, so that a line break must come before more text
    /// is printed.
    private var isFull = false
    /// Whether the last character was inside an escape code that styles a word.
    private var isInCode = false
    /// The latest of those codes, which a word needs again if it moves to the next line.
    private var style = ""
    /// What begins each line that wrapping adds, such as a list item's indentation.
    var margin = ""

    public init() {}

    /// Word-wraps the next chunk of streamed text for a terminal `columnCount` columns wide, and
    /// returns the characters and escape codes to print.
    public mutating func add(_ text: String, columnCount: Int) -> String {
        // Leave the last column empty, because terminals disagree on where the cursor goes after
        // it.
        let limit = max(2, columnCount - 1)
        if column > limit {
            // The window has shrunk, and the terminal has rewrapped the line.
            column %= columnCount
            beginWord()
        }
        var output = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            if isInCode || scalar == "\u{1B}" {
                isInCode = scalar != "m"
                style = scalar == "\u{1B}" ? "\u{1B}" : style + String(scalar)
                output.append(scalar)
                word.append(scalar)
                continue
            }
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
        if isFull { breakLine(in: &output) }
        if mayEndLine(before: scalar, width) { beginWord() }
        if column + width > limit {
            let start = TextWidth.of(margin)
            let isMovable =
                0 < wordWidth && start + wordWidth < column && start + wordWidth + width <= limit
            let moved = (word, wordWidth)
            if isMovable {
                output.append(contentsOf: "\u{1B}[\(wordWidth)D\u{1B}[K".unicodeScalars)
            }
            breakLine(in: &output)
            if isMovable {
                output.append(contentsOf: moved.0)
                (word, wordWidth) = moved
                column += wordWidth
            }
        }
        output.append(scalar)
        word.append(scalar)
        column += width
        wordWidth += width
    }

    /// Whether word wrapping may break the line before a character where there is no space. Chinese
    /// and Japanese have no spaces, so a line can break between any two characters, except before a
    /// comma or a closing bracket.
    private func mayEndLine(before scalar: Unicode.Scalar, _ width: Int) -> Bool {
        guard width > 0, last != "\u{200D}", width == 2 || TextWidth.of(last) == 2 else {
            return false
        }
        switch scalar.properties.generalCategory {
        case .closePunctuation, .finalPunctuation, .otherPunctuation, .modifierSymbol: return false
        default: return true
        }
    }

    private mutating func breakLine(in output: inout String.UnicodeScalarView) {
        let reset = style.isEmpty ? "" : "\u{1B}[0m"
        output.append(contentsOf: (reset + "\n" + margin + style).unicodeScalars)
        beginLine()
        column = TextWidth.of(margin)
    }

    private mutating func beginWord() {
        word = (style.isEmpty ? "" : "\u{1B}[0m" + style).unicodeScalars
        wordWidth = 0
    }

    private mutating func beginLine() {
        beginWord()
        column = 0
        isFull = false
    }
}
