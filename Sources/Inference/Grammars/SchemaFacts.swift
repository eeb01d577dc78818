import JSON
import Primitives

/// A set of JSON types, in which integers are distinct from other numbers.
struct JSONTypes: OptionSet, Hashable, Sendable {
    let rawValue: Int

    static let null = JSONTypes(rawValue: 1)
    static let boolean = JSONTypes(rawValue: 2)
    static let integer = JSONTypes(rawValue: 4)
    static let fraction = JSONTypes(rawValue: 8)
    static let string = JSONTypes(rawValue: 16)
    static let array = JSONTypes(rawValue: 32)
    static let object = JSONTypes(rawValue: 64)
    static let number: JSONTypes = [.integer, .fraction]
    static let all = JSONTypes(rawValue: 127)

    init(rawValue: Int) { self.rawValue = rawValue }

    init(of value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool: self = .boolean
        case .integer: self = .integer
        case .number:
            self = DecimalNumber(value)?.fraction.isEmpty == true ? .integer : .fraction
        case .string: self = .string
        case .array: self = .array
        case .object: self = .object
        }
    }

    init?(named name: String) {
        switch name {
        case "null": self = .null
        case "boolean": self = .boolean
        case "integer": self = .integer
        case "number": self = .number
        case "string": self = .string
        case "array": self = .array
        case "object": self = .object
        default: return nil
        }
    }
}

/// The combined type, value, number and string constraints of all JSON Schema subschemas that apply
/// to one value.
struct SchemaFacts: Sendable {
    var types = JSONTypes.all
    /// The values that a JSON Schema's `enum` and `const` allow, or nil if neither is present.
    var values: [JSONValue]?
    var number = NumberForm()
    var text = TextForm()

    init(_ parts: [SchemaPart]) throws(GrammarError) {
        for part in parts {
            guard part.value != .bool(false) else {
                types = []
                return
            }
            types.formIntersection(try part.types() ?? part.likelyTypes())
            if let values = try part.values() {
                guard values.count * (self.values?.count ?? 0) <= Limits.comparedValueCount else {
                    throw part.error("combines lists of values that are too long")
                }
                self.values = self.values.map { old in
                    old.filter { value in values.contains { $0.isSame(as: value) } }
                }
                self.values = self.values ?? values
            }
            try number.add(part)
            text.add(try part.textForm())
        }
        number.isWhole = !types.contains(.fraction)
    }
}

extension NumberForm {
    init(_ part: SchemaPart) throws(GrammarError) { try add(part) }

    fileprivate mutating func add(_ part: SchemaPart) throws(GrammarError) {
        for isLower in [true, false] {
            let name = isLower ? "minimum" : "maximum"
            let exclusive = isLower ? "exclusiveMinimum" : "exclusiveMaximum"
            // In draft 4, the exclusive keyword is a boolean that modifies the bound.
            let isExclusive = part[exclusive]?.bool ?? false
            if let value = try part.decimal(name) {
                add(Bound(value: value, isExclusive: isExclusive), isLower: isLower)
            }
            if part[exclusive]?.bool == nil, let value = try part.decimal(exclusive) {
                add(Bound(value: value, isExclusive: true), isLower: isLower)
            }
        }
        if let value = try part.decimal("multipleOf") {
            guard let step = NumberStep(value), self.step == nil || self.step == step else {
                throw part.error("uses 'multipleOf' with a number that is not supported")
            }
            self.step = step
        }
    }
}

extension SchemaPart {
    /// The JSON types that a subschema's `type` keyword allows, or nil if it has none.
    func types() throws(GrammarError) -> JSONTypes? {
        guard let value = self["type"] else { return nil }
        var types = self["nullable"]?.bool == true ? JSONTypes.null : []
        for item in value.array ?? [value] {
            guard let name = item.string, let type = JSONTypes(named: name) else {
                throw error("has \(item.kind) as the type, which is not a JSON type")
            }
            types.formUnion(type)
        }
        return types
    }

    /// Infers the JSON type that a subschema without `type` intends, from its other keywords.
    func likelyTypes() -> JSONTypes {
        guard self["enum"] == nil, self["const"] == nil, self["anyOf"] == nil, self["oneOf"] == nil
        else { return .all }
        let words: [(JSONTypes, [String])] = [
            (
                .object,
                [
                    "properties", "required", "additionalProperties", "patternProperties",
                    "propertyNames", "minProperties", "maxProperties",
                ]
            ),
            (.array, ["items", "prefixItems", "minItems", "maxItems", "uniqueItems"]),
            (.string, ["minLength", "maxLength", "pattern", "format"]),
            (
                .number,
                ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]
            ),
        ]
        for (types, names) in words where names.contains(where: { self[$0] != nil }) {
            return types
        }
        return .all
    }

    /// The values that a JSON Schema's `enum` and `const` allow, or nil if neither is present.
    func values() throws(GrammarError) -> [JSONValue]? {
        var values: [JSONValue]?
        if let list = self["enum"] {
            guard let all = list.array else { throw error("has an 'enum' that is not an array") }
            values = all
        }
        if let value = self["const"] {
            values = values?.filter { $0.isSame(as: value) } ?? [value]
        }
        return values
    }

    fileprivate func decimal(_ keyword: String) throws(GrammarError) -> DecimalNumber? {
        guard let value = self[keyword], value != .null else { return nil }
        guard let number = DecimalNumber(value) else {
            throw error("has a '\(keyword)' that is not a number")
        }
        return number
    }

    /// Reads a JSON Schema's string constraints from `pattern`, `format`, `minLength` and
    /// `maxLength`.
    func textForm() throws(GrammarError) -> TextForm {
        var form = TextForm()
        form.minimum = try count("minLength") ?? 0
        form.maximum = try count("maxLength")
        if let pattern = self["pattern"]?.string { form.rules = try rules(pattern) }
        guard let format = self["format"]?.string else { return form }
        do throws(PatternError) {
            if let known = try TextFormat(named: format) { form.formats = [known] }
            return form
        } catch {
            // An unsupported format is ignored if there is also a pattern.
            guard form.rules.isEmpty else { return form }
            throw self.error("uses the format '\(format.prefix(80))', which is not supported")
        }
    }

    /// Parses a JSON Schema's regular expression for string values or property names.
    func rules(_ pattern: String) throws(GrammarError) -> PatternRules {
        do throws(PatternError) {
            return try PatternRules(pattern)
        } catch {
            throw self.error(
                "has the pattern '\(pattern.prefix(80))', which \(error.reason), "
                    + "and that is not supported")
        }
    }
}

extension JSONValue {
    /// Equality as JSON Schema defines it: 1 equals 1.0, and member order is ignored.
    func isSame(as other: JSONValue) -> Bool {
        switch (self, other) {
        case (.integer, .number), (.number, .integer), (.number, .number):
            DecimalNumber(self) == DecimalNumber(other)
        case (.array(let left), .array(let right)):
            left.count == right.count && zip(left, right).allSatisfy { $0.isSame(as: $1) }
        case (.object(let left), .object(let right)):
            left.keys.count == right.keys.count
                && zip(left.keys, left.values).allSatisfy { key, value in
                    right[key].map { value.isSame(as: $0) } ?? false
                }
        default: self == other
        }
    }
}
