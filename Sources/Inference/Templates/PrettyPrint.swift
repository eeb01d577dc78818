/// The `pprint` filter, which follows Python's `pprint.pformat` with a width of 80.
///
/// A value that fits on one line is written like `repr`, but with sorted keys. Otherwise each
/// element gets its own line, and strings are split between words.
struct PrettyPrinter {
    private static let width = 80
    private let budget: RenderBudget
    private var writer = TextWriter()

    static func text(of value: Value, _ budget: RenderBudget) throws(TemplateError) -> String {
        var printer = PrettyPrinter(budget: budget)
        let sorted = try printer.sorted(value)
        try printer.layOut(sorted, indent: 0, room: 0, isOutermost: true)
        return printer.writer.text
    }

    private init(budget: RenderBudget) { self.budget = budget }

    /// Returns a template value with the keys of every dictionary in it sorted, as Python's
    /// `pprint` shows them.
    private func sorted(_ value: Value) throws(TemplateError) -> Value {
        try budget.charge()
        switch value {
        case .list(let items): return try .list(of: sorted(items.all))
        case .tuple(let items): return try .tuple(of: sorted(items.all))
        case .mapping(let mapping):
            var members: [(key: Value, shown: String, value: Value)] = []
            for (key, value) in zip(mapping.keys, mapping.values) {
                members.append((key, try key.str(budget), try sorted(value)))
            }
            members.sort { first, second in
                if let one = first.key.realNumber, let other = second.key.realNumber {
                    return one < other
                }
                return first.shown.unicodeScalars.lexicographicallyPrecedes(
                    second.shown.unicodeScalars)
            }
            var result = Mapping()
            for member in members {
                guard let key = try Key(member.key, budget) else { continue }
                try result.set(key, member.key, member.value)
            }
            return .mapping(result)
        case .string:
            try budget.charge(for: value, readBy: "pprint")
            return value
        default: return value
        }
    }

    private func sorted(_ all: [Value]) throws(TemplateError) -> [Value] {
        var result: [Value] = []
        for value in all { result.append(try sorted(value)) }
        return result
    }

    /// Writes a value as Python's `pprint` does: on one line if it fits, and otherwise across
    /// several.
    ///
    /// - Parameters:
    ///   - indent: the number of characters before the value on its line.
    ///   - room: the number of characters that must fit after it.
    private mutating func layOut(
        _ value: Value, indent: Int, room: Int, isOutermost: Bool = false
    ) throws(TemplateError) {
        let text = try value.repr(budget)
        guard text.unicodeScalars.count > Self.width - indent - room else {
            return try writer.write(text)
        }
        switch value {
        case .list(let items): try layOut(items.all, "[", "]", indent, room)
        case .tuple(let items):
            try layOut(items.all, "(", items.all.count == 1 ? ",)" : ")", indent, room)
        case .mapping(let mapping) where !mapping.keys.isEmpty:
            try writer.write("{")
            for (index, (key, value)) in zip(mapping.keys, mapping.values).enumerated() {
                if index > 0 { try breakLine(indent + 1) }
                let name = try key.repr(budget) + ": "
                try writer.write(name)
                let isLast = index == mapping.keys.count - 1
                try layOut(
                    value, indent: indent + 1 + name.unicodeScalars.count,
                    room: isLast ? room + 1 : 1)
            }
            try writer.write("}")
        case .string(let text):
            try layOut(text, indent: indent, room: room, isOutermost: isOutermost)
        default: try writer.write(text)
        }
    }

    private mutating func layOut(
        _ items: [Value], _ open: String, _ close: String, _ indent: Int, _ room: Int
    ) throws(TemplateError) {
        try writer.write(open)
        for (index, item) in items.enumerated() {
            if index > 0 { try breakLine(indent + 1) }
            let isLast = index == items.count - 1
            try layOut(item, indent: indent + 1, room: isLast ? room + close.utf8.count : 1)
        }
        try writer.write(close)
    }

    private mutating func breakLine(_ indent: Int) throws(TemplateError) {
        try writer.write(",\n" + String(repeating: " ", count: indent))
    }

    /// Writes a long string as Python's `pprint` does: as several literals on consecutive lines, in
    /// parentheses at the top level.
    private mutating func layOut(
        _ text: String, indent: Int, room: Int, isOutermost: Bool
    ) throws(TemplateError) {
        let (indent, room) = isOutermost ? (indent + 1, room + 1) : (indent, room)
        let width = Self.width - indent
        var parts: [String] = []
        let lines = try Text.lines(text, keepsEnds: true)
        for (index, line) in lines.enumerated() {
            let isLast = index == lines.count - 1
            let whole = try Value.string(line).repr(budget)
            if whole.unicodeScalars.count <= (isLast ? width - room : width) {
                parts.append(whole)
            } else {
                parts += try cut(line, width: width, lastWidth: isLast ? width - room : width)
            }
        }
        if parts.count == 1 { return try writer.write(parts[0]) }
        if isOutermost { try writer.write("(") }
        try writer.write(
            parts.joined(separator: "\n" + String(repeating: " ", count: indent)))
        if isOutermost { try writer.write(")") }
    }

    /// Wraps a line at word boundaries. A word longer than the width gets a line of its own.
    private func cut(_ line: String, width: Int, lastWidth: Int) throws(TemplateError) -> [String] {
        var words: [String] = []
        var endsInSpace = true
        for scalar in line.unicodeScalars {
            let isSpace = Text.isSpace(scalar)
            if endsInSpace, !isSpace || words.isEmpty { words.append("") }
            words[words.count - 1].unicodeScalars.append(scalar)
            endsInSpace = isSpace
        }
        var (parts, current) = ([String](), "")
        for (index, word) in words.enumerated() {
            let most = index == words.count - 1 ? lastWidth : width
            let longer = try Value.string(current + word).repr(budget)
            if longer.unicodeScalars.count > most, !current.isEmpty {
                parts.append(try Value.string(current).repr(budget))
                current = word
            } else {
                current += word
            }
        }
        return parts + (current.isEmpty ? [] : [try Value.string(current).repr(budget)])
    }
}
