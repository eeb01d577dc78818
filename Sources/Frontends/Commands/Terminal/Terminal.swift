import CUTF8Proc
import Glibc
import Platform
import Primitives

/// Detects the terminal's width and capabilities, and colors text.
enum Terminal {
    /// The width of the terminal on `descriptor`, or nil if it is not a terminal.
    static func columnCount(of descriptor: CInt = STDOUT_FILENO) -> Int? {
        guard isatty(descriptor) == 1 else { return nil }
        var size = winsize()
        // The struct outlives the call.
        let isKnown = unsafe ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0
        return isKnown && size.ws_col > 0 ? Int(size.ws_col) : usualColumnCount
    }

    static let usualColumnCount = 80

    /// Whether `descriptor` is a terminal that interprets ANSI cursor and color codes.
    static func takesCodes(_ descriptor: CInt = STDOUT_FILENO) -> Bool {
        isatty(descriptor) == 1 && !["", "dumb"].contains(environmentValue("TERM") ?? "")
    }

    /// The role of a piece of terminal output, such as an error or a warning, with its ANSI color
    /// code as the raw value.
    enum Style: String {
        /// The terminal color (bold red) for an error, or for a condition that prevents a response.
        case fault = "1;31"
        case warning = "33"
        case good = "32"
        /// The terminal color (bold cyan) that sets the user's input apart from the model's
        /// response.
        case question = "1;36"
    }

    /// Colors the text if the terminal supports it and `NO_COLOR` is not set.
    static func styled(
        _ text: String, _ style: Style, on descriptor: CInt = STDOUT_FILENO
    ) -> String {
        let (begin, end) = codes(style, on: descriptor)
        return begin + text + end
    }

    /// The ANSI escape codes that turn a terminal color on and off. Both are empty if colors are
    /// disabled.
    static func codes(
        _ style: Style, on descriptor: CInt = STDOUT_FILENO
    ) -> (begin: String, end: String) {
        guard takesCodes(descriptor), environmentValue("NO_COLOR") ?? "" == "" else {
            return ("", "")
        }
        return ("\u{1B}[\(style.rawValue)m", "\u{1B}[0m")
    }
}

/// Measures text in terminal columns: zero for combining marks, two for CJK and most emoji.
enum TextWidth {
    static func of(_ text: some StringProtocol) -> Int {
        var (width, isCode) = (0, false)
        for scalar in text.unicodeScalars {
            if isCode {
                isCode = scalar != "m"
            } else if scalar == "\u{1B}" {
                // A color code from `Terminal.styled`.
                isCode = true
            } else {
                width += of(scalar)
            }
        }
        return width
    }

    static func of(_ scalar: Unicode.Scalar) -> Int {
        if scalar.isASCII { return scalar.value < 0x20 || scalar.value == 0x7F ? 0 : 1 }
        return Int(utf8proc_charwidth(Int32(scalar.value)))
    }
}

/// Word-wraps text for a terminal.
enum TextLines {
    /// Wraps text to `width` columns without splitting words. Continuation lines keep the original
    /// line's indentation, or use `indent` if that is larger.
    static func wrap(_ text: String, width: Int, indent: Int = 0) -> [String] {
        text.split(separator: "\n", omittingEmptySubsequences: false).flatMap { line in
            guard TextWidth.of(line) > width else { return [String(line)] }
            var lines: [String] = []
            var current = String(line.prefix { $0 == " " })
            let indent = max(indent, current.count)
            var isEmpty = true
            for word in line.split(separator: " ") {
                let room = width - TextWidth.of(current)
                if !isEmpty, TextWidth.of(word) + 1 > room {
                    lines.append(current)
                    current = String(repeating: " ", count: indent)
                    isEmpty = true
                }
                current += (isEmpty ? "" : " ") + word
                isEmpty = false
            }
            return lines + [current]
        }
    }
}

/// Formats a table for the terminal, with columns two spaces apart. If the terminal is too narrow,
/// cells in the widest columns wrap, but each element of the result is still one row.
func columns(_ rows: [[String]], width: Int? = Terminal.columnCount()) -> [String] {
    guard let first = rows.first else { return [] }
    func widest(_ measure: (String) -> Int) -> [Int] {
        first.indices.map { column in rows.map { measure($0[column]) }.max() ?? 0 }
    }
    var widths = widest { TextWidth.of($0) }
    let least = widest { $0.split(separator: " ").map { TextWidth.of($0) }.max() ?? 0 }
    if let width {
        while widths.reduce(0, +) + 2 * (widths.count - 1) > width {
            let narrowable = widths.indices.filter { widths[$0] > least[$0] }
            guard let column = narrowable.max(by: { widths[$0] < widths[$1] }) else { break }
            widths[column] -= 1
        }
    }
    return rows.map { row in
        let cells = row.enumerated().map { column, text in
            width == nil ? [text] : TextLines.wrap(text, width: widths[column])
        }
        return (0..<(cells.map(\.count).max() ?? 0)).map { index in
            var line = ""
            for (column, lines) in cells.enumerated() {
                let text = index < lines.count ? lines[index] : ""
                line += text
                guard column < cells.count - 1 else { continue }
                let padding = widths[column] - TextWidth.of(text) + 2
                line += String(repeating: " ", count: max(0, padding))
            }
            return line.trimmingTrailingSpaces
        }.joined(separator: "\n")
    }
}

extension String {
    var trimmingTrailingSpaces: String {
        String(prefix(lastIndex { $0 != " " }.map { distance(from: startIndex, to: $0) + 1 } ?? 0))
    }
}
