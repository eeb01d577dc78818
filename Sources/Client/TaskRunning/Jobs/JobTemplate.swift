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
    /// GNU parallel's other replacement strings.
    private static let unsupported = ["%", "##", "..", "...", "/..", "/...", "+/", "+.", "+.."]

    private var parts: [Part] = []
    /// What stands in braces and looks like a value's name or number, although there is none such.
    public private(set) var unknownNames: [String] = []
    /// The columns that the word refers to by name.
    private(set) var usedNames: [String] = []

    /// - Parameter names: One for each of a task's values. Nil to take the word as it is.
    public init(_ word: String, names: [String?]?) {
        var rest = word[...]
        while let names, let close = rest.firstIndex(of: "}") {
            let open = rest[..<close].lastIndex(of: "{")
            if let open, let part = part(String(rest[open..<close].dropFirst()), names) {
                parts += (open == rest.startIndex ? [] : [.text(String(rest[..<open]))]) + [part]
            } else {
                parts.append(.text(String(rest[...close])))
            }
            rest = rest[close...].dropFirst()
        }
        if !rest.isEmpty { parts.append(.text(String(rest))) }
    }

    private mutating func part(_ inside: String, _ names: [String?]) -> Part? {
        if inside == "#" { return .number }
        guard !names.isEmpty else { return nil }
        if let column = names.firstIndex(of: inside) {
            usedNames.append(inside)
            return .value(column, modifier: "")
        }
        let modifier = Self.modifiers.first(where: inside.hasSuffix) ?? ""
        let name = String(inside.dropLast(modifier.count))
        if name.isEmpty { return .value(nil, modifier: modifier) }
        let position = UInt16(name).map { Int($0) - 1 }
        if let column = names.firstIndex(of: name) ?? position, names.indices.contains(column) {
            usedNames.append(name)
            return .value(column, modifier: modifier)
        }
        // Python's format strings put a format after the name.
        let word = name.prefix { $0 != ":" }
        let isPlain = word.allSatisfy { $0.isLetter || $0.isNumber || "_ ".contains($0) }
        let isWord = word == name ? isPlain && word.first != " " : names.contains(String(word))
        let isParallels = Self.unsupported.contains(inside) || inside.hasPrefix("=")
        if Int(name) != nil || isParallels || isWord && names.contains(where: { $0 != nil }) {
            unknownNames.append(inside)
        }
        return nil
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
