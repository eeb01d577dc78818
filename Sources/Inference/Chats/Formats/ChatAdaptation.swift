public import JSON

/// Rewrites a chat's messages into a form that the model's chat template accepts.
struct ChatAdaptation {
    let traits: ChatTemplateTraits

    func adapted(_ messages: [JSONValue]) -> [JSONValue] {
        let hasResults = messages.contains { $0.role == "tool" }
        var messages = messages.map(withArgumentsAsObjects)
        if !traits.writesCallIDs { messages = withResultsInOrder(messages) }
        if traits.toolForm == nil { messages = messages.map(withoutTools) }
        if traits.leavesOutCalls { messages = messages.map(withCallsAsText) }
        if traits.wantsSingleCalls { messages = withSingleCalls(messages) }
        if traits.wantsThoughtsAlone { messages = messages.map(withThoughtsAlone) }
        if traits.wantsShortIDs { messages = withShortIDs(messages) }
        if traits.hasSystemOnlyFirst { messages = withSystemFirst(messages) }
        if traits.refusesSystem { messages = withoutSystem(messages) }
        if traits.wantsAlternation { return alternating(messages) }
        return traits.toolForm == nil && hasResults ? joined(messages) : messages
    }

    /// Appends `text` to a chat's leading system message, creating one if needed.
    static func adding(_ text: String, to messages: [JSONValue]) -> [JSONValue] {
        guard let first = messages.first, first.role == "system" else {
            return [.message("system", text)] + messages
        }
        return [first.adding(text, after: "\n\n")] + messages.dropFirst()
    }

    /// Parses tool arguments: clients send a string, but templates expect an object.
    private func withArgumentsAsObjects(_ message: JSONValue) -> JSONValue {
        guard let calls = message["tool_calls"]?.array else { return message }
        let changed = calls.map { call in
            guard let function = call["function"], let text = function["arguments"]?.string else {
                return call
            }
            let parsed =
                text.trimmed.isEmpty
                ? .object(JSONObject()) : try? JSONValue(parsingRequest: Array(text.utf8))
            guard let parsed, parsed.object != nil else { return call }
            return call.with("function", function.with("arguments", parsed))
        }
        return message.with("tool_calls", .array(changed))
    }

    /// Sorts a chat's tool results into the order of their calls, for chat templates that match
    /// them by position instead of by ID.
    private func withResultsInOrder(_ messages: [JSONValue]) -> [JSONValue] {
        var messages = messages
        for (index, message) in messages.enumerated() {
            guard let calls = message["tool_calls"]?.array, calls.count > 1 else { continue }
            let results = messages[(index + 1)...].prefix { $0.role == "tool" }
            let ids = calls.map { $0["id"] }
            let places = results.indices.filter { ids.contains(results[$0]["tool_call_id"]) }
            let sorted = places.sorted { left, right in
                let first = ids.firstIndex(of: results[left]["tool_call_id"]) ?? 0
                let second = ids.firstIndex(of: results[right]["tool_call_id"]) ?? 0
                return first == second ? left < right : first < second
            }
            for (place, other) in zip(places, sorted) { messages[place] = results[other] }
        }
        return messages
    }

    // MARK: templates without tools

    /// Rewrites a message's tool calls or tool result as plain text in `<tool_call>` or
    /// `<tool_response>` tags, for chat templates without tool support.
    private func withoutTools(_ message: JSONValue) -> JSONValue {
        if message.role == "tool" {
            let tags = ["<tool_response>", "</tool_response>"].map { MessageContent($0) }
            return .message("user", [tags[0], message.content, tags[1]].merged(with: "\n"))
        }
        guard let calls = message["tool_calls"]?.array else { return message }
        let texts = calls.map { call in
            var object = JSONObject()
            object.add(call["function"]?["name"] ?? .null, for: "name")
            object.add(call["function"]?["arguments"] ?? .null, for: "arguments")
            return "<tool_call>\n\(JSONValue.object(object).text)\n</tool_call>"
        }
        let parts = [message.content].filter { !$0.isEmpty } + texts.map { MessageContent($0) }
        return .message("assistant", parts.merged(with: "\n"))
    }

    /// Appends a message's tool calls to its text in Python notation, for chat templates that would
    /// otherwise omit them.
    private func withCallsAsText(_ message: JSONValue) -> JSONValue {
        guard let calls = message["tool_calls"]?.array else { return message }
        let texts = calls.map { call in
            let arguments = call["function"]?["arguments"]?.object ?? JSONObject()
            let parts = zip(arguments.keys, arguments.values).map { $0 + "=" + $1.pythonText }
            return (call["function"]?["name"]?.string ?? "")
                + "(" + parts.joined(separator: ", ") + ")"
        }
        return message.adding("[" + texts.joined(separator: ", ") + "]", after: "\n")
    }

    // MARK: templates with restrictions

    /// Gives each tool call its own message, followed by its result, for chat templates that allow
    /// only one call per message.
    private func withSingleCalls(_ messages: [JSONValue]) -> [JSONValue] {
        var result: [JSONValue] = []
        var rest = messages[...]
        while let message = rest.popFirst() {
            guard let calls = message["tool_calls"]?.array, calls.count > 1 else {
                result.append(message)
                continue
            }
            var answers: [JSONValue] = []
            while let next = rest.first, next.role == "tool" {
                answers.append(next)
                rest.removeFirst()
            }
            for (index, call) in calls.enumerated() {
                // Text and reasoning stay with the first call.
                let first = index == 0 ? message : message.withoutWords
                result.append(first.with("tool_calls", .array([call])))
                let place =
                    answers.firstIndex { $0["tool_call_id"] == call["id"] }
                    ?? (answers.isEmpty ? nil : 0)
                // The last call takes the remaining results.
                if index == calls.count - 1 {
                    result += answers
                } else if let place {
                    result.append(answers.remove(at: place))
                }
            }
        }
        return result
    }

    private func withThoughtsAlone(_ message: JSONValue) -> JSONValue {
        guard message["tool_calls"] != nil, message["reasoning_content"] != nil else {
            return message
        }
        return message.with("content", .null)
    }

    /// Renumbers a chat's tool call IDs as nine digits, in order of appearance, for chat templates
    /// that require IDs of that length.
    private func withShortIDs(_ messages: [JSONValue]) -> [JSONValue] {
        var known: [String] = []
        func short(_ id: String) -> JSONValue {
            if !known.contains(id) { known.append(id) }
            let digits = String(1 + (known.firstIndex(of: id) ?? 0))
            return .string(String(repeating: "0", count: max(0, 9 - digits.count)) + digits)
        }
        return messages.map { message in
            if let calls = message["tool_calls"]?.array {
                let changed = calls.map { $0.with("id", short($0["id"]?.string ?? "")) }
                return message.with("tool_calls", .array(changed))
            }
            guard message.role == "tool" else { return message }
            return message.with("tool_call_id", short(message["tool_call_id"]?.string ?? ""))
        }
    }

    /// Merges all system messages into one at the start.
    private func withSystemFirst(_ messages: [JSONValue]) -> [JSONValue] {
        let texts = messages.filter { $0.role == "system" }.map(\.content)
        guard texts.count > 1 || !texts.isEmpty && messages.first?.role != "system" else {
            return messages
        }
        return [.message("system", texts.merged(with: "\n\n"))]
            + messages.filter { $0.role != "system" }
    }

    /// Turns system messages into user messages.
    private func withoutSystem(_ messages: [JSONValue]) -> [JSONValue] {
        messages.map { $0.role == "system" ? $0.with("role", .string("user")) : $0 }
    }

    /// Rewrites a chat for templates that require user and assistant messages to alternate, from a
    /// user message on. They count neither tool calls nor results, and some reject an empty
    /// assistant message, so a short message stands in for each missing turn.
    private func alternating(_ messages: [JSONValue]) -> [JSONValue] {
        let said = messages.filter {
            $0.role != "assistant" || !$0.content.isEmpty || $0["tool_calls"] != nil
        }
        var result: [JSONValue] = []
        var isAssistantsTurn = false
        for var message in joined(said) {
            let isCall = message["tool_calls"] != nil
            if isCall, let last = result.last, last.role == "assistant", last["tool_calls"] == nil {
                // Text just before a call belongs to it, and does not end the assistant's turn.
                let texts = [result.removeLast().content, message.content].filter { !$0.isEmpty }
                message = message.with("content", texts.merged(with: "\n\n").json)
                isAssistantsTurn = true
            }
            if message.role == "user" {
                if isAssistantsTurn { result.append(.message("assistant", "Understood.")) }
                isAssistantsTurn = true
            } else if message.role == "assistant" {
                if !isAssistantsTurn { result.append(.message("user", "Go ahead.")) }
                isAssistantsTurn = isCall
            }
            result.append(message)
        }
        return result
    }

    /// Merges consecutive text messages of the same role.
    private func joined(_ messages: [JSONValue]) -> [JSONValue] {
        var result: [JSONValue] = []
        for message in messages {
            if let last = result.last, last.role == message.role, message.role != "tool",
                last["tool_calls"] == nil, message["tool_calls"] == nil
            {
                let content = [last.content, message.content].merged(with: "\n\n")
                result[result.count - 1] = last.with("content", content.json)
            } else {
                result.append(message)
            }
        }
        return result
    }
}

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
    fileprivate var role: String { self["role"]?.string ?? "" }
    /// A chat message's text and images.
    fileprivate var content: MessageContent { MessageContent(of: self) }

    /// A copy of a chat message with more text at its end, after a separator unless it was empty.
    func adding(_ text: String, after separator: String) -> JSONValue {
        let contents = [content].filter { !$0.isEmpty } + [MessageContent(text)]
        return with("content", contents.merged(with: separator).json)
    }

    /// A copy of a chat message without its text and reasoning, leaving only tool calls.
    fileprivate var withoutWords: JSONValue {
        let message = with("content", .null)
        return self["reasoning_content"] == nil ? message : message.with("reasoning_content", .null)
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
