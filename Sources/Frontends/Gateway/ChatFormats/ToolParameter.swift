import JSON

/// Converts a tool argument written as plain text between tags to JSON, according to its schema.
struct ToolParameter: Hashable, Sendable {
    /// The JSON Schema types that a tool parameter allows. Empty allows any type.
    let types: Set<String>

    init(_ name: String, of tool: Tool?) {
        self.init(schema: tool?.parameters["properties"]?[name])
    }

    init(schema: JSONValue?) { types = schema.map(Self.types) ?? [] }

    /// A tool parameter that the model marked as a string, regardless of the tool's schema.
    static let text = ToolParameter(schema: .members(["type": .string("string")]))

    /// Whether a tool argument can only be a string, and so can be streamed before it is complete.
    var isText: Bool { types == ["string"] }

    /// Converts a tool argument's value from the plain text that the model wrote to JSON.
    func json(_ written: String) -> String {
        let text = written.trimmed
        let names = ["None": "null", "True": "true", "False": "false"]
        let value = names[text] ?? text
        if value == "null", types.isEmpty || types.contains("null") { return value }
        guard !types.contains("string") else { return JSONText.quoted(written) }
        guard let parsed = try? JSONValue(parsing: Array(value.utf8)) else {
            return JSONText.quoted(written)
        }
        return parsed.text
    }

    /// Escapes text for use inside a JSON string, without adding the surrounding quotes.
    static func escaped(_ text: String) -> String {
        String(JSONText.quoted(text).unicodeScalars.dropFirst().dropLast())
    }

    private static func types(of schema: JSONValue) -> Set<String> {
        if let type = schema["type"]?.string { return [type] }
        if let several = schema["type"]?.array { return Set(several.compactMap(\.string)) }
        if let values = schema["enum"]?.array ?? schema["const"].map({ [$0] }) {
            return Set(values.map { $0.string == nil ? "other" : "string" })
        }
        let ways = (schema["anyOf"] ?? schema["oneOf"])?.array ?? []
        return ways.reduce(into: []) { $0.formUnion(types(of: $1)) }
    }
}

extension String {
    /// The string without leading and trailing whitespace.
    var trimmed: String {
        let scalars = unicodeScalars
        guard let first = scalars.firstIndex(where: { !$0.properties.isWhitespace }),
            let last = scalars.lastIndex(where: { !$0.properties.isWhitespace })
        else { return "" }
        return String(scalars[first...last])
    }
}

extension JSONValue {
    /// This value serialized as JSON with spaces after separators, the style that models have seen
    /// most.
    var text: String { JSONText.of(self, isSpaced: true) }
}
