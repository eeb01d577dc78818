import CUTF8Proc
import Glibc
import Primitives

/// What people see of a text: on a terminal it has a width, and colours.
enum Terminal {
    /// How wide the terminal is that a descriptor leads to; nil for files, pipes and devices.
    static func columnCount(of descriptor: CInt = STDOUT_FILENO) -> Int? {
        guard isatty(descriptor) == 1 else { return nil }
        var size = winsize()
        // The structure lives for the length of the call.
        let isKnown = unsafe ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0
        return isKnown && size.ws_col > 0 ? Int(size.ws_col) : usualColumnCount
    }

    static let usualColumnCount = 80

    /// Whether codes that move the cursor and change colours do that, and aren't just characters in
    /// a file, a pipe or a window that knows none.
    static func takesCodes(_ descriptor: CInt = STDOUT_FILENO) -> Bool {
        isatty(descriptor) == 1 && !["", "dumb"].contains(environmentValue("TERM") ?? "")
    }

    /// What a text is, and so how it looks.
    enum Style: String {
        /// An error, or something that keeps people from an answer.
        case fault = "1;31"
        case warning = "33"
        case good = "32"
        /// What the person said, beside what a model answers.
        case question = "1;36"
    }

    /// The text in its colour, where the terminal has some and `NO_COLOR` isn't set.
    static func styled(
        _ text: String, _ style: Style, on descriptor: CInt = STDOUT_FILENO
    ) -> String {
        let (begin, end) = codes(style, on: descriptor)
        return begin + text + end
    }

    /// What switches the colour on and off; both are empty where there are no colours.
    static func codes(
        _ style: Style, on descriptor: CInt = STDOUT_FILENO
    ) -> (begin: String, end: String) {
        guard takesCodes(descriptor), environmentValue("NO_COLOR") ?? "" == "" else {
            return ("", "")
        }
        return ("\u{1B}[\(style.rawValue)m", "\u{1B}[0m")
    }
}

/// How many columns of a terminal a text takes: none for marks above a letter, two for Chinese and
/// most pictures.
enum TextWidth {
    static func of(_ text: some StringProtocol) -> Int {
        var (width, isCode) = (0, false)
        for scalar in text.unicodeScalars {
            if isCode {
                isCode = scalar != "m"
            } else if scalar == "\u{1B}" {
                // A colour, of `Terminal.styled`.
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

/// Lines that end between words.
enum TextLines {
    /// A text in lines of at most `width` columns, where its words allow it. What a line goes on
    /// with begins with as many blanks as it has itself, or with `indent`.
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

/// Rows in aligned columns, two spaces between. Where a terminal is too narrow for them, cells of
/// the widest columns take several lines; each element of the result is still one row.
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
