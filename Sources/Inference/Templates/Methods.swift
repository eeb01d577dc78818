/// The non-mutating methods of Python's strings, dictionaries and lists.
enum Methods {
    private static let stringMethods = [
        "strip", "lstrip", "rstrip", "split", "rsplit", "splitlines", "startswith", "endswith",
        "replace", "upper", "lower", "title", "capitalize", "swapcase", "casefold", "join", "find",
        "rfind", "index", "rindex", "count", "format", "isdigit", "isdecimal", "isnumeric",
        "isalpha", "isalnum", "isspace", "islower", "isupper", "isascii", "zfill", "center",
        "ljust",
        "rjust", "partition", "rpartition", "removeprefix", "removesuffix", "expandtabs",
    ]
    private static let dictionaryMethods = ["get", "items", "keys", "values", "copy"]
    private static let listMethods = ["index", "count", "copy"]
    /// The mutating Python list and dictionary methods, which Jinja's immutable sandbox forbids.
    private static let mutatingMethods = [
        "append", "clear", "extend", "insert", "pop", "popitem", "remove", "reverse", "setdefault",
        "sort", "update",
    ]

    static func names(of value: Value) -> [String] {
        switch value {
        case .string: stringMethods
        case .mapping: dictionaryMethods + ["clear", "pop", "popitem", "setdefault", "update"]
        case .list:
            listMethods + [
                "append", "clear", "extend", "insert", "pop", "remove", "reverse", "sort",
            ]
        case .tuple: ["index", "count"]
        default: []
        }
    }

    static func call(
        _ name: String, on value: Value, _ arguments: BoundArguments, _ evaluator: Evaluator
    ) throws(TemplateError) -> Value {
        guard !mutatingMethods.contains(name) else {
            throw .failed(
                "'\(name)' would modify a \(value.typeName), which templates are not allowed to "
                    + "do")
        }
        let operators = Operators(evaluator.budget)
        switch value {
        case .string(let text): return try stringMethod(name, text, arguments, evaluator)
        case .mapping(let mapping):
            return try dictionaryMethod(name, mapping, arguments, evaluator.budget)
        case .list(let items), .tuple(let items):
            guard name != "copy" else { return value }
            guard let wanted = arguments.positional.first else {
                throw .failed("\(name) needs a value")
            }
            if name == "count" {
                var count = 0
                for element in items.all where try operators.areEqual(element, wanted) {
                    count += 1
                }
                return .integer(count)
            }
            guard let position = try operators.index(of: wanted, in: items.all) else {
                throw .failed("\(wanted.brief) is not in the list")
            }
            return .integer(position)
        case .loop(let state):
            if name == "cycle" {
                guard !arguments.positional.isEmpty else { throw .failed("cycle needs values") }
                return arguments.positional[state.index % arguments.positional.count]
            }
            let isSame = try state.seen.map { seen throws(TemplateError) in
                try operators.areEqual(seen, arguments.positional)
            }
            state.seen = arguments.positional
            return .bool(isSame != true)
        default: throw .failed("\(value.typeName) has no method '\(name)'")
        }
    }

    private static func dictionaryMethod(
        _ name: String, _ mapping: Mapping, _ arguments: BoundArguments, _ budget: RenderBudget
    ) throws(TemplateError) -> Value {
        switch name {
        case "get":
            guard let wanted = arguments.positional.first else { throw .failed("get needs a key") }
            if let key = try Key(wanted, budget), let value = mapping[key] { return value }
            return arguments.value("default", 1) ?? .none
        case "items": return try .list(of: mapping.pairs())
        case "keys": return try .list(of: mapping.keys)
        case "values": return try .list(of: mapping.values)
        default: return .mapping(mapping)
        }
    }
}

// MARK: strings

extension Methods {
    static func stringMethod(
        _ name: String, _ text: String, _ arguments: BoundArguments, _ evaluator: Evaluator
    ) throws(TemplateError) -> Value {
        let first = arguments.positional.first
        switch name {
        case "strip", "lstrip", "rstrip":
            return .string(
                Text.stripped(
                    text, first?.text, left: name != "rstrip", right: name != "lstrip"))
        case "upper": return .string(Text.upper(text))
        case "lower", "casefold": return .string(Text.lower(text))
        case "title": return .string(Text.titled(text))
        case "capitalize": return .string(Text.capitalized(text))
        case "swapcase": return .string(Text.swapped(text))
        case "split", "rsplit": return try split(name, text, arguments)
        case "splitlines":
            let keepsEnds = arguments.value("keepends", 0)?.isTrue ?? false
            return try .texts(Text.lines(text, keepsEnds: keepsEnds))
        case "startswith", "endswith":
            guard let first else { throw .failed("\(name) needs a string") }
            let part = bounded(text, arguments)
            return .bool(
                try texts(of: first, name, evaluator.budget).contains {
                    name == "startswith" ? starts(part, with: $0) : ends(part, with: $0)
                })
        case "replace":
            guard let old = arguments.value("old", 0)?.text,
                let new = arguments.value("new", 1)?.text
            else {
                throw .failed("replace takes two strings")
            }
            let limit = arguments.value("count", 2)?.wholeNumber ?? -1
            return .string(
                try Text.replaced(text, old, by: new, limit: limit < 0 ? .max : limit))
        case "join":
            guard let all = try first?.elements(evaluator.budget) else {
                throw .failed("join needs a list")
            }
            var writer = TextWriter()
            for (position, element) in all.enumerated() {
                guard let part = element.text else { throw .failed("join takes strings") }
                if position > 0 { try writer.write(text) }
                try writer.write(part)
            }
            return .string(writer.text)
        case "format":
            return .string(
                try Format(evaluator.budget).braces(text, arguments.positional, arguments.named) {
                    value, name, isItem throws(TemplateError) in
                    let key: Value = Int(name).map { .integer($0) } ?? .string(name)
                    return try isItem
                        ? evaluator.item(key, of: value) : evaluator.attribute(name, of: value)
                })
        default:
            if let result = predicate(text, name) { return .bool(result) }
            return try searchingMethod(name, text, arguments)
        }
    }

    private static func texts(
        of value: Value, _ name: String, _ budget: RenderBudget
    ) throws(TemplateError) -> [String] {
        var all = [value]
        if case .tuple(let items) = value { all = items.all }
        var texts: [String] = []
        for value in all {
            guard let text = value.text else {
                throw .failed("\(name) takes a string, not \(value.typeName)")
            }
            try budget.charge(for: value)
            texts.append(text)
        }
        try budget.charge(all.count)
        return texts
    }

    private static func starts(_ text: String, with part: String) -> Bool {
        text.utf8.starts(with: part.utf8)
    }

    private static func ends(_ text: String, with part: String) -> Bool {
        text.utf8.reversed().starts(with: part.utf8.reversed())
    }

    /// The substring that Python's `startswith(prefix, start, end)` examines, given its optional
    /// bounds.
    private static func bounded(_ text: String, _ arguments: BoundArguments) -> String {
        guard arguments.positional.count > 1 else { return text }
        let all = Text.scalars(text)
        func position(_ index: Int, _ fallback: Int) -> Int {
            guard arguments.positional.indices.contains(index),
                let number = arguments.positional[index].wholeNumber
            else { return fallback }
            return min(max(number < 0 ? number + all.count : number, 0), all.count)
        }
        let start = position(1, 0)
        return Text.string(all[start..<max(start, position(2, all.count))])
    }

    private static func split(
        _ name: String, _ text: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value {
        let limit = arguments.value("maxsplit", 1)?.wholeNumber ?? -1
        let count = limit < 0 ? Int.max : limit
        let parts: [String]
        if let separator = arguments.value("sep", 0)?.text {
            guard !separator.isEmpty else { throw .failed("\(name) needs a non-empty separator") }
            parts =
                name == "split" || limit < 0
                ? try Text.split(text, by: separator, limit: count)
                : try Text.splitFromRight(text, by: separator, limit: count)
        } else {
            parts =
                name == "split" || limit < 0
                ? try Text.words(text, limit: count)
                : try Text.wordsFromRight(text, limit: count)
        }
        return try .texts(parts)
    }

    /// Evaluates a Python string predicate such as `isdigit`. Returns nil if `name` is not one.
    private static func predicate(_ text: String, _ name: String) -> Bool? {
        let all = Text.scalars(text)
        func every(_ holds: (Unicode.Scalar) -> Bool) -> Bool {
            !all.isEmpty && all.allSatisfy(holds)
        }
        func isLetter(_ scalar: Unicode.Scalar) -> Bool {
            switch scalar.properties.generalCategory {
            case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter,
                .otherLetter:
                true
            default: false
            }
        }
        let hasCase = all.contains { $0.properties.isCased }
        switch name {
        case "isdigit":
            return every {
                $0.properties.numericType == .decimal || $0.properties.numericType == .digit
            }
        case "isdecimal": return every { $0.properties.numericType == .decimal }
        case "isnumeric": return every { $0.properties.numericType != nil }
        case "isalpha": return every(isLetter)
        case "isalnum": return every { isLetter($0) || $0.properties.numericType != nil }
        case "isspace": return every(Text.isSpace)
        case "isascii": return all.allSatisfy(\.isASCII)
        case "islower": return hasCase && text.utf8.elementsEqual(Text.lower(text).utf8)
        case "isupper": return hasCase && text.utf8.elementsEqual(Text.upper(text).utf8)
        default: return nil
        }
    }

    /// Evaluates a Python string method that pads, partitions or searches, such as `zfill` or
    /// `find`.
    private static func searchingMethod(
        _ name: String, _ text: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value {
        let width = max(arguments.positional.first?.wholeNumber ?? 0, 0)
        let fill = arguments.positional.dropFirst().first?.text?.unicodeScalars.first ?? " "
        guard width <= 10_000 else { throw .tooLarge("a width of more than 10000") }
        switch name {
        case "zfill":
            let isSigned = text.hasPrefix("-") || text.hasPrefix("+")
            let sign = isSigned ? String(text.prefix(1)) : ""
            let rest = String(text.dropFirst(sign.count))
            return .string(
                sign + Text.padded(rest, to: width - sign.count, with: "0", left: 1, of: 1))
        case "ljust": return .string(Text.padded(text, to: width, with: fill, left: 0, of: 1))
        case "rjust": return .string(Text.padded(text, to: width, with: fill, left: 1, of: 1))
        case "center":
            // Python puts the extra space on the left if the width is odd too.
            let missing = width - text.unicodeScalars.count
            let extra = missing > 0 && missing % 2 == 1 && width % 2 == 1 ? 1 : 0
            let before = missing > 0 ? missing / 2 + extra : 0
            return .string(
                Text.padded(text, to: width, with: fill, left: before, of: max(missing, 1)))
        case "expandtabs": return .string(try Text.replaced(text, "\t", by: "        "))
        default: break
        }
        guard let part = arguments.positional.first?.text else {
            throw .failed("\(name) needs a string")
        }
        switch name {
        case "removeprefix":
            return .string(
                starts(text, with: part)
                    ? String(decoding: text.utf8.dropFirst(part.utf8.count), as: UTF8.self) : text)
        case "removesuffix":
            let isThere = !part.isEmpty && ends(text, with: part)
            return .string(
                isThere
                    ? String(decoding: text.utf8.dropLast(part.utf8.count), as: UTF8.self) : text)
        case "partition", "rpartition":
            guard !part.isEmpty else { throw .failed("\(name) needs a non-empty separator") }
            let isLeft = name == "partition"
            let cut =
                try isLeft
                ? Text.split(text, by: part, limit: 1)
                : Text.splitFromRight(text, by: part, limit: 1)
            let missing = isLeft ? [text, "", ""] : ["", "", text]
            let parts = cut.count == 2 ? [cut[0], part, cut[1]] : missing
            return try .tuple(of: parts.map { .string($0) })
        case "count":
            return .integer(
                try part.isEmpty
                    ? text.unicodeScalars.count + 1 : Text.count(of: part, in: text))
        default:
            let isLeft = !name.hasPrefix("r")
            let cut =
                try isLeft
                ? Text.split(text, by: part, limit: part.isEmpty ? 0 : 1)
                : Text.splitFromRight(text, by: part.isEmpty ? "\u{0}" : part, limit: 1)
            if cut.count == 2 { return .integer(cut[0].unicodeScalars.count) }
            if part.isEmpty { return .integer(isLeft ? 0 : text.unicodeScalars.count) }
            guard name.hasSuffix("find") else {
                throw .failed("\(Value.string(part).brief) is not in the string")
            }
            return .integer(-1)
        }
    }
}
