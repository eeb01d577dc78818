import JSON

/// Rewrites a chat's messages into a form that the model's chat template accepts.
///
/// A message's form does not depend on later turns, so a chat that grows keeps its cached prefix.
struct ChatAdaptation {
    let traits: ChatTemplateTraits

    /// Stands in for a missing user message.
    private static let opening = JSONValue.message("user", "Go ahead.")

    func adapted(_ messages: [JSONValue]) -> [JSONValue] {
        let hasResults = messages.contains { $0.role == "tool" }
        var messages = messages.map(withArgumentsAsObjects)
        if traits.misplacesLateSystem { messages = withLateSystemAsText(messages) }
        if traits.wantsCallsForResults { messages = withoutOrphanResults(messages) }
        if !traits.writesCallIDs { messages = withResultsInOrder(messages) }
        if traits.toolForm == nil { messages = messages.map(withoutTools) }
        if traits.leavesOutCalls { messages = messages.map(withCallsAsText) }
        if traits.wantsSingleCalls { messages = withSingleCalls(messages) }
        if traits.wantsThoughtsAlone { messages = messages.map(withThoughtsAlone) }
        if traits.wantsShortIDs { messages = withShortIDs(messages) }
        if traits.wantsArgumentsAsText { messages = messages.map(withArgumentsAsText) }
        if traits.wantsOneSystem { messages = withOneSystem(messages) }
        if traits.refusesSystem || traits.losesSystemAfterResults && hasResults {
            messages = withoutSystem(messages)
        }
        if traits.wantsUserFirst { messages = withUserFirst(messages) }
        if traits.wantsAlternation {
            messages = alternating(messages)
        } else if traits.toolForm == nil, hasResults {
            messages = joined(messages)
        }
        guard traits.wantsThoughtsAlways else { return messages }
        return messages.map { $0.role == "assistant" ? $0.withThoughts : $0 }
    }

    /// Appends `text` to a chat's leading system message, creating one if needed.
    static func adding(_ text: String, to messages: [JSONValue]) -> [JSONValue] {
        guard let first = messages.first, first.role == "system" else {
            return [.message("system", text)] + messages
        }
        return [first.adding(text, after: "\n\n")] + messages.dropFirst()
    }

    /// Parses tool arguments: clients send a string, but templates expect an object. Agents also
    /// keep calls that were truncated or encoded twice.
    private func withArgumentsAsObjects(_ message: JSONValue) -> JSONValue {
        message.mappingArguments { arguments in
            var value = arguments
            for _ in 0..<2 {
                guard let text = value.string else { break }
                let parsed = try? JSONValue(parsingRequest: Array(text.utf8))
                value = text.trimmed.isEmpty ? .null : parsed ?? value
            }
            if value.object != nil { return value }
            guard value != .null else { return .members([:]) }
            return .members(["invalid_arguments": .string(value.string ?? value.text)])
        }
    }

    private func withArgumentsAsText(_ message: JSONValue) -> JSONValue {
        message.mappingArguments { .string($0.text) }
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
        if message.role == "tool" { return .message("user", message.tagged("tool_response")) }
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

    /// Merges the system messages at the start of a chat into one.
    private func withOneSystem(_ messages: [JSONValue]) -> [JSONValue] {
        let texts = messages.prefix { $0.role == "system" }.map(\.content)
        guard texts.count > 1 else { return messages }
        return [.message("system", texts.merged(with: "\n\n"))] + messages.dropFirst(texts.count)
    }

    /// Keeps each system message in the middle of a chat in its place, as text in `<system>` tags.
    ///
    /// It joins the user message or tool result before it. As a user message of its own, it would
    /// start a new turn, and templates then drop the reasoning of the current one.
    private func withLateSystemAsText(_ messages: [JSONValue]) -> [JSONValue] {
        var result = Array(messages.prefix { $0.role == "system" })
        var notes: [MessageContent] = []
        func place() {
            guard !notes.isEmpty, let last = result.last else { return }
            if last.role == "assistant" {
                result.append(.message("user", notes.merged(with: "\n\n")))
            } else {
                let content = ([last.content] + notes).merged(with: "\n\n")
                result[result.count - 1] = last.with("content", content.json)
            }
            notes = []
        }
        for message in messages.dropFirst(result.count) {
            guard message.role != "system" else {
                if !message.content.isEmpty { notes.append(message.tagged("system")) }
                continue
            }
            // No message may come between a call and its result.
            if message.role != "tool" || result.last?.role != "assistant" { place() }
            result.append(message)
        }
        place()
        return result
    }

    /// Turns each tool result that answers no call just before it into user text. Agents that trim
    /// their history leave such results behind.
    private func withoutOrphanResults(_ messages: [JSONValue]) -> [JSONValue] {
        var (result, orphans): ([JSONValue], [JSONValue]) = ([], [])
        var calls: [JSONValue] = []
        for message in messages {
            guard message.role == "tool" else {
                result += exchange(&orphans, with: []) + [message]
                calls = message["tool_calls"]?.array ?? []
                continue
            }
            let id = message["tool_call_id"]
            if calls.contains(where: { id == nil || $0["id"] == nil || $0["id"] == id }) {
                result.append(message)
            } else {
                orphans.append(withoutTools(message))
            }
        }
        return result + orphans
    }

    /// Inserts the user message that a compacted chat has lost. A chat that opens with the
    /// assistant's greeting and the user's reply needs none.
    private func withUserFirst(_ messages: [JSONValue]) -> [JSONValue] {
        let turns = messages.drop { $0.role == "system" }
        let isGreeting =
            turns.prefix(2).map(\.role) == ["assistant", "user"]
            && turns.first?["tool_calls"] == nil
        guard turns.first?.role != "user", !isGreeting else { return messages }
        return messages[..<turns.startIndex] + [Self.opening] + turns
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
                if !isAssistantsTurn { result.append(Self.opening) }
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
    /// A chat message's content between an opening and a closing tag, each on its own line.
    fileprivate func tagged(_ name: String) -> MessageContent {
        [MessageContent("<\(name)>"), content, MessageContent("</\(name)>")].merged(with: "\n")
    }

    /// A copy of a chat message in which the arguments of each tool call are transformed.
    fileprivate func mappingArguments(_ transform: (JSONValue) -> JSONValue) -> JSONValue {
        guard let calls = self["tool_calls"]?.array else { return self }
        let changed = calls.map { call in
            guard let function = call["function"] else { return call }
            let arguments = transform(function["arguments"] ?? .null)
            return call.with("function", function.with("arguments", arguments))
        }
        return with("tool_calls", .array(changed))
    }
}
