import JSON

/// A runtime value in a template, covering the Python types that chat templates need.
indirect enum Value {
    /// Jinja's undefined value, which results from a failed lookup, with a description for error
    /// messages.
    case undefined(String)
    case none
    case bool(Bool)
    case integer(Int)
    case number(Double)
    case string(String)
    case list(Elements)
    case tuple(Elements)
    case mapping(Mapping)
    case namespace(Namespace)
    case callable(Callable)
    case loop(LoopState)

    init(_ json: JSONValue) throws(TemplateError) {
        switch json {
        case .null: self = .none
        case .bool(let value): self = .bool(value)
        case .integer(let value): self = .integer(Int(value))
        case .number(let value): self = .number(value)
        case .string(let text): self = .string(text)
        case .array(let all):
            var values: [Value] = []
            for element in all { values.append(try Value(element)) }
            self = try .list(of: values)
        case .object(let object):
            var mapping = Mapping()
            for (key, value) in zip(object.keys, object.values) {
                try mapping.set(key, Value(value))
            }
            self = .mapping(mapping)
        }
    }

    static func list(of all: [Value]) throws(TemplateError) -> Value { .list(try Elements(all)) }

    static func tuple(of all: [Value]) throws(TemplateError) -> Value { .tuple(try Elements(all)) }

    static func texts(_ all: [String]) throws(TemplateError) -> Value {
        try .list(of: all.map { .string($0) })
    }

    /// Whether a template value counts as true in a condition, by Python's rules.
    var isTrue: Bool {
        switch self {
        case .undefined, .none: false
        case .bool(let value): value
        case .integer(let value): value != 0
        case .number(let value): value != 0
        case .string(let text): !text.isEmpty
        case .list(let items), .tuple(let items): !items.all.isEmpty
        case .mapping(let mapping): !mapping.keys.isEmpty
        case .namespace, .callable, .loop: true
        }
    }

    var isUndefined: Bool { if case .undefined = self { true } else { false } }

    /// How deeply containers nest in a template value, which is 0 for a scalar. Mutable objects
    /// count as 0, because they are emptied when rendering ends rather than freed recursively.
    var depth: Int {
        switch self {
        case .list(let items), .tuple(let items): items.depth
        case .mapping(let mapping): mapping.depth
        case .callable(let callable): callable.depth
        default: 0
        }
    }

    /// Whether a Jinja `for` loop can iterate over this value.
    var isIterable: Bool {
        switch self {
        case .undefined, .list, .tuple, .mapping, .string: true
        default: false
        }
    }

    /// The elements that a Jinja `for` loop yields for this value, or nil if it is not iterable. A
    /// string's characters count against the template's step limit.
    func elements(_ budget: RenderBudget) throws(TemplateError) -> [Value]? {
        switch self {
        case .undefined: return []
        case .list(let items), .tuple(let items): return items.all
        case .mapping(let mapping): return mapping.keys
        case .string(let text):
            let count = try count(budget) ?? 0
            try RenderBudget.check(elementCount: count)
            try budget.charge(count / 8)
            return text.unicodeScalars.map { .string(String($0)) }
        default: return nil
        }
    }

    /// The length of a template value: the number of elements that a Jinja `for` loop would yield,
    /// or nil if it is not iterable.
    func count(_ budget: RenderBudget) throws(TemplateError) -> Int? {
        switch self {
        case .undefined: return 0
        case .list(let items), .tuple(let items): return items.all.count
        case .mapping(let mapping): return mapping.keys.count
        case .string(let text):
            try budget.charge(for: self)
            return text.unicodeScalars.count
        default: return nil
        }
    }

    /// Python's name for a template value's type, such as `str` or `dict`, for error messages.
    var typeName: String {
        switch self {
        case .undefined: "undefined"
        case .none: "None"
        case .bool: "bool"
        case .integer: "int"
        case .number: "float"
        case .string: "str"
        case .list: "list"
        case .tuple: "tuple"
        case .mapping: "dict"
        case .namespace: "namespace"
        case .callable: "function"
        case .loop: "loop"
        }
    }

    /// A template value as an integer, with a boolean as 0 or 1. Nil for other types.
    var wholeNumber: Int? {
        switch self {
        case .integer(let value): value
        case .bool(let value): value ? 1 : 0
        default: nil
        }
    }

    var realNumber: Double? {
        if case .number(let value) = self { return value }
        return wholeNumber.map { Double($0) }
    }

    var text: String? { if case .string(let text) = self { text } else { nil } }
}

/// The elements of a list or tuple in a Jinja template, with their nesting depth.
struct Elements {
    let all: [Value]
    /// A template list's nesting depth: one more than that of its deepest element.
    let depth: Int

    init(_ all: [Value]) throws(TemplateError) {
        depth = 1 + all.reduce(0) { max($0, $1.depth) }
        try RenderBudget.check(depth: depth)
        self.all = all
    }
}

/// Jinja's `namespace(...)`, the only object that a template can mutate, even from inside a loop.
final class Namespace {
    var members: Mapping

    init(members: Mapping) { self.members = members }

    func empty() { members = Mapping() }
}

/// A value that a Jinja template can call: a macro, a function, or a method with its receiver.
final class Callable {
    /// The kind of a callable Jinja value, such as a macro or a method, and the state that it
    /// captures.
    enum Kind {
        case macro(Macro, Scope)
        case method(Value, String)
        case function(String)
        case cycler(Cycler, String)
        case joiner(Joiner)
        /// The body of a Jinja `{% call %}` block, which the called macro runs as `caller()`.
        case caller(MacroParameters, [Statement], Scope)
    }

    let kind: Kind
    /// The nesting depth of a callable template value: for a bound method, one more than that of
    /// its receiver, and otherwise 0.
    let depth: Int

    init(_ kind: Kind) throws(TemplateError) {
        self.kind = kind
        if case .method(let receiver, _) = kind { depth = receiver.depth + 1 } else { depth = 0 }
        try RenderBudget.check(depth: depth)
    }
}

/// The state behind the `loop` variable of a Jinja `for` loop.
final class LoopState {
    private(set) var items: [Value]
    let loop: Loop
    let scope: Scope
    let depth: Int
    var index = 0
    /// The arguments of the previous call to Jinja's `loop.changed(...)`, which the next call
    /// compares with its own.
    var seen: [Value]?

    init(items: [Value], loop: Loop, scope: Scope, depth: Int) {
        self.items = items
        self.loop = loop
        self.scope = scope
        self.depth = depth
    }

    func empty() { (items, seen) = ([], nil) }
}

/// A variable scope in a Jinja template. Names that it does not define are looked up in its parent.
final class Scope {
    private var values: [String: Value] = [:]
    private let parent: Scope?
    private let depth: Int

    init(parent: Scope?) throws(TemplateError) {
        self.parent = parent
        depth = (parent?.depth ?? 0) + 1
        try RenderBudget.check(depth: depth)
    }

    func empty() { values = [:] }

    func set(_ name: String, _ value: Value) { values[name] = value }

    func value(_ name: String) -> Value? {
        var scope: Scope? = self
        while let here = scope {
            if let value = here.values[name] { return value }
            scope = here.parent
        }
        return nil
    }
}

/// A dictionary value in a Jinja template. Like Python's, it keeps insertion order.
struct Mapping {
    private(set) var keys: [Value] = []
    private(set) var values: [Value] = []
    private var positions: [Key: Int] = [:]
    /// A template dictionary's nesting depth: one more than that of the deepest key or value added
    /// so far.
    private(set) var depth = 1

    subscript(key: Key) -> Value? { positions[key].map { values[$0] } }
    subscript(name: String) -> Value? { self[Key(name)] }

    mutating func set(_ name: String, _ value: Value) throws(TemplateError) {
        try set(Key(name), .string(name), value)
    }

    /// Sets an entry of a template dictionary. `shown` is the key as a template value, and `key` is
    /// its hashable form.
    mutating func set(_ key: Key, _ shown: Value, _ value: Value) throws(TemplateError) {
        depth = max(depth, 1 + shown.depth, 1 + value.depth)
        try RenderBudget.check(depth: depth)
        if let position = positions[key] {
            values[position] = value
        } else {
            positions[key] = keys.count
            keys.append(shown)
            values.append(value)
        }
    }

    /// A template dictionary's entries as `(key, value)` tuples, like Python's `items()`.
    func pairs() throws(TemplateError) -> [Value] {
        var pairs: [Value] = []
        for (key, value) in zip(keys, values) { pairs.append(try .tuple(of: [key, value])) }
        return pairs
    }
}

/// A dictionary key in hashable form. As in Python, 1, 1.0 and True are the same key.
struct Key: Hashable {
    private var bytes: [UInt8] = []

    init(_ name: String) { append(name) }

    /// Converts a template value to a dictionary key. Returns nil if the value is not hashable in
    /// Python.
    init?(_ value: Value, _ budget: RenderBudget) throws(TemplateError) {
        guard try append(value, budget) else { return nil }
    }

    private mutating func append(_ text: String) {
        bytes += "s\(text.utf8.count):".utf8
        bytes += text.utf8
    }

    private mutating func append(_ value: Value, _ budget: RenderBudget) throws(TemplateError)
        -> Bool
    {
        try budget.charge()
        try budget.charge(for: value)
        switch value {
        case .string(let text): append(text)
        case .none: bytes += "-".utf8
        case .tuple(let items):
            bytes += "t\(items.all.count):".utf8
            for element in items.all {
                guard try append(element, budget) else { return false }
                try RenderBudget.check(byteCount: bytes.count)
            }
        default:
            guard let number = value.realNumber else { return false }
            bytes += "n\(number);".utf8
        }
        return true
    }
}

extension Value {
    /// Converts a template value to text, as Python's `str` does. The result counts against the
    /// template's step limit unless the value is already a string.
    func str(_ budget: RenderBudget) throws(TemplateError) -> String {
        switch self {
        case .undefined: ""
        case .string(let text): text
        default: try repr(budget)
        }
    }

    /// Converts a template value to its Python literal form, as `repr` does.
    func repr(_ budget: RenderBudget) throws(TemplateError) -> String {
        var writer = TextWriter()
        try write(into: &writer, depth: 0)
        try budget.charge(for: .string(writer.text))
        return writer.text
    }

    /// A short description of a template value, for error messages.
    var brief: String {
        switch self {
        case .bool, .integer, .number: plain ?? ""
        case .string(let text): "'" + Text.string(text.unicodeScalars.prefix(80)) + "'"
        default: typeName
        }
    }

    /// The Python `repr` of a simple template value, such as a number or `None`. Nil for strings
    /// and containers.
    private var plain: String? {
        switch self {
        case .undefined: "Undefined"
        case .none: "None"
        case .bool(let value): value ? "True" : "False"
        case .integer(let value): String(value)
        case .number(let value): Self.repr(value)
        case .callable: "<function>"
        case .loop(let state): "<LoopContext \(state.index + 1)/\(state.items.count)>"
        case .string, .list, .tuple, .mapping, .namespace: nil
        }
    }

    /// Writes a template value as Python's `repr` does. The nesting depth is checked here too,
    /// because a Jinja namespace can contain itself.
    private func write(into writer: inout TextWriter, depth: Int) throws(TemplateError) {
        try RenderBudget.check(depth: depth)
        switch self {
        case .string(let text): try Self.quote(text, into: &writer)
        case .list(let items): try Self.write(items.all, "[", "]", into: &writer, depth)
        case .tuple(let items):
            let end = items.all.count == 1 ? ",)" : ")"
            try Self.write(items.all, "(", end, into: &writer, depth)
        case .mapping(let mapping):
            try writer.write("{")
            for (position, (key, value)) in zip(mapping.keys, mapping.values).enumerated() {
                if position > 0 { try writer.write(", ") }
                try key.write(into: &writer, depth: depth + 1)
                try writer.write(": ")
                try value.write(into: &writer, depth: depth + 1)
            }
            try writer.write("}")
        case .namespace(let namespace):
            try writer.write("<Namespace ")
            try Value.mapping(namespace.members).write(into: &writer, depth: depth + 1)
            try writer.write(">")
        default: try writer.write(plain ?? "")
        }
    }

    private static func write(
        _ all: [Value], _ open: String, _ close: String, into writer: inout TextWriter, _ depth: Int
    ) throws(TemplateError) {
        try writer.write(open)
        for (position, element) in all.enumerated() {
            if position > 0 { try writer.write(", ") }
            try element.write(into: &writer, depth: depth + 1)
        }
        try writer.write(close)
    }

    /// Formats a floating-point number as Python's `repr` does: the shortest text that round-trips.
    static func repr(_ value: Double) -> String {
        if value.isNaN { return "nan" }
        if value.isInfinite { return value < 0 ? "-inf" : "inf" }
        let text = value.description
        // Swift switches to exponent notation at about 2^53, and Python at 1e16.
        guard let mark = text.firstIndex(of: "e"), value.magnitude >= 1,
            let exponent = Int(text[text.index(after: mark)...]), exponent < 16
        else { return exponentPadded(text) }
        var digits = text[..<mark].filter { $0 != "." && $0 != "-" }
        let missing = exponent + 1 - digits.count
        if missing >= 0 { digits += String(repeating: "0", count: missing) + ".0" }
        return (value < 0 ? "-" : "") + digits
    }

    /// Pads the exponent of a number in scientific notation to at least two digits, as Python does.
    private static func exponentPadded(_ text: String) -> String {
        guard let mark = text.firstIndex(of: "e") else { return text }
        var mantissa = String(text[..<mark])
        if mantissa.hasSuffix(".0") { mantissa.removeLast(2) }
        let exponent = text[text.index(after: mark)...]
        let digits = exponent.drop { $0 == "-" || $0 == "+" }
        let sign = exponent.hasPrefix("-") ? "-" : "+"
        return mantissa + "e" + sign + (digits.count < 2 ? "0" : "") + digits
    }

    private static func quote(_ text: String, into writer: inout TextWriter) throws(TemplateError) {
        let bytes = text.utf8
        let isDouble = bytes.contains(UInt8(ascii: "'")) && !bytes.contains(UInt8(ascii: "\""))
        let quote: Unicode.Scalar = isDouble ? "\"" : "'"
        try writer.write(quote)
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\", quote:
                try writer.write("\\")
                try writer.write(scalar)
            case "\n": try writer.write("\\n")
            case "\r": try writer.write("\\r")
            case "\t": try writer.write("\\t")
            case _ where isPrintable(scalar): try writer.write(scalar)
            default: try writer.write(escaped(scalar))
            }
        }
        try writer.write(quote)
    }

    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        if scalar == " " { return true }
        switch scalar.properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator,
            .paragraphSeparator, .spaceSeparator:
            return false
        default: return true
        }
    }

    private static func escaped(_ scalar: Unicode.Scalar) -> String {
        let digits = String(scalar.value, radix: 16)
        let (mark, width) =
            scalar.value < 0x100 ? ("x", 2) : scalar.value < 0x10000 ? ("u", 4) : ("U", 8)
        return "\\" + mark + String(repeating: "0", count: width - digits.count) + digits
    }
}
