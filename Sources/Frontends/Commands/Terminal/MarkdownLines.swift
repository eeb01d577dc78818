import Primitives

/// Renders streaming Markdown for a terminal. Text is held back only while its meaning is open, and
/// each character is decided by itself, so the result doesn't depend on where chunks end.
///
/// A CommonMark library would not do: it needs a block's end before it can report the beginning.
public struct MarkdownLines {
    private typealias Scalars = MarkdownSpans.Scalars

    /// How much is known about the current line.
    private enum Line: Equatable {
        /// So far, it has only characters that markers consist of.
        case opening
        /// It is rendered once it is complete: a heading, a fence or a table's row.
        case held
        case text(before: Unicode.Scalar)
        case code
    }

    private enum Table {
        /// Lines that begin like a table, and are not printed yet.
        case pending([Scalars])
        case open(MarkdownTable)
    }

    /// Wraps the text. Whatever else is printed on the same lines has to pass through it too.
    var words = WordLines()
    private var line = Line.opening
    private var pending = Scalars()
    private var table = Table.pending([])
    /// The backticks or tildes that opened the current code block.
    private var fence: Scalars?
    private var columnCount = Terminal.usualColumnCount
    private var output = ""

    public init() {}

    /// Takes the next chunk, which must be free of control characters, and returns what to print.
    public mutating func add(_ text: String, columnCount: Int) -> String {
        self.columnCount = columnCount
        for scalar in text.unicodeScalars {
            if scalar == "\n" { endLine() } else { add(scalar) }
        }
        return exchange(&output, with: "")
    }

    /// Returns what was held back. Afterwards, the cursor is at the start of a line.
    public mutating func finish() -> String {
        if line != .opening || !pending.isEmpty { endLine() }
        endTable()
        return exchange(&output, with: "")
    }

    private mutating func add(_ scalar: Unicode.Scalar) {
        pending.append(scalar)
        switch line {
        case .opening, .held:
            if pending.count > Limits.markdownLineLength { return beginText() }
            guard line == .opening, !Self.markers.contains(scalar) else { return }
            if fence == nil, isHeld { line = .held } else { beginText() }
        case .text, .code: printPending(isComplete: false)
        }
    }

    private static let markers = Set(" \t#>-*+_`~.)0123456789".unicodeScalars)

    private var content: Scalars { pending.drop { $0 == " " || $0 == "\t" } }
    private var isHeld: Bool { content.first == "|" || heading != nil || fenceMarker != nil }

    private var heading: Scalars? {
        let rest = content.drop { $0 == "#" }
        return (1...6).contains(content.count - rest.count) && rest.first == " "
            ? rest.drop { $0 == " " } : nil
    }

    private var fenceMarker: Scalars? {
        let run = content.prefix { $0 == content.first && ($0 == "`" || $0 == "~") }
        return run.count >= 3 && !content[run.endIndex...].contains("`") ? run : nil
    }

    private mutating func endLine() {
        defer { (line, pending) = (.opening, []) }
        if line == .opening || line == .held {
            if printBlock() { return }
            beginText()
        }
        printPending(isComplete: true)
        if line == .code { output += "\u{1B}[0m" }
        words.margin = ""
        wrap("\n")
    }

    /// Prints a complete line unless it is text or code, and returns whether it has.
    private mutating func printBlock() -> Bool {
        let marks = content.filter { $0 != " " }
        if fence == nil, content.first == "|" {
            addRow()
            return true
        }
        endTable()
        if let marker = fenceMarker,
            fence.map({ marker.starts(with: $0) && marker.count == marks.count }) ?? true
        {
            fence = fence == nil ? marker : nil
            output += MarkdownSpans.styled(String(pending), [.dim]) + "\n"
        } else if fence != nil {
            return false
        } else if let heading {
            wrap(MarkdownSpans.rendered(heading, [.heading]) + "\n")
        } else if marks.count >= 3, Set(marks).count == 1, ["-", "*", "_"].contains(marks[0]) {
            printRule(width: min(columnCount - 1, 40))
        } else {
            return false
        }
        return true
    }

    /// Prints the markers of quotes and lists that begin a line, and what is certain of the rest.
    private mutating func beginText() {
        endTable()
        guard fence == nil else {
            // The terminal wraps code itself, so that it can be copied.
            output += "\u{1B}[\(MarkdownSpans.Style.code.rawValue)m"
            line = .code
            return printPending(isComplete: false)
        }
        var (prefix, margin) = ("", "")
        while true {
            let indent = String(pending[..<content.startIndex]).replacing("\t", with: "    ")
            let (rest, word) = (content, content.prefix { $0 != " " })
            let isNumber =
                word.count > 1 && [".", ")"].contains(word.last)
                && word.dropLast().allSatisfy { $0 >= "0" && $0 <= "9" }
            let isBullet = word.count == 1 && ["-", "*", "+"].contains(word.first)
            (prefix, margin, pending) = (prefix + indent, margin + indent, rest)
            if word.starts(with: [">"]), word.allSatisfy({ $0 == ">" }) {
                let bars = String(repeating: "│ ", count: word.count)
                prefix += MarkdownSpans.styled(bars, [.dim])
                margin += MarkdownSpans.styled(bars, [.dim])
            } else if isNumber || isBullet, word.count < rest.count {
                // A plus sign stays, because it may belong to a sum.
                prefix += (isNumber || word.first == "+" ? String(word) : "•") + " "
                margin += String(repeating: " ", count: word.count + 1)
            } else {
                break
            }
            pending = rest.dropFirst(word.count + 1)
        }
        wrap(prefix)
        words.margin = TextWidth.of(margin) < columnCount / 2 ? margin : ""
        line = .text(before: " ")
        printPending(isComplete: false)
    }

    private mutating func printPending(isComplete: Bool) {
        guard case .text(var before) = line else {
            return output += String(exchange(&pending, with: []))
        }
        wrap(MarkdownSpans.take(from: &pending, after: &before, isComplete: isComplete))
        (line, pending) = (.text(before: before), Scalars(Array(pending)))
    }

    private mutating func wrap(_ text: String) {
        output += words.add(text, columnCount: columnCount)
    }

    private mutating func printRule(width: Int) {
        output += MarkdownSpans.styled(String(repeating: "─", count: width), [.dim]) + "\n"
    }

    // MARK: Tables

    private mutating func addRow() {
        switch table {
        case .open(let table): output += table.lines(of: MarkdownTable.cells(of: content))
        case .pending(let rows):
            table = .pending(rows + [pending])
            if rows.count == 2 { printPendingRows() }
        }
    }

    /// Prints the pending rows as a table if the second separates a header, or else as they are.
    private mutating func printPendingRows() {
        guard case .pending(let rows) = table, !rows.isEmpty else { return }
        let header = MarkdownTable.cells(of: rows[0], [.bold])
        let first = rows.count > 2 ? MarkdownTable.cells(of: rows[2]) : nil
        guard rows.count > 1, rows[1].contains("-"),
            rows[1].allSatisfy("|:- ".unicodeScalars.contains),
            let columns = MarkdownTable(
                header: header, first: first ?? [], columnCount: columnCount)
        else {
            table = .pending([])
            return rows.forEach { wrap(String($0) + "\n") }
        }
        output += columns.lines(of: header)
        printRule(width: columns.ruleWidth)
        output += first.map(columns.lines) ?? ""
        table = .open(columns)
    }

    private mutating func endTable() {
        printPendingRows()
        table = .pending([])
    }
}
