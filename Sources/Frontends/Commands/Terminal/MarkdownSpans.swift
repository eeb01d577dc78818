import Primitives

/// Renders the inline Markdown of one line: emphasis, code and links.
///
/// It is stricter than CommonMark, because models also write unquoted arithmetic, paths and
/// identifiers: a marker inside a word, or without its partner, is printed as it is.
struct MarkdownSpans {
    typealias Scalars = ArraySlice<Unicode.Scalar>

    /// Parameters of the terminal's SGR escape code.
    enum Style: String {
        case bold = "1"
        case dim = "2"
        case italic = "3"
        case underline = "4"
        case struck = "9"
        case heading = "1;35"
        case code = "36"
    }

    /// What a marker turns out to be.
    private enum Reading {
        case span(String, end: Int)
        /// Ordinary text up to an index.
        case literal(end: Int)
        case undecided
    }

    private let text: Scalars
    private let styles: [Style]
    /// Whether nothing more follows, so that an open span can't be closed.
    private let isComplete: Bool

    /// Renders as much of the text as is certain, and removes that part.
    ///
    /// - Parameter before: The character before the text, which is updated.
    static func take(
        from text: inout Scalars, after before: inout Unicode.Scalar, isComplete: Bool,
        styles: [Style] = []
    ) -> String {
        var (output, plain) = ("", "")
        while !text.isEmpty {
            let window = text.prefix(Limits.markdownSpanLength)
            let spans = MarkdownSpans(
                text: window, styles: styles, isComplete: isComplete || window.count < text.count)
            let end: Int
            switch spans.reading(after: before) {
            case .undecided: return output + styled(plain, styles)
            case .literal(let index):
                plain += String(text[..<index])
                end = index
            case .span(let span, let index):
                output += styled(exchange(&plain, with: ""), styles) + span
                end = index
            }
            (before, text) = (text[end - 1], text[end...])
        }
        return output + styled(plain, styles)
    }

    static func rendered(_ text: Scalars, _ styles: [Style]) -> String {
        var (text, before) = (text, " " as Unicode.Scalar)
        return take(from: &text, after: &before, isComplete: true, styles: styles)
    }

    /// Styles each word by itself, so that a line can break at any space.
    static func styled(_ text: String, _ styles: [Style]) -> String {
        guard !styles.isEmpty else { return text }
        let begin = "\u{1B}[\(styles.map(\.rawValue).joined(separator: ";"))m"
        return text.unicodeScalars.split(separator: " ", omittingEmptySubsequences: false)
            .map { $0.isEmpty ? "" : begin + String($0) + "\u{1B}[0m" }.joined(separator: " ")
    }

    private func reading(after before: Unicode.Scalar) -> Reading {
        let start = text.startIndex
        let mayOpen =
            before.properties.isWhitespace || "([{\"'".unicodeScalars.contains(before)
            || !before.isASCII
        switch text[start] {
        case "\\":
            guard text.count > 1 else { return unclosed(end: start + 1) }
            guard "*_`|".unicodeScalars.contains(text[start + 1]) else {
                return .literal(end: start + 2)
            }
            return .span(Self.styled(String(text[start + 1]), styles), end: start + 2)
        case "`": return code(at: start)
        case "*" where mayOpen, "~" where mayOpen: return emphasis()
        case "_" where mayOpen && !before.properties.isAlphabetic: return emphasis()
        case "[" where mayOpen: return link()
        default: return .literal(end: start + 1)
        }
    }

    private func unclosed(end: Int) -> Reading { isComplete ? .literal(end: end) : .undecided }

    /// The end of the run of equal characters that starts at an index.
    private func runEnd(_ index: Int) -> Int {
        text[index...].prefix { $0 == text[index] }.endIndex
    }

    private func code(at start: Int) -> Reading {
        let opened = runEnd(start)
        var index = opened
        while let found = text[index...].firstIndex(of: "`") {
            index = runEnd(found)
            if index - found == opened - start, index < text.endIndex || isComplete {
                return .span(
                    Self.styled(String(text[opened..<found]), styles + [.code]), end: index)
            }
        }
        return unclosed(end: opened)
    }

    private func emphasis() -> Reading {
        let (marker, opened) = (text[text.startIndex], runEnd(text.startIndex))
        let count = opened - text.startIndex
        guard opened < text.endIndex else { return unclosed(end: opened) }
        let known: [Int: [Style]] =
            marker == "~" ? [2: [.struck]] : [1: [.italic], 2: [.bold], 3: [.bold, .italic]]
        guard let added = known[count], !text[opened].properties.isWhitespace else {
            return .literal(end: opened)
        }
        var index = opened
        while index < text.endIndex {
            let found = index
            index = text[found] == "\\" ? min(found + 2, text.endIndex) : runEnd(found)
            if text[found] == "`" {
                switch code(at: found) {
                case .undecided: return .undecided
                case .span(_, let end), .literal(let end): index = end
                }
            }
            // A run of three also closes an inner span.
            guard text[found] == marker, [count, 3].contains(index - found),
                !text[found - 1].properties.isWhitespace
            else { continue }
            guard index < text.endIndex || isComplete else { return .undecided }
            if let next = text[index...].first, next.isASCII, next.isAlphanumeric { continue }
            let inner = text[opened..<(index - count)]
            // Neither `*/*` nor `__init__` is emphasis.
            let isName = marker == "_" && count > 1 && !inner.contains(" ")
            guard inner.contains(where: \.isAlphanumeric), !isName else { break }
            return .span(Self.rendered(inner, styles + added), end: index)
        }
        return index < text.endIndex ? .literal(end: opened) : unclosed(end: opened)
    }

    /// A link shows its address too, so that its text can't disguise where it leads.
    private func link() -> Reading {
        let opened = text.startIndex + 1
        guard let close = text.firstIndex(of: "]"), close + 1 < text.endIndex else {
            return unclosed(end: opened)
        }
        guard text[close + 1] == "(", !text[opened..<close].contains("[") else {
            return .literal(end: opened)
        }
        var depth = 0
        for index in (close + 1)..<text.endIndex {
            depth += text[index] == "(" ? 1 : text[index] == ")" ? -1 : 0
            guard depth == 0 else { continue }
            let (label, address) = (text[opened..<close], text[(close + 1)...index])
            guard address.contains(where: "./#:".unicodeScalars.contains) else {
                return .literal(end: opened)
            }
            return .span(
                Self.rendered(label, styles + [.underline]) + " "
                    + Self.styled(String(address), [.dim]), end: index + 1)
        }
        return unclosed(end: opened)
    }
}

extension Unicode.Scalar {
    fileprivate var isAlphanumeric: Bool {
        properties.isAlphabetic || properties.numericType != nil
    }
}

extension String {
    init(_ scalars: MarkdownSpans.Scalars) { self.init(String.UnicodeScalarView(scalars)) }
}
