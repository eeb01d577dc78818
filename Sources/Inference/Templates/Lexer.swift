/// A lexical token of a Jinja template, with its line number.
struct Token: Hashable {
    /// The type and value of a lexical token in a Jinja template.
    enum Kind: Hashable {
        case data(String)
        case variableBegin, variableEnd, blockBegin, blockEnd
        case name(String)
        case string(String)
        case integer(Int)
        case number(Double)
        /// A Jinja operator or bracket token, such as `+`, `==` or `(`.
        case symbol(String)
        case end
    }

    var kind: Kind
    var line: Int
}

/// Splits a template into tokens like Jinja's lexer, including whitespace control.
struct Lexer {
    let text: [Unicode.Scalar]
    var index = 0
    /// The Jinja lexer's cache for line numbers: the source character at `countedIndex` is on line
    /// `countedLine`.
    private var countedLine = 1
    private var countedIndex = 0
    var tokens: [Token] = []
    /// Whether the lexer is at the start of a line, where Jinja's `lstrip_blocks` removes the
    /// indentation before a tag.
    var startsLine = true

    static func tokens(of source: String) throws(TemplateError) -> [Token] {
        var lexer = Lexer(source)
        try lexer.readAll()
        return lexer.tokens
    }

    private init(_ source: String) {
        var text: [Unicode.Scalar] = []
        for scalar in source.unicodeScalars {
            if scalar == "\n", text.last == "\r" { text.removeLast() }
            text.append(scalar)
        }
        text = text.map { $0 == "\r" ? "\n" : $0 }
        // Jinja drops one trailing newline (`keep_trailing_newline` is off).
        if text.last == "\n" { text.removeLast() }
        self.text = text
    }

    private mutating func readAll() throws(TemplateError) {
        while index < text.count {
            let (start, open) = nextTag()
            guard let open else {
                addData(text[index...])
                break
            }
            let mark = start + 2 < text.count ? text[start + 2] : " "
            addData(trimmed(text[index..<start], mark: mark, before: open))
            index = start + 2 + (mark == "-" || mark == "+" ? 1 : 0)
            switch open {
            case "#": try skipComment()
            case "{": try readTag(.variableBegin, .variableEnd, close: "}")
            default:
                if isRaw() {
                    try readRaw()
                } else {
                    try readTag(.blockBegin, .blockEnd, close: "%")
                }
            }
        }
        tokens.append(Token(kind: .end, line: line()))
    }

    /// Finds the next Jinja tag opener (`{{`, `{%` or `{#`) in the template source, and returns its
    /// index and second character.
    private func nextTag() -> (Int, Unicode.Scalar?) {
        var position = index
        while position + 1 < text.count {
            if text[position] == "{", ["{", "%", "#"].contains(text[position + 1]) {
                return (position, text[position + 1])
            }
            position += 1
        }
        return (text.count, nil)
    }

    /// Strips the whitespace before a Jinja tag: all of it for `{%-`, and otherwise the indentation
    /// of a block or comment, unless the tag starts with `{%+`.
    func trimmed(
        _ part: ArraySlice<Unicode.Scalar>, mark: Unicode.Scalar, before open: Unicode.Scalar
    ) -> ArraySlice<Unicode.Scalar> {
        if mark == "-" {
            var part = part
            while let last = part.last, last.properties.isWhitespace { part.removeLast() }
            return part
        }
        guard mark != "+", open != "{" else { return part }
        let newline = part.lastIndex(of: "\n")
        let start = newline.map { $0 + 1 } ?? part.startIndex
        guard newline != nil || startsLine, start < part.endIndex,
            part[start...].allSatisfy({ $0.properties.isWhitespace })
        else { return part }
        return part[..<start]
    }

    mutating func addData(_ part: ArraySlice<Unicode.Scalar>) {
        guard !part.isEmpty else { return }
        tokens.append(Token(kind: .data(string(part)), line: line()))
    }

    func string(_ part: ArraySlice<Unicode.Scalar>) -> String {
        var text = String.UnicodeScalarView()
        text.append(contentsOf: part)
        return String(text)
    }

    mutating func syntaxError(_ text: String) -> TemplateError { .syntax(line: line(), text) }

    /// The 1-based line number of the lexer's position in the template source. Each newline is
    /// counted only once.
    mutating func line() -> Int {
        let end = min(index, text.count)
        if countedIndex < end {
            countedLine += text[countedIndex..<end].count { $0 == "\n" }
            countedIndex = end
        }
        return countedLine
    }

    /// Skips the whitespace after a Jinja tag: all of it for `-%}`, and otherwise one newline after
    /// a block or comment.
    mutating func endTag(isStripped: Bool, isBlock: Bool) {
        if isStripped {
            while index < text.count, text[index].properties.isWhitespace { index += 1 }
        } else if isBlock, index < text.count, text[index] == "\n" {
            index += 1
        }
        startsLine = index > 0 && text[index - 1] == "\n"
    }

    private mutating func skipComment() throws(TemplateError) {
        while index + 1 < text.count {
            if text[index] == "#", text[index + 1] == "}" {
                let mark = text[index - 1]
                index += 2
                if mark == "+" {
                    startsLine = false
                    return
                }
                return endTag(isStripped: mark == "-", isBlock: true)
            }
            index += 1
        }
        throw syntaxError("unterminated comment")
    }
}

// MARK: tag contents

extension Lexer {
    mutating func readTag(
        _ begin: Token.Kind, _ end: Token.Kind, close: Unicode.Scalar
    ) throws(TemplateError) {
        tokens.append(Token(kind: begin, line: line()))
        var brackets: [Unicode.Scalar] = []
        while index < text.count {
            if brackets.isEmpty, let (length, mark) = endOfTag(close) {
                index += length
                tokens.append(Token(kind: end, line: line()))
                if mark == "+" {
                    startsLine = false
                    return
                }
                return endTag(isStripped: mark == "-", isBlock: close == "%")
            }
            try readToken(&brackets)
        }
        throw syntaxError("unterminated tag")
    }

    private func endOfTag(_ close: Unicode.Scalar) -> (length: Int, mark: Unicode.Scalar?)? {
        func isEnd(_ position: Int) -> Bool {
            position + 1 < text.count && text[position] == close && text[position + 1] == "}"
        }
        if isEnd(index) { return (2, nil) }
        let mark = text[index]
        guard mark == "-" || mark == "+" && close == "%", isEnd(index + 1) else { return nil }
        return (3, mark)
    }

    private mutating func readToken(_ brackets: inout [Unicode.Scalar]) throws(TemplateError) {
        let scalar = text[index]
        if scalar.properties.isWhitespace {
            index += 1
        } else if scalar == "_" || scalar.properties.isXIDStart {
            let start = index
            while index < text.count, text[index] == "_" || text[index].properties.isXIDContinue {
                index += 1
            }
            tokens.append(Token(kind: .name(string(text[start..<index])), line: line()))
        } else if ("0"..."9").contains(scalar) {
            tokens.append(Token(kind: try number(), line: line()))
        } else if scalar == "'" || scalar == "\"" {
            tokens.append(Token(kind: .string(try quotedString(scalar)), line: line()))
        } else {
            try readSymbol(&brackets)
        }
    }

    private mutating func readSymbol(_ brackets: inout [Unicode.Scalar]) throws(TemplateError) {
        let two = string(text[index..<min(index + 2, text.count)])
        if ["==", "!=", "<=", ">=", "//", "**"].contains(two) {
            index += 2
            tokens.append(Token(kind: .symbol(two), line: line()))
            return
        }
        let scalar = text[index]
        guard "+-*/%~<>=.:,|;()[]{}".unicodeScalars.contains(scalar) else {
            throw syntaxError("unexpected '\(scalar)'")
        }
        switch scalar {
        case "(": brackets.append(")")
        case "[": brackets.append("]")
        case "{": brackets.append("}")
        case ")", "]", "}":
            guard brackets.popLast() == scalar else {
                throw syntaxError("unmatched '\(scalar)'")
            }
        default: break
        }
        index += 1
        tokens.append(Token(kind: .symbol(String(Character(scalar))), line: line()))
    }
}

// MARK: literals

/// Lexing of a Jinja template's number and string literals, which use Python's syntax.
extension Lexer {
    mutating func number() throws(TemplateError) -> Token.Kind {
        let start = index
        func isDigit(_ position: Int) -> Bool {
            position < text.count && ("0"..."9").contains(text[position])
        }
        func skipDigits() {
            while isDigit(index)
                || index + 1 < text.count && text[index] == "_" && isDigit(index + 1)
            {
                index += 1
            }
        }
        skipDigits()
        var isFloat = false
        if index < text.count, text[index] == ".", isDigit(index + 1) {
            isFloat = true
            index += 1
            skipDigits()
        }
        if index < text.count, text[index] == "e" || text[index] == "E" {
            let hasSign = index + 1 < text.count && "+-".unicodeScalars.contains(text[index + 1])
            if isDigit(index + (hasSign ? 2 : 1)) {
                isFloat = true
                index += hasSign ? 2 : 1
                skipDigits()
            }
        }
        let digits = string(text[start..<index]).filter { $0 != "_" }
        if isFloat, let value = Double(digits) { return .number(value) }
        if !isFloat, let value = Int(digits) { return .integer(value) }
        throw syntaxError("'\(digits)' is not a supported number")
    }

    /// Reads a string literal with Python's escapes.
    mutating func quotedString(_ quote: Unicode.Scalar) throws(TemplateError) -> String {
        index += 1
        var result = String.UnicodeScalarView()
        while index < text.count {
            let scalar = text[index]
            index += 1
            if scalar == quote { return String(result) }
            guard scalar == "\\", index < text.count else {
                result.append(scalar)
                continue
            }
            let escape = text[index]
            index += 1
            switch escape {
            case "n": result.append("\n")
            case "t": result.append("\t")
            case "r": result.append("\r")
            case "b": result.append("\u{8}")
            case "f": result.append("\u{C}")
            case "v": result.append("\u{B}")
            case "a": result.append("\u{7}")
            case "\n": break
            case "\\", "'", "\"": result.append(escape)
            case "x": result.append(try hexadecimal(2))
            case "u": result.append(try hexadecimal(4))
            case "U": result.append(try hexadecimal(8))
            case "0"..."7": result.append(octal(escape))
            default:
                result.append("\\")
                result.append(escape)
            }
        }
        throw syntaxError("unterminated string")
    }

    private mutating func hexadecimal(_ count: Int) throws(TemplateError) -> Unicode.Scalar {
        let digits = string(text[index..<min(index + count, text.count)])
        guard digits.unicodeScalars.count == count, let code = UInt32(digits, radix: 16),
            let scalar = Unicode.Scalar(code)
        else { throw syntaxError("invalid character escape") }
        index += count
        return scalar
    }

    private mutating func octal(_ first: Unicode.Scalar) -> Unicode.Scalar {
        var value = first.value - 48
        var count = 1
        while count < 3, index < text.count, ("0"..."7").contains(text[index]) {
            value = value * 8 + text[index].value - 48
            index += 1
            count += 1
        }
        return Unicode.Scalar(value) ?? "?"
    }
}

// MARK: raw blocks

/// Lexing of Jinja's `{% raw %}` blocks, whose contents are literal text.
extension Lexer {
    /// Whether the Jinja block tag at the lexer's position is `{% raw %}`.
    func isRaw() -> Bool {
        var position = index
        while position < text.count, text[position].properties.isWhitespace { position += 1 }
        guard text[position...].starts(with: "raw".unicodeScalars) else { return false }
        position += 3
        while position < text.count, text[position].properties.isWhitespace { position += 1 }
        if position < text.count, text[position] == "-" { position += 1 }
        return text[position...].starts(with: "%}".unicodeScalars)
    }

    mutating func readRaw() throws(TemplateError) {
        while index < text.count, text[index] != "%" { index += 1 }
        let isStripped = text[index - 1] == "-"
        index += 2
        if isStripped {
            while index < text.count, text[index].properties.isWhitespace { index += 1 }
        }
        startsLine = false
        let start = index
        while index + 1 < text.count {
            guard text[index] == "{", text[index + 1] == "%" else {
                index += 1
                continue
            }
            let tag = index
            var position = index + 2
            let mark = position < text.count ? text[position] : " "
            if mark == "-" || mark == "+" { position += 1 }
            while position < text.count, text[position].properties.isWhitespace { position += 1 }
            guard text[position...].starts(with: "endraw".unicodeScalars) else {
                index += 1
                continue
            }
            position += "endraw".count
            while position < text.count, text[position].properties.isWhitespace { position += 1 }
            let end = position < text.count ? text[position] : " "
            if end == "-" || end == "+" { position += 1 }
            guard text[position...].starts(with: "%}".unicodeScalars) else {
                index += 1
                continue
            }
            addData(trimmed(text[start..<tag], mark: mark, before: "%"))
            index = position + 2
            if end == "+" {
                startsLine = false
                return
            }
            return endTag(isStripped: end == "-", isBlock: true)
        }
        throw syntaxError("unterminated raw block")
    }
}
