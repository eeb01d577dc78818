public import JSON
import Primitives

/// What a JSON Schema says about one property of an object, for reading a value that is written
/// without quotes. Keywords that constrained decoding does not support are ignored.
public struct PropertySchema: Sendable {
    private var validator: SchemaValidator
    /// The subschemas for an object property, from all alternatives of the object's schema.
    private var parts: [SchemaPart] = []
    private var types = JSONTypes.all
    private var stepCount = 0

    /// Looks up the property `name` in an object's JSON Schema, through references and
    /// alternatives.
    public init(_ name: String, in schema: JSONValue) {
        validator = SchemaValidator(schema)
        types = types(of: validator.document.root, property: name, depth: 0) ?? .all
    }

    /// Whether the JSON Schema allows an object property to be a string.
    public var allowsStrings: Bool { types.contains(.string) }
    /// Whether the JSON Schema allows an object property to be a string and nothing else.
    public var allowsOnlyStrings: Bool { types == .string }

    /// Whether the JSON Schema allows an object property to have this value, as far as can be told
    /// without the object's other properties.
    public func allows(_ value: JSONValue) -> Bool {
        var validator = validator
        return types.isSuperset(of: JSONTypes(of: value))
            && (parts.isEmpty
                || parts.contains { (try? validator.accepts(value, $0, depth: 0)) ?? true })
    }

    /// The JSON types that a subschema allows for a value, or for the value's `property` if one is
    /// given. Nil if the subschema does not mention that property.
    private mutating func types(of part: SchemaPart, property: String?, depth: Int) -> JSONTypes? {
        stepCount += 1
        guard depth < Limits.nestingDepth, stepCount <= Limits.propertyStepCount else { return nil }
        var all: [JSONTypes?] = []
        if let property {
            let own = (try? part.memberParts(property, &validator)) ?? []
            parts += own
            all += own.map { types(of: $0, property: nil, depth: depth + 1) }
        } else {
            all.append(part.value == .bool(false) ? [] : (try? part.types()) ?? part.likelyTypes())
            all.append((try? part.values()).map { JSONTypes($0.map(JSONTypes.init(of:))) })
        }
        var nested = part.subschemas("allOf")
        if let reference = part["$ref"]?.string,
            let target = try? validator.document.resolve(reference, in: part)
        {
            nested.append(target)
        }
        all += nested.map { types(of: $0, property: property, depth: depth + 1) }
        for keyword in ["anyOf", "oneOf"] {
            let ways = part.subschemas(keyword).compactMap {
                types(of: $0, property: property, depth: depth + 1)
            }
            if !ways.isEmpty { all.append(JSONTypes(ways)) }
        }
        let known = all.compactMap { $0 }
        return known.isEmpty ? nil : known.reduce(JSONTypes.all) { $0.intersection($1) }
    }
}

extension SchemaPart {
    /// The subschemas that a JSON Schema keyword such as `anyOf` lists, or none if it is absent.
    func subschemas(_ keyword: String) -> [SchemaPart] {
        (self[keyword]?.array ?? []).enumerated().map { part(keyword, "\($0)", $1) }
    }
}
