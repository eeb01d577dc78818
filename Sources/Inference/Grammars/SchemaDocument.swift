import JSON
import Primitives

/// A subschema of a JSON Schema, which is an object or a boolean, and its location in the document.
struct SchemaPart: Hashable, Sendable {
    /// A subschema's location in its JSON Schema document, as a JSON Pointer.
    let path: String
    let value: JSONValue
    /// Whether the schema compiler has already picked one alternative of this subschema's `anyOf`
    /// or `oneOf`, and so ignores that keyword from then on.
    var hasChosenAny = false
    var hasChosenOne = false
    /// Whether this subschema's `$ref` and `allOf` have already been expanded into separate
    /// subschemas.
    var isFlat = false

    subscript(keyword: String) -> JSONValue? {
        if isFlat && (keyword == "$ref" || keyword == "allOf") { return nil }
        if keyword == "anyOf" && hasChosenAny || keyword == "oneOf" && hasChosenOne { return nil }
        return value[keyword]
    }

    /// Returns the nested JSON Schema subschema under a keyword, such as `properties`, and
    /// optionally under a name or index within it.
    func part(_ keyword: String, _ name: String? = nil, _ value: JSONValue) -> SchemaPart {
        var path = path + "/" + keyword
        if let name { path += "/" + Self.escaped(name) }
        return SchemaPart(path: path, value: value)
    }

    private static func escaped(_ name: String) -> String {
        var text = ""
        for character in name {
            text += character == "~" ? "~0" : character == "/" ? "~1" : String(character)
        }
        return text
    }

    static func == (left: SchemaPart, right: SchemaPart) -> Bool {
        left.path == right.path && left.hasChosenAny == right.hasChosenAny
            && left.hasChosenOne == right.hasChosenOne && left.isFlat == right.isFlat
    }

    func hash(into hasher: inout Hasher) { hasher.combine(path) }

    func error(_ reason: String) -> GrammarError {
        GrammarError("The schema \(reason), at \(path).")
    }
}

/// A complete JSON Schema, within which references are resolved.
struct SchemaDocument: Sendable {
    let root: SchemaPart

    init(_ schema: JSONValue) { root = SchemaPart(path: "#", value: schema) }

    /// Resolves a JSON Schema `$ref` to the subschema that it points to in the same document.
    func resolve(_ reference: String, in part: SchemaPart) throws(GrammarError) -> SchemaPart {
        guard reference.first == "#" else {
            throw part.error("refers to another document, '\(reference.prefix(80))'")
        }
        let pointer = reference.dropFirst().percentDecoded
        var value = root.value
        for name in pointer.split(separator: "/", omittingEmptySubsequences: false).dropFirst() {
            let key = Self.unescaped(name)
            guard let next = value[key] ?? Int(key).flatMap({ value.element($0) }) else {
                throw part.error("refers to '\(reference.prefix(80))', which does not exist")
            }
            value = next
        }
        guard pointer.isEmpty || pointer.first == "/" else {
            return try anchored(String(pointer), in: part)
        }
        return SchemaPart(path: "#" + pointer, value: value)
    }

    private func anchored(_ name: String, in part: SchemaPart) throws(GrammarError) -> SchemaPart {
        for keyword in ["$defs", "definitions"] {
            guard let parts = root.value[keyword]?.object else { continue }
            for (key, value) in zip(parts.keys, parts.values) where value["$anchor"]?.string == name
            {
                return root.part(keyword, key, value)
            }
        }
        throw part.error("refers to '#\(name.prefix(80))', which does not exist")
    }

    private static func unescaped(_ name: Substring) -> String {
        let parts = name.split(separator: "~1", omittingEmptySubsequences: false)
        let slashes = parts.joined(separator: "/")
        return slashes.split(separator: "~0", omittingEmptySubsequences: false)
            .joined(separator: "~")
    }

    /// Expands JSON Schema's `$ref` and `allOf` into a flat list of subschemas that all apply to a
    /// value, dropping those without constraints.
    func flattened(_ parts: [SchemaPart]) throws(GrammarError) -> [SchemaPart] {
        var result: [SchemaPart] = []
        var kept: Set<SchemaPart> = []
        var seen: Set<SchemaPart> = []
        var pending = Array(parts.reversed())
        while let part = pending.popLast() {
            guard seen.insert(part).inserted else { continue }
            guard seen.count <= Limits.schemaPartCount else {
                throw part.error(
                    "has more than \(Limits.schemaPartCount) subschemas that apply to one value")
            }
            guard part.value != .bool(true) else { continue }
            guard let object = part.value.object else {
                guard part.value == .bool(false) else {
                    throw part.error("has \(part.value.kind) instead of an object")
                }
                result.append(part)
                continue
            }
            try part.checkKeywords()
            var added: [SchemaPart] = []
            if let reference = part["$ref"] {
                guard let text = reference.string else {
                    throw part.error("has a '$ref' that is not a string")
                }
                added.append(try resolve(text, in: part))
            }
            if object.keys.contains(where: {
                SchemaKeywords.constraints.contains($0) && part[$0] != nil
            }) {
                var flat = part
                flat.isFlat = true
                if kept.insert(flat).inserted { result.append(flat) }
            }
            for (index, value) in try part.list("allOf").enumerated() {
                added.append(part.part("allOf", "\(index)", value))
            }
            pending += added.reversed()
        }
        return result
    }
}

/// Classifies the keywords of JSON Schema as supported constraints or as unsupported.
enum SchemaKeywords {
    static let constraints: Set<String> = [
        "type", "enum", "const", "anyOf", "oneOf", "nullable", "properties", "required",
        "additionalProperties", "patternProperties", "propertyNames", "minProperties",
        "maxProperties", "items", "prefixItems", "additionalItems", "minItems", "maxItems",
        "uniqueItems", "minLength", "maxLength", "pattern", "format", "minimum", "maximum",
        "exclusiveMinimum", "exclusiveMaximum", "multipleOf",
    ]

    /// The JSON Schema keywords that constrained decoding rejects, because they affect validity but
    /// can't be expressed by an automaton of reasonable size.
    static let refused: Set<String> = [
        "not", "if", "then", "else", "contains", "minContains", "maxContains", "dependentRequired",
        "dependentSchemas", "dependencies", "$dynamicRef", "$recursiveRef", "extends", "disallow",
    ]
}

extension SchemaPart {
    /// Throws if a subschema uses an unsupported JSON Schema keyword that affects validity. Unknown
    /// keywords are ignored as annotations, as the standard specifies.
    fileprivate func checkKeywords() throws(GrammarError) {
        guard let object = value.object else { return }
        for key in object.keys where SchemaKeywords.refused.contains(key) {
            throw error("uses '\(key)', which is not supported")
        }
        for key in ["unevaluatedProperties", "unevaluatedItems"] {
            // The grammar generates only what the schema names, so `false` is always satisfied.
            if let value = object[key], value.bool == nil {
                throw error("uses '\(key)', which is not supported")
            }
        }
    }

    /// Reads a JSON Schema keyword whose value is an array. Returns an empty array if it is absent.
    func list(_ keyword: String) throws(GrammarError) -> [JSONValue] {
        guard let value = self[keyword], value != .null else { return [] }
        guard let list = value.array else { throw error("has a '\(keyword)' that is not an array") }
        return list
    }

    /// Reads a JSON Schema keyword whose value is an object of subschemas, such as `properties`.
    /// Returns nil if it is absent.
    func members(_ keyword: String) throws(GrammarError) -> JSONObject? {
        guard let value = self[keyword], value != .null else { return nil }
        guard let object = value.object else {
            throw error("has a '\(keyword)' that is not an object")
        }
        return object
    }

    /// Reads a JSON Schema keyword whose value is a non-negative integer, such as `minLength`.
    /// Returns nil if it is absent.
    func count(_ keyword: String) throws(GrammarError) -> Int? {
        guard let value = self[keyword], value != .null else { return nil }
        guard let count = value.integer, count >= 0 else {
            throw error("has a '\(keyword)' that is not a non-negative integer")
        }
        return min(count, Int(Int32.max))
    }
}

extension JSONValue {
    func element(_ index: Int) -> JSONValue? {
        guard let array, array.indices.contains(index) else { return nil }
        return array[index]
    }
}
