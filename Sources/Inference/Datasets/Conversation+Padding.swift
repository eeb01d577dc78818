import JSON

/// A table gives every tool call the keys of all other calls, and every schema those of all other
/// schemas, with null as their value.
extension Conversation {
    /// Removes the nulls in schemas, and the null arguments that their tool does not declare.
    mutating func removeNullPadding() {
        tools = tools.map(Self.withoutNulls)
        messages = messages.map { message in
            guard let calls = message["tool_calls"]?.array else { return message }
            return message.setting("tool_calls", .array(calls.map(withoutPadding)))
        }
    }

    private func withoutPadding(_ call: JSONValue) -> JSONValue {
        guard let function = call["function"], let arguments = function["arguments"] else {
            return call
        }
        let tool = tools.first { $0["function"]?["name"] == function["name"] }
        let kept = Self.withoutNulls(arguments, undeclaredIn: tool?["function"]?["parameters"])
        return call.setting("function", function.setting("arguments", kept))
    }

    /// `default` and `const` may be null on purpose, but only where the schema admits a null.
    private static func withoutNulls(_ schema: JSONValue) -> JSONValue {
        if let all = schema.array { return .array(all.map(withoutNulls)) }
        guard let object = schema.object else { return schema }
        let admitsNull =
            schema["type"]?.string.map { $0 == "null" }
            ?? (schema["anyOf"] != nil || schema["type"]?.array != nil)
        var kept = JSONObject()
        for (key, value) in zip(object.keys, object.values)
        where value != .null || admitsNull && ["default", "const"].contains(key) {
            kept.add(withoutNulls(value), for: key)
        }
        return .object(kept)
    }

    private static func withoutNulls(_ value: JSONValue, undeclaredIn schema: JSONValue?)
        -> JSONValue
    {
        if let all = value.array {
            return .array(all.map { withoutNulls($0, undeclaredIn: schema?["items"]) })
        }
        guard let object = value.object else { return value }
        var kept = JSONObject()
        for (key, member) in zip(object.keys, object.values) {
            let declared = schema?["properties"]?[key]
            guard member != .null || declared != nil else { continue }
            kept.add(withoutNulls(member, undeclaredIn: declared), for: key)
        }
        return .object(kept)
    }
}
