/// Jinja's filters and tests.
extension Evaluator {
    mutating func filter(
        _ value: Value, _ name: String, _ arguments: Arguments, _ scope: Scope
    ) throws(TemplateError) -> Value {
        try filter(value, name, evaluate(arguments, scope))
    }

    /// Applies a Jinja filter, as in `value | name(...)`.
    mutating func filter(_ value: Value, _ name: String, _ arguments: BoundArguments)
        throws(TemplateError)
        -> Value
    {
        try budget.charge(1 + arguments.named.count / 8)
        if let result = try constantTimeFilter(value, name) { return result }
        try budget.charge(for: value, readBy: name)
        var result = try stringFilter(value, name, arguments)
        if case nil = result { result = try valueFilter(value, name, arguments) }
        if case nil = result { result = try listFilter(value, name, arguments) }
        if case nil = result { result = try sortingFilter(value, name, arguments) }
        guard let result else { throw .failed("there is no filter '\(name)'") }
        try budget.charge(for: result)
        return result
    }

    /// Applies a Jinja filter whose cost does not depend on a list's length, such as `first`, or
    /// returns nil for other filters. For a string, `length` counts its characters against the
    /// template's step limit.
    private func constantTimeFilter(
        _ value: Value, _ name: String
    ) throws(TemplateError) -> Value? {
        switch name {
        case "length", "count":
            guard let count = try value.count(budget) else {
                throw .failed("\(value.typeName) has no length")
            }
            return .integer(count)
        case "first":
            if case .string(let text) = value, let first = try character(0, of: text) {
                return first
            }
            return try elements(of: value, name).first
                ?? .undefined("the first item of an empty sequence")
        case "last":
            if case .string(let text) = value, let last = try character(-1, of: text) {
                return last
            }
            return try elements(of: value, name).last
                ?? .undefined("the last item of an empty sequence")
        default: return nil
        }
    }

    // MARK: strings

    private func stringFilter(
        _ value: Value, _ name: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value? {
        func text() throws(TemplateError) -> String { try value.str(budget) }
        switch name {
        case "trim": return .string(Text.stripped(try text(), arguments.value("chars", 0)?.text))
        case "upper": return .string(Text.upper(try text()))
        case "lower": return .string(Text.lower(try text()))
        case "capitalize": return .string(Text.capitalized(try text()))
        case "title": return .string(title(try text()))
        case "string", "safe": return .string(try text())
        case "e", "escape", "forceescape":
            let pairs = [
                ("&", "&amp;"), ("<", "&lt;"), (">", "&gt;"), ("'", "&#39;"), ("\"", "&#34;"),
            ]
            var escaped = try text()
            for (sign, name) in pairs { escaped = try Text.replaced(escaped, sign, by: name) }
            return .string(escaped)
        case "replace":
            guard let old = try arguments.value("old", 0)?.str(budget),
                let new = try arguments.value("new", 1)?.str(budget)
            else { throw .failed("replace takes two strings") }
            let limit = arguments.value("count", 2)?.wholeNumber ?? .max
            return .string(
                try Text.replaced(text(), old, by: new, limit: limit < 0 ? .max : limit))
        case "center":
            let width = arguments.value("width", 0)?.wholeNumber ?? 80
            guard width <= 10_000 else { throw .tooLarge("a width of more than 10000") }
            return try Methods.call(
                "center", on: .string(try text()), BoundArguments(positional: [.integer(width)]),
                self)
        case "indent": return .string(try indented(text(), arguments))
        case "truncate": return .string(try truncated(text(), arguments))
        case "wordcount": return .integer(try Text.words(text()).count)
        case "format":
            let values =
                try arguments.named.isEmpty
                ? .tuple(of: arguments.positional) : mapping(ofNamed: arguments)
            return .string(try Format(budget).percent(text(), values))
        case "urlencode": return .string(urlEncoded(try text()))
        default: return nil
        }
    }

    private func mapping(ofNamed arguments: BoundArguments) throws(TemplateError) -> Value {
        var mapping = Mapping()
        for (name, value) in arguments.named { try mapping.set(name, value) }
        return .mapping(mapping)
    }

    /// Jinja's title case, in which a word starts after a space, a hyphen or an opening bracket.
    private func title(_ text: String) -> String {
        var result = ""
        var word: [Unicode.Scalar] = []
        for scalar in text.unicodeScalars {
            let isBreak = Text.isSpace(scalar) || "-({[<".unicodeScalars.contains(scalar)
            if isBreak {
                result += upperFirst(word)
                word = []
                result.unicodeScalars.append(scalar)
            } else {
                word.append(scalar)
            }
        }
        return result + upperFirst(word)
    }

    private func upperFirst(_ word: [Unicode.Scalar]) -> String {
        Text.upper(Text.string(word.prefix(1))) + Text.lower(Text.string(word.dropFirst()))
    }

    private func indented(_ text: String, _ arguments: BoundArguments) throws(TemplateError)
        -> String
    {
        let width = arguments.value("width", 0) ?? .integer(4)
        let prefix =
            width.text ?? String(repeating: " ", count: min(max(width.wholeNumber ?? 4, 0), 10_000))
        let first = arguments.value("first", 1)?.isTrue ?? false
        let blank = arguments.value("blank", 2)?.isTrue ?? false
        // As in Jinja, a string that ends with a newline has an empty last line.
        let lines = try Text.lines(text + "\n", keepsEnds: false)
        var writer = TextWriter()
        if first { try writer.write(prefix) }
        try writer.write(lines.first ?? "")
        for line in lines.dropFirst() {
            try writer.write("\n")
            if !line.isEmpty || blank { try writer.write(prefix) }
            try writer.write(line)
        }
        return writer.text
    }

    private func truncated(_ text: String, _ arguments: BoundArguments) throws(TemplateError)
        -> String
    {
        let length = arguments.value("length", 0)?.wholeNumber ?? 255
        let cutsWords = arguments.value("killwords", 1)?.isTrue ?? false
        let end = arguments.value("end", 2)?.text ?? "..."
        let leeway = arguments.value("leeway", 3)?.wholeNumber ?? 5
        let endCount = end.unicodeScalars.count
        guard length >= endCount, leeway >= 0 else {
            throw .failed(
                "truncate takes a length of at least \(endCount) and a non-negative leeway")
        }
        let all = Text.scalars(text)
        guard all.count - length > leeway else { return text }
        let kept = Text.string(all.prefix(length - endCount))
        if cutsWords { return kept + end }
        return (try Text.splitFromRight(kept, by: " ", limit: 1).first ?? "") + end
    }

    private func urlEncoded(_ text: String) -> String {
        var result = ""
        for byte in text.utf8 {
            let scalar = Unicode.Scalar(byte)
            let isPlain =
                scalar.isASCII && (scalar.properties.isAlphabetic || ("0"..."9").contains(scalar))
            if isPlain || "_.-~/".unicodeScalars.contains(scalar) {
                result.unicodeScalars.append(scalar)
            } else {
                let digits = String(byte, radix: 16, uppercase: true)
                result += "%" + (digits.count < 2 ? "0" : "") + digits
            }
        }
        return result
    }
}

// MARK: values

/// The Jinja filters that take a single value of any type, such as `default`, `tojson` and `int`.
extension Evaluator {
    func valueFilter(
        _ value: Value, _ name: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value? {
        switch name {
        case "default", "d":
            let isWanted =
                value.isUndefined
                || (arguments.value("boolean", 1)?.isTrue ?? false) && !value.isTrue
            return isWanted ? arguments.value("default_value", 0) ?? .string("") : value
        case "tojson": return .string(try json(value, arguments))
        case "pprint": return .string(try PrettyPrinter.text(of: value, budget))
        case "int":
            let fallback = arguments.value("default", 0) ?? .integer(0)
            if case .number(let number) = value {
                return number.magnitude < 0x1p62 ? .integer(Int(number)) : fallback
            }
            if let number = value.wholeNumber { return .integer(number) }
            let text = Text.stripped(try value.str(budget)).filter { $0 != "_" }
            let base = arguments.value("base", 1)?.wholeNumber ?? 10
            guard (2...36).contains(base) else { return fallback }
            if let number = Int(text, radix: base) { return .integer(number) }
            if let number = Double(text), number.magnitude < 0x1p62 { return .integer(Int(number)) }
            return fallback
        case "float":
            if let number = value.realNumber { return .number(number) }
            return try Double(Text.stripped(value.str(budget))).map { .number($0) }
                ?? arguments.value("default", 0) ?? .number(0)
        case "abs":
            if let number = value.wholeNumber {
                guard number > .min else { throw .failed("an integer overflows 64 bits") }
                return .integer(abs(number))
            }
            guard let number = value.realNumber else { throw .failed("abs takes a number") }
            return .number(number.magnitude)
        case "round": return try rounded(value, arguments)
        case "attr":
            let name = try arguments.value("name", 0)?.str(budget) ?? ""
            if case .mapping = value {
                return Methods.names(of: value).contains(name)
                    ? .callable(try Callable(.method(value, name)))
                    : .undefined(Value.string(name).brief)
            }
            return try attribute(name, of: value)
        default: return nil
        }
    }

    private func rounded(_ value: Value, _ arguments: BoundArguments) throws(TemplateError) -> Value
    {
        guard let number = value.realNumber else { throw .failed("round takes a number") }
        guard number.isFinite else { return .number(number) }
        let digits = min(max(arguments.value("precision", 0)?.wholeNumber ?? 0, -300), 300)
        var scale = 1.0
        for _ in 0..<abs(digits) { scale *= 10 }
        func scaled(_ rule: FloatingPointRoundingRule) -> Double {
            digits < 0
                ? (number / scale).rounded(rule) * scale : (number * scale).rounded(rule) / scale
        }
        switch arguments.value("method", 1)?.text ?? "common" {
        case "ceil": return .number(scaled(.up))
        case "floor": return .number(scaled(.down))
        default:
            if case .integer(let whole) = value {
                return .integer(try Self.rounded(whole, digits))
            }
            if digits < 0 { return .number(scaled(.toNearestOrEven)) }
            let text = Decimals.fixed(number.magnitude, digits)
            return .number((Double(text) ?? 0) * (number < 0 ? -1 : 1))
        }
    }

    /// Rounds an integer to a multiple of a power of ten, with ties to even, for Jinja's `round`
    /// filter with a negative precision.
    private static func rounded(_ whole: Int, _ digits: Int) throws(TemplateError) -> Int {
        guard digits < 0 else { return whole }
        // A 64-bit integer has no more digits than this.
        guard digits >= -18 else { return 0 }
        let unit = (0..<(-digits)).reduce(1) { product, _ in product * 10 }
        let (quotient, rest) = whole.quotientAndRemainder(dividingBy: unit)
        let half = unit / 2
        let isUp =
            rest.magnitude > half || rest.magnitude == half && !quotient.isMultiple(of: 2)
        let nearest = isUp ? quotient + rest.signum() : quotient
        let (rounded, overflow) = nearest.multipliedReportingOverflow(by: unit)
        guard !overflow else { throw .failed("the result of round overflows 64 bits") }
        return rounded
    }

    private func json(_ value: Value, _ arguments: BoundArguments) throws(TemplateError) -> String {
        var style = JSONStyle()
        style.isASCII = arguments.value("ensure_ascii", 0)?.isTrue ?? false
        style.sortsKeys = arguments.value("sort_keys", 3)?.isTrue ?? false
        if let indent = arguments.value("indent", 1) {
            if let count = indent.wholeNumber {
                style.indent = String(repeating: " ", count: min(max(count, 0), 64))
            }
            if let text = indent.text { style.indent = text }
            if style.indent != nil { style.itemSeparator = "," }
        }
        if let separators = arguments.value("separators", 2), try separators.count(budget) == 2,
            let both = try separators.elements(budget)
        {
            style.itemSeparator = try both[0].str(budget)
            style.keySeparator = try both[1].str(budget)
        }
        return try value.json(style, budget)
    }
}

// MARK: lists

extension Evaluator {
    func elements(of value: Value, _ name: String) throws(TemplateError) -> [Value] {
        guard let elements = try value.elements(budget) else {
            throw .failed("'\(name)' can't be applied to \(value.typeName)")
        }
        return elements
    }

    /// Applies a Jinja filter that iterates over all elements of a sequence, such as `join` or
    /// `reverse`. Returns nil for other filters.
    mutating func listFilter(
        _ value: Value, _ name: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value? {
        switch name {
        case "list": return try .list(of: elements(of: value, name))
        case "reverse":
            if case .string(let text) = value {
                return .string(Text.string(text.unicodeScalars.reversed()))
            }
            return try .list(of: elements(of: value, name).reversed())
        case "join": return .string(try joined(value, arguments))
        case "items":
            if value.isUndefined { return try .list(of: []) }
            guard case .mapping(let mapping) = value else { throw .failed("items takes a mapping") }
            return try .list(of: mapping.pairs())
        // As in Python, the arguments are not checked if there are no elements.
        case "map" where !value.isTrue, "select" where !value.isTrue,
            "reject" where !value.isTrue, "selectattr" where !value.isTrue,
            "rejectattr" where !value.isTrue:
            return try .list(of: [])
        case "map": return try .list(of: mapped(elements(of: value, name), arguments))
        case "select", "reject", "selectattr", "rejectattr":
            return try .list(of: selected(elements(of: value, name), name, arguments))
        case "sum":
            var total = arguments.value("start", 1) ?? .integer(0)
            let attribute = arguments.value("attribute", 0)
            for element in try elements(of: value, name) {
                total = try Operators(budget).binary(total, "+", member(attribute, of: element))
            }
            return total
        default: return nil
        }
    }

    private func joined(_ value: Value, _ arguments: BoundArguments) throws(TemplateError) -> String
    {
        let mark = try arguments.value("d", 0)?.str(budget) ?? ""
        let attribute = arguments.value("attribute", 1)
        var writer = TextWriter()
        for (position, element) in try elements(of: value, "join").enumerated() {
            if position > 0 { try writer.write(mark) }
            try writer.write(member(attribute, of: element).str(budget))
        }
        return writer.text
    }

    /// Resolves a Jinja filter's `attribute` argument, a path such as `function.name` or an index,
    /// on one list element. A nil attribute returns the element itself.
    func member(_ attribute: Value?, of element: Value) throws(TemplateError) -> Value {
        guard let attribute else { return element }
        if case .none = attribute { return element }
        guard case .string(let path) = attribute else { return try item(attribute, of: element) }
        try budget.charge(1 + path.utf8.count / 8)
        var value = element
        for part in try Text.split(path, by: ".") {
            let isPlace = !part.isEmpty && part.utf8.allSatisfy { (48...57).contains($0) }
            value = try item(isPlace ? .integer(Int(part) ?? 0) : .string(part), of: value)
        }
        return value
    }

    private mutating func mapped(_ all: [Value], _ arguments: BoundArguments) throws(TemplateError)
        -> [Value]
    {
        var results: [Value] = []
        if let attribute = arguments.named.first(where: { $0.name == "attribute" })?.value {
            let fallback = arguments.named.first { $0.name == "default" }?.value
            for element in all {
                let value = try member(attribute, of: element)
                results.append(value.isUndefined ? fallback ?? value : value)
            }
        } else {
            guard let name = arguments.positional.first?.text else {
                throw .failed("map takes a filter")
            }
            let rest = BoundArguments(
                positional: Array(arguments.positional.dropFirst()), named: arguments.named)
            for element in all { results.append(try filter(element, name, rest)) }
        }
        try budget.charge(all.count)
        return results
    }

    private mutating func selected(
        _ all: [Value], _ name: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> [Value] {
        let looksInside = name.hasSuffix("attr")
        let attribute = looksInside ? arguments.positional.first : nil
        guard !looksInside || attribute != nil else { throw .failed("\(name) takes a name") }
        let rest = arguments.positional.dropFirst(looksInside ? 1 : 0)
        let isWanted = name.hasPrefix("select")
        var results: [Value] = []
        for element in all {
            let value = try member(attribute, of: element)
            let holds = try rest.first.map { first throws(TemplateError) in
                try test(value, first.str(budget), Array(rest.dropFirst()))
            }
            if (holds ?? value.isTrue) == isWanted { results.append(element) }
        }
        try budget.charge(all.count)
        return results
    }
}

// MARK: sorting and grouping

/// The Jinja filters that sort, group and chunk lists.
extension Evaluator {
    mutating func sortingFilter(
        _ value: Value, _ name: String, _ arguments: BoundArguments
    ) throws(TemplateError) -> Value? {
        switch name {
        case "sort":
            let attribute = arguments.value("attribute", 2)
            let isCased = arguments.value("case_sensitive", 1)?.isTrue ?? false
            let isReversed = arguments.value("reverse", 0)?.isTrue ?? false
            return try .list(
                of: sorted(try elements(of: value, name), by: attribute, isCased, isReversed))
        case "dictsort":
            guard case .mapping(let mapping) = value else {
                throw .failed("dictsort takes a mapping")
            }
            let pairs = try mapping.pairs()
            let position = arguments.value("by", 1)?.text == "value" ? 1 : 0
            let isCased = arguments.value("case_sensitive", 0)?.isTrue ?? false
            let isReversed = arguments.value("reverse", 2)?.isTrue ?? false
            return try .list(of: sorted(pairs, by: .integer(position), isCased, isReversed))
        case "min", "max":
            let attribute = arguments.value("attribute", 1)
            let isCased = arguments.value("case_sensitive", 0)?.isTrue ?? false
            var best: (key: Value, element: Value)?
            for element in try elements(of: value, name) {
                let key = try caseFolded(member(attribute, of: element), isCased)
                guard let old = best else {
                    best = (key, element)
                    continue
                }
                let isBetter =
                    try name == "min"
                    ? Operators(budget).precedes(key, old.key)
                    : Operators(budget).precedes(old.key, key)
                if isBetter { best = (key, element) }
            }
            return best?.element ?? .undefined("the \(name) of an empty sequence")
        case "unique":
            let isCased = arguments.value("case_sensitive", 0)?.isTrue ?? false
            let attribute = arguments.value("attribute", 1)
            var seen: Set<Key> = []
            var results: [Value] = []
            for element in try elements(of: value, name) {
                let value = try caseFolded(member(attribute, of: element), isCased)
                guard let key = try Key(value, budget) else {
                    throw .failed("unique can't be applied to \(value.typeName)")
                }
                guard seen.insert(key).inserted else { continue }
                results.append(element)
            }
            return try .list(of: results)
        case "groupby": return try .list(of: grouped(elements(of: value, name), arguments))
        case "batch", "slice":
            return try .list(of: chunked(elements(of: value, name), name, arguments))
        default: return nil
        }
    }

    private func caseFolded(_ value: Value, _ isCased: Bool) throws(TemplateError) -> Value {
        guard !isCased, case .string(let text) = value else { return value }
        try budget.charge(for: value)
        return .string(Text.lower(text))
    }

    private mutating func sorted(
        _ all: [Value], by attribute: Value?, _ isCased: Bool, _ isReversed: Bool
    ) throws(TemplateError) -> [Value] {
        var keyed: [(key: [Value], element: Value)] = []
        for element in all {
            var keys: [Value] = []
            if case .string(let paths)? = attribute {
                try budget.charge(paths.utf8.count)
                for path in try Text.split(paths, by: ",") {
                    keys.append(try caseFolded(member(.string(path), of: element), isCased))
                }
            } else {
                keys = [try caseFolded(member(attribute, of: element), isCased)]
            }
            keyed.append((keys, element))
        }
        try budget.charge(all.count)
        // Use a custom merge sort, because comparisons can throw and the sort must be stable.
        let order = try mergeSorted(Array(keyed.indices)) { left, right throws(TemplateError) in
            let (a, b) = (keyed[left].key, keyed[right].key)
            return try isReversed
                ? Operators(budget).precedes(a, b) : Operators(budget).precedes(b, a)
        }
        return order.map { keyed[$0].element }
    }

    /// A stable merge sort. `isBehind` returns whether its first argument sorts after its second.
    private func mergeSorted(
        _ indices: [Int], _ isBehind: (Int, Int) throws(TemplateError) -> Bool
    ) throws(TemplateError) -> [Int] {
        guard indices.count > 1 else { return indices }
        var left = try mergeSorted(Array(indices[..<(indices.count / 2)]), isBehind)[...]
        var right = try mergeSorted(Array(indices[(indices.count / 2)...]), isBehind)[...]
        var result: [Int] = []
        while let a = left.first, let b = right.first {
            if try isBehind(a, b) {
                result.append(b)
                right.removeFirst()
            } else {
                result.append(a)
                left.removeFirst()
            }
        }
        return result + left + right
    }

    private mutating func grouped(_ all: [Value], _ arguments: BoundArguments) throws(TemplateError)
        -> [Value]
    {
        let attribute = arguments.value("attribute", 0)
        let fallback = arguments.value("default", 1)
        let isCased = arguments.value("case_sensitive", 2)?.isTrue ?? false
        var groups: [(key: Value, shown: Value, members: [Value])] = []
        for element in try sorted(all, by: attribute, isCased, false) {
            var shown = try member(attribute, of: element)
            if shown.isUndefined, let fallback { shown = fallback }
            let key = try caseFolded(shown, isCased)
            if let last = groups.last, try Operators(budget).areEqual(last.key, key) {
                groups[groups.count - 1].members.append(element)
            } else {
                groups.append((key, shown, [element]))
            }
        }
        var pairs: [Value] = []
        for group in groups {
            pairs.append(try .tuple(of: [group.shown, .list(of: group.members)]))
        }
        return pairs
    }

    /// Implements two Jinja filters that split a list: `batch(n)` makes lists of n elements, and
    /// `slice(n)` makes n lists.
    private func chunked(_ all: [Value], _ name: String, _ arguments: BoundArguments)
        throws(TemplateError)
        -> [Value]
    {
        guard let count = arguments.positional.first?.wholeNumber, count > 0, count <= 100_000
        else {
            throw .failed("\(name) takes a number of items")
        }
        try budget.charge(count)
        let fill = arguments.value("fill_with", 1)
        var parts: [Value] = []
        if name == "batch" {
            for start in stride(from: 0, to: all.count, by: count) {
                var part = Array(all[start..<min(start + count, all.count)])
                if let fill, part.count < count {
                    part += Array(repeating: fill, count: count - part.count)
                }
                parts.append(try .list(of: part))
            }
            return parts
        }
        let (size, more) = all.count.quotientAndRemainder(dividingBy: count)
        var start = 0
        for position in 0..<count {
            let end = start + size + (position < more ? 1 : 0)
            var part = Array(all[start..<end])
            if let fill, position >= more, more > 0 { part.append(fill) }
            parts.append(try .list(of: part))
            start = end
        }
        return parts
    }
}

// MARK: tests

extension Evaluator {
    /// Evaluates a Jinja test, as in `value is name(...)`.
    func test(_ value: Value, _ name: String, _ arguments: [Value]) throws(TemplateError) -> Bool {
        if let result = typeTest(value, name) { return result }
        if let sign = Self.comparisons[name] {
            guard let other = arguments.first else {
                throw .failed("the test '\(name)' needs a value")
            }
            return try Operators(budget).compare(value, sign, other)
        }
        switch name {
        case "sameas":
            guard let other = arguments.first else { throw .failed("sameas needs a value") }
            guard value.typeName == other.typeName else { return false }
            return try Operators(budget).areEqual(value, other)
        case "odd", "even", "divisibleby":
            guard let number = value.wholeNumber else {
                throw .failed("the test '\(name)' takes an integer, not \(value.typeName)")
            }
            guard name == "divisibleby" else { return (number % 2 != 0) == (name == "odd") }
            guard let divisor = arguments.first?.wholeNumber, divisor != 0 else {
                throw .failed("divisibleby needs a number")
            }
            return number.remainderReportingOverflow(dividingBy: divisor).partialValue == 0
        case "lower", "upper":
            try budget.charge(for: value)
            let text = try value.str(budget)
            let changed = name == "lower" ? Text.lower(text) : Text.upper(text)
            return hasCase(text) && text.utf8.elementsEqual(changed.utf8)
        case "filter": return Self.filterNames.contains(try value.str(budget))
        case "test":
            let name = try value.str(budget)
            return typeTest(.none, name) != nil || Self.comparisons[name] != nil
        default: throw .failed("there is no test '\(name)'")
        }
    }

    private static let comparisons = [
        "eq": "==", "equalto": "==", "==": "==", "ne": "!=", "!=": "!=", "lt": "<", "lessthan": "<",
        "<": "<", "le": "<=", "<=": "<=", "gt": ">", "greaterthan": ">", ">": ">", "ge": ">=",
        ">=": ">=", "in": "in",
    ]

    private static let filterNames = [
        "abs", "attr", "batch", "capitalize", "center", "count", "d", "default", "dictsort", "e",
        "escape", "first", "float", "forceescape", "format", "groupby", "indent", "int", "items",
        "join", "last", "length", "list", "lower", "map", "max", "min", "pprint", "reject",
        "rejectattr",
        "replace", "reverse", "round", "safe", "select", "selectattr", "slice", "sort", "string",
        "sum", "title", "tojson", "trim", "truncate", "unique", "upper", "urlencode", "wordcount",
    ]

    private func hasCase(_ text: String) -> Bool {
        text.unicodeScalars.contains { $0.properties.isCased }
    }

    /// Evaluates a Jinja type test, such as `is defined` or `is none`. Returns nil if `name` is not
    /// one.
    private func typeTest(_ value: Value, _ name: String) -> Bool? {
        switch name {
        case "defined": return !value.isUndefined
        case "undefined": return value.isUndefined
        case "none":
            guard case .none = value else { return false }
            return true
        case "boolean":
            guard case .bool = value else { return false }
            return true
        case "true":
            guard case .bool(true) = value else { return false }
            return true
        case "false":
            guard case .bool(false) = value else { return false }
            return true
        case "integer":
            guard case .integer = value else { return false }
            return true
        case "float":
            guard case .number = value else { return false }
            return true
        case "number": return value.realNumber != nil
        case "string": return value.text != nil
        case "mapping":
            guard case .mapping = value else { return false }
            return true
        case "iterable":
            guard case .loop = value else { return value.isIterable }
            return true
        case "sequence": return value.isIterable
        case "callable":
            switch value {
            case .callable, .loop: return true
            default: return false
            }
        case "escaped": return false
        default: return nil
        }
    }
}
