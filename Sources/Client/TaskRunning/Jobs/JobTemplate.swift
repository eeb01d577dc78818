import JSON
import Platform

/// A word of a job's command line, with GNU parallel's replacement strings in it: `{}` for a task's
/// values, `{2}` or `{name}` for one of them, and `{#}` for its number.
public struct JobTemplate: Sendable {
    private enum Part: Equatable {
        case text(String)
        case number
        /// One of a task's values or all of them, and the part of a path to take.
        case value(Int?, modifier: String)
    }

    private static let modifiers = ["//", "/.", "/", ".", ""]
    /// The statements of POSIX awk that need no punctuation.
    private static let awkStatements: [Substring] = [
        "print", "printf", "next", "nextfile", "exit", "getline", "delete",
    ]

    private var parts: [Part] = []
    /// What stands in braces and looks like a value's name or number, although there is none such.
    public private(set) var unknownNames: [String] = []
    /// The same in what may be a script or a regular expression.
    private(set) var doubtfulNames: [String] = []
    /// The columns that the word refers to by name.
    private(set) var usedNames: [String] = []
    /// Whether `literals` has kept something from being replaced.
    private(set) var isEscaped = false

    /// - Parameters:
    ///   - names: One for each of a task's values. Nil to take the word as it is.
    ///   - literals: Texts in braces that stand for themselves, or the whole word.
    public init(_ word: String, names: [String?]?, literals: [String] = []) {
        let isCode =
            word.contains(where: "$\\|;()@^\n".contains)
            || ["{{", "%{", "#{"].contains { word.contains($0) }
        var rest = word[...]
        var (hasEmptyBraces, hasOwnBraces) = (false, word.contains("{{"))
        while let names, let close = rest.firstIndex(of: "}") {
            defer { rest = rest[close...].dropFirst() }
            if let open = rest[..<close].lastIndex(of: "{") {
                let inside = String(rest[open..<close].dropFirst())
                let previous = rest[..<open].last
                if literals.contains("{\(inside)}") || literals.contains(word) {
                    isEscaped = isEscaped || !JobTemplate("{\(inside)}", names: names).isConstant
                } else if let part = part(inside, names) {
                    parts +=
                        (open == rest.startIndex ? [] : [.text(String(rest[..<open]))]) + [part]
                    continue
                } else if inside.isEmpty {
                    hasEmptyBraces = true
                } else if Self.resembles(inside, oneOf: names)
                    || previous != "$" && Self.isParallels(inside)
                    || !isCode && Self.isPlaceholder(inside, after: previous)
                {
                    unknownNames.append(inside)
                } else {
                    hasOwnBraces = true
                    if Int(Self.split(inside).name) != nil || Self.isParallels(inside)
                        || names.contains(where: { $0 != nil })
                            && Self.isPlaceholder(inside, after: nil)
                    {
                        doubtfulNames.append(inside)
                    }
                }
            } else if let inside = Self.expression(in: word[..<close]) {
                if !literals.contains("{\(inside)}"), !literals.contains(word) {
                    unknownNames.append(inside)
                }
            } else {
                hasOwnBraces = true
            }
            parts.append(.text(String(rest[...close])))
        }
        if !rest.isEmpty { parts.append(.text(String(rest))) }
        // Among the other braces of JSON or a script, these are an empty object or block.
        if hasEmptyBraces, !hasOwnBraces, (try? JSONValue(parsing: Array(word.utf8)))?.array == nil
        {
            unknownNames.append("")
        }
    }

    private static func split(_ inside: String) -> (name: String, modifier: String) {
        let modifier = modifiers.first(where: inside.hasSuffix) ?? ""
        return (String(inside.dropLast(modifier.count)), modifier)
    }

    private mutating func part(_ inside: String, _ names: [String?]) -> Part? {
        if inside == "#" { return .number }
        guard !names.isEmpty else { return nil }
        if let column = names.firstIndex(of: inside) {
            usedNames.append(inside)
            return .value(column, modifier: "")
        }
        let (name, modifier) = Self.split(inside)
        if name.isEmpty { return .value(nil, modifier: modifier) }
        let position = UInt16(name).map { Int($0) - 1 }
        if let column = names.firstIndex(of: name) ?? position, names.indices.contains(column) {
            usedNames.append(name)
            return .value(column, modifier: modifier)
        }
        return nil
    }

    /// What follows the position of a value, which may be missing or count from the end.
    private static func operation(_ inside: String) -> Substring {
        inside.dropFirst(inside.hasPrefix("-") ? 1 : 0).drop { $0.isASCII && $0.isNumber }
    }

    /// Whether a text in braces has a form that only GNU parallel gives a meaning: a position with
    /// punctuation, such as `{%}`, `{2/.}` and `{+..}`, or a Perl expression between equals signs.
    private static func isParallels(_ inside: String) -> Bool {
        let operation = operation(inside)
        // No regular expression repeats something once, or a negative number of times.
        if operation.isEmpty { return inside == "1" || Int(inside) ?? 0 < 0 }
        return operation.allSatisfy("#%+/.".contains)
            || operation.count > 1 && operation.first == "=" && operation.last == "="
    }

    /// The Perl expression that ends a text, if it has braces of its own.
    private static func expression(in text: Substring) -> String? {
        guard text.last == "=", let start = text.ranges(of: "{=").last else { return nil }
        return String(text[start.lowerBound...].dropFirst())
    }

    /// Whether a text is a column's name but for case and separators, or with one of Python's
    /// formats after it.
    private static func resembles(_ inside: String, oneOf names: [String?]) -> Bool {
        func folded(_ text: String) -> String { text.lowercased().filter { !"_-. ".contains($0) } }
        return names.contains(String(inside.prefix { $0 != ":" }))
            || names.contains { $0.map(folded) == folded(split(inside).name) }
    }

    /// Whether a text in braces reads as a value's name or number, and not as JSON, an action of
    /// awk or a repetition in a regular expression.
    private static func isPlaceholder(_ inside: String, after previous: Character?) -> Bool {
        // GNU parallel's --plus edits a value as Bash does: `{%.txt}`, `{/a/b}` or `{:-default}`.
        let operation = operation(inside)
        if operation.first.map("#%/:".contains) == true, !inside.contains(where: " \"".contains) {
            return true
        }
        let whole = split(inside).name
        let (name, format) = (whole.prefix { $0 != ":" }, whole.drop { $0 != ":" }.dropFirst())
        let isFormat = format.first.map("0.".contains) == true && format.last?.isLetter == true
        guard name == whole || isFormat else { return false }
        if Int(name) != nil { return name == "0" || previous.map("=_".contains) ?? true }
        guard let first = name.first, let last = name.last else { return false }
        return (first.isLetter || first == "_") && (last.isLetter || last.isNumber)
            && name.allSatisfy { $0.isLetter || $0.isNumber || "_-. ".contains($0) }
            && !awkStatements.contains(name.prefix { $0 != " " })
    }

    /// The positions of the values that the word takes, from a task that has `count` of them.
    func usedColumns(of count: Int) -> [Int] {
        parts.flatMap { part -> [Int] in
            guard case .value(let column, _) = part else { return [] }
            return column.map { [$0] } ?? Array(0..<count)
        }
    }

    public var usesNumber: Bool { parts.contains(.number) }
    public var usesValues: Bool { parts.contains { if case .value = $0 { true } else { false } } }
    public var isConstant: Bool { !usesNumber && !usesValues }

    /// The word for one task. Several values are separated by spaces.
    public func text(values: [String], number: Int) -> String {
        parts.map { words(for: $0, values, number).joined(separator: " ") }.joined()
    }

    /// Like `text`, but `{}` by itself gives a word for each value.
    public func words(values: [String], number: Int) -> [String] {
        parts.count == 1
            ? words(for: parts[0], values, number) : [text(values: values, number: number)]
    }

    private func words(for part: Part, _ values: [String], _ number: Int) -> [String] {
        switch part {
        case .text(let text): [text]
        case .number: [String(number)]
        case .value(let column, let modifier):
            (column.map { [values[$0]] } ?? values).map { Self.part(modifier, of: $0) }
        }
    }

    private static func part(_ modifier: String, of path: String) -> String {
        if modifier == "//" { return path.contains("/") ? Files.parent(of: path) : "." }
        let name = path[(path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex)...]
        let end = modifier.hasSuffix(".") ? name.lastIndex(of: ".") : nil
        return String((modifier.hasPrefix("/") ? name : path[...])[..<(end ?? path.endIndex)])
    }
}
