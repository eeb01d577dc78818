public import JSON

extension JSONValue {
    /// Builds a JSON object from key-value pairs whose keys are unique.
    public static func members(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        var object = JSONObject()
        for (name, value) in members { object.add(value, for: name) }
        return .object(object)
    }

    public static func message(_ role: String, _ text: String) -> JSONValue {
        message(role, MessageContent(text))
    }

    public static func message(_ role: String, _ content: MessageContent) -> JSONValue {
        var object = JSONObject()
        object.add(.string(role), for: "role")
        object.add(content.json, for: "content")
        return .object(object)
    }

    /// A chat message's role, such as `user` or `assistant`, or an empty string if it has none.
    var role: String { self["role"]?.string ?? "" }
    /// A chat message's text and images.
    var content: MessageContent { MessageContent(of: self) }

    /// A copy of a chat message with more text at its end, after a separator unless it was empty.
    func adding(_ text: String, after separator: String) -> JSONValue {
        let contents = [content].filter { !$0.isEmpty } + [MessageContent(text)]
        return with("content", contents.merged(with: separator).json)
    }

    /// A copy of a chat message without its text and reasoning, leaving only tool calls.
    var withoutWords: JSONValue {
        let message = with("content", .null)
        return self["reasoning_content"] == nil ? message : message.with("reasoning_content", .null)
    }

    /// A copy of a chat message that has a reasoning field, if need be an empty one.
    var withThoughts: JSONValue {
        self["reasoning_content"]?.string == nil ? with("reasoning_content", .string("")) : self
    }

    /// A copy of this JSON object with one member replaced or added.
    public func with(_ name: String, _ value: JSONValue) -> JSONValue {
        var result = JSONObject()
        for (key, old) in zip(object?.keys ?? [], object?.values ?? []) {
            result.add(key == name ? value : old, for: key)
        }
        result.add(value, for: name)
        return .object(result)
    }
}
