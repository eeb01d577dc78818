public import JSON
import Primitives

/// Validates JSON values against the subset of JSON Schema that constrained decoding supports.
public struct SchemaValidator: Sendable {
    let document: SchemaDocument
    /// Whether validation ignores JSON Schema's `format` keyword.
    var passesFormats = false
    private var automata: [TextForm: TextAutomaton] = [:]
    private var stepCount = 0

    public init(_ schema: JSONValue) { document = SchemaDocument(schema) }

    init(_ document: SchemaDocument) { self.document = document }

    public mutating func accepts(_ value: JSONValue) throws(GrammarError) -> Bool {
        stepCount = 0
        return try accepts(value, document.root, depth: 0)
    }

    mutating func accepts(
        _ value: JSONValue, _ part: SchemaPart, depth: Int
    ) throws(GrammarError) -> Bool {
        stepCount += 1
        guard depth < Limits.validationDepth, stepCount <= Limits.validationStepCount else {
            throw part.error("recurses too deeply, or has too many alternatives")
        }
        for part in try document.flattened([part]) {
            guard try acceptsAlone(value, part, depth: depth) else { return false }
        }
        return true
    }

    /// Validates a JSON value against one subschema of a JSON Schema, without following `$ref` or
    /// `allOf`.
    ///
    /// - Parameter isListed: whether `enum` and `const` are known to allow the value.
    mutating func acceptsAlone(
        _ value: JSONValue, _ part: SchemaPart, depth: Int, isListed: Bool = false
    ) throws(GrammarError) -> Bool {
        guard part.value != .bool(false) else { return false }
        let type = JSONTypes(of: value)
        if let types = try part.types(), !types.isSuperset(of: type) { return false }
        if !isListed, let values = try part.values(),
            !values.contains(where: { $0.isSame(as: value) })
        {
            return false
        }
        guard try acceptsAlternatives(value, part, depth: depth) else { return false }
        switch value {
        case .null, .bool: return true
        case .integer, .number:
            let form = try NumberForm(part)
            return DecimalNumber(value).map { form.allows($0) } ?? false
        case .string(let text): return try accepts(text, part)
        case .array(let elements): return try accepts(elements, part, depth: depth + 1)
        case .object(let object): return try accepts(object, part, depth: depth + 1)
        }
    }

    private mutating func acceptsAlternatives(
        _ value: JSONValue, _ part: SchemaPart, depth: Int
    ) throws(GrammarError) -> Bool {
        for keyword in ["anyOf", "oneOf"] where part[keyword] != nil {
            var count = 0
            for (index, way) in try part.list(keyword).enumerated() {
                let way = part.part(keyword, "\(index)", way)
                if try accepts(value, way, depth: depth + 1) { count += 1 }
            }
            guard keyword == "anyOf" ? count > 0 : count == 1 else { return false }
        }
        return true
    }

    private mutating func accepts(_ text: String, _ part: SchemaPart) throws(GrammarError) -> Bool {
        var form = try part.textForm()
        if passesFormats { form.formats = [] }
        guard form.allowsLength(of: text) else { return false }
        return try matches(text, form, part)
    }

    /// Whether a string satisfies the JSON Schema `pattern` and `format` constraints in `form`.
    mutating func matches(
        _ text: String, _ form: TextForm, _ part: SchemaPart
    ) throws(GrammarError) -> Bool {
        guard !form.rules.isEmpty || !form.formats.isEmpty else { return true }
        if let known = automata[form] { return known.matches(text) }
        do throws(PatternError) {
            guard let automaton = try form.settled().automaton else { return true }
            automata[form] = automaton
            return automaton.matches(text)
        } catch {
            throw part.error("has a pattern that \(error.reason)")
        }
    }

    private mutating func accepts(
        _ elements: [JSONValue], _ part: SchemaPart, depth: Int
    ) throws(GrammarError) -> Bool {
        guard elements.count >= (try part.count("minItems") ?? 0),
            elements.count <= (try part.count("maxItems") ?? .max)
        else { return false }
        if part["uniqueItems"]?.bool == true {
            for (index, element) in elements.enumerated()
            where elements[..<index].contains(where: { $0.isSame(as: element) }) {
                return false
            }
        }
        let (first, rest) = try part.itemParts()
        for (index, element) in elements.enumerated() {
            guard let item = index < first.count ? first[index] : rest else { continue }
            guard try accepts(element, item, depth: depth) else { return false }
        }
        return true
    }

    private mutating func accepts(
        _ object: JSONObject, _ part: SchemaPart, depth: Int
    ) throws(GrammarError) -> Bool {
        guard object.keys.count >= (try part.count("minProperties") ?? 0),
            object.keys.count <= (try part.count("maxProperties") ?? .max)
        else { return false }
        for name in try part.requiredNames() where object[name] == nil { return false }
        for (key, value) in zip(object.keys, object.values) {
            for member in try part.memberParts(key, &self) {
                guard try accepts(value, member, depth: depth) else { return false }
            }
            if let names = part["propertyNames"] {
                let name = part.part("propertyNames", nil, names)
                guard try accepts(.string(key), name, depth: depth) else { return false }
            }
        }
        return true
    }
}

extension SchemaPart {
    /// The subschemas for a JSON array's leading items (`prefixItems`), and the one for its
    /// remaining items.
    func itemParts() throws(GrammarError) -> (first: [SchemaPart], rest: SchemaPart?) {
        // Before draft 2020-12, `items` could be an array.
        let isOld = self["items"]?.array != nil
        let keyword = isOld ? "items" : "prefixItems"
        var first: [SchemaPart] = []
        for (index, value) in try list(keyword).enumerated() {
            first.append(part(keyword, "\(index)", value))
        }
        let rest = isOld ? "additionalItems" : "items"
        return (first, self[rest].map { part(rest, nil, $0) })
    }

    func requiredNames() throws(GrammarError) -> [String] {
        // Draft 3 had a boolean here, and schemas still use it.
        guard self["required"]?.bool == nil else { return [] }
        var names: [String] = []
        for value in try list("required") {
            guard let name = value.string else {
                throw error("has a 'required' name that is not a string")
            }
            names.append(name)
        }
        return names
    }

    /// The subschemas that a JSON Schema applies to the object property `name`, from `properties`,
    /// `patternProperties` or `additionalProperties`.
    func memberParts(
        _ name: String, _ validator: inout SchemaValidator
    ) throws(GrammarError) -> [SchemaPart] {
        var parts: [SchemaPart] = []
        if let value = try members("properties")?[name] {
            parts.append(part("properties", name, value))
        }
        if let patterns = try members("patternProperties") {
            for (pattern, value) in zip(patterns.keys, patterns.values) {
                let rules = try rules(pattern)
                if try validator.matches(name, TextForm(rules), self) {
                    parts.append(part("patternProperties", pattern, value))
                }
            }
        }
        if parts.isEmpty, let value = self["additionalProperties"] {
            parts.append(part("additionalProperties", nil, value))
        }
        return parts
    }
}
