import JSON

extension JSONValue {
    /// Builds an object, leaving out the members that are nil.
    static func of(_ members: KeyValuePairs<String, JSONValue?>) -> JSONValue {
        var object = JSONObject()
        for case (let name, let value?) in members { object.add(value, for: name) }
        return .object(object)
    }

    /// An object's member, unless it is null. Tables exported as JSON have nulls for empty cells.
    func given(_ name: String) -> JSONValue? { self[name].flatMap { $0 == .null ? nil : $0 } }

    /// Whether the value is one of the ways to write an empty cell.
    var isMissing: Bool {
        self == .null || self == .array([]) || string?.isBlank == true || number?.isNaN == true
    }

    /// A copy of an object with one member replaced or added.
    func setting(_ name: String, _ value: JSONValue) -> JSONValue {
        var object = object ?? JSONObject()
        object.set(value, for: name)
        return .object(object)
    }

    /// A copy with every nested string transformed. Keys stay as they are.
    func mappingStrings(_ transform: (String) -> String) -> JSONValue {
        switch self {
        case .string(let text): return .string(transform(text))
        case .array(let all): return .array(all.map { $0.mappingStrings(transform) })
        case .object(let object):
            var result = JSONObject()
            for (key, value) in zip(object.keys, object.values) {
                result.add(value.mappingStrings(transform), for: key)
            }
            return .object(result)
        default: return self
        }
    }

    /// Calls `body` with every nested string.
    func forEachString(_ body: (String) -> Void) {
        if let string { body(string) }
        for value in array ?? object?.values ?? [] { value.forEachString(body) }
    }

    /// All nested strings, one after another.
    var joinedStrings: String {
        var text = ""
        forEachString { text += $0 }
        return text
    }

    /// The value's type for a message, such as `a list`.
    var typeName: String {
        switch self {
        case .null: "null"
        case .bool: "a Boolean"
        case .integer, .number: "a number"
        case .string: "a string"
        case .array: "a list"
        case .object: "an object"
        }
    }
}
