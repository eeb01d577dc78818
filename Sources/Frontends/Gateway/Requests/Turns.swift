import JSON

/// Builds chat messages from the fragments that some APIs send. Consecutive fragments of one role
/// merge into one message, because many chat templates require roles to alternate.
struct Turns {
    /// One message under construction.
    private struct Turn {
        var role: String
        var texts: [String] = []
        /// The reasoning that preceded the response.
        var thoughts: [String] = []
        var calls: [JSONValue] = []
        /// The ID of the tool call that this result belongs to.
        var callID: String?
        var toolName: String?
    }

    private var turns: [Turn] = []
    /// Tool names by call ID. Some templates need the tool's name in a result.
    private var toolNames: [String: String] = [:]
    /// Tool calls that have no result yet, oldest first.
    private var openCalls: [(id: String, name: String)] = []
    private var callCount = 0

    var isEmpty: Bool { turns.isEmpty }

    mutating func add(_ text: String, by role: String) {
        begin(role)
        turns[turns.count - 1].texts.append(text)
    }

    /// Adds reasoning to the assistant's current message.
    mutating func add(thoughts: String?) {
        guard let thoughts, !thoughts.isEmpty else { return }
        begin("assistant")
        turns[turns.count - 1].thoughts.append(thoughts)
    }

    /// Adds a tool call, generating an ID if it has none. `arguments` is an object or a string of
    /// JSON.
    mutating func add(callOf name: String, id: String, arguments: JSONValue) {
        begin("assistant")
        callCount += 1
        let id = id.isEmpty ? "call_\(callCount)" : id
        toolNames[id] = name
        openCalls.append((id, name))
        turns[turns.count - 1].calls.append(
            .members([
                "id": .string(id), "type": .string("function"),
                "function": .members(["name": .string(name), "arguments": arguments]),
            ]))
    }

    /// Adds a tool result. Without an ID, it belongs to the first unanswered call (of the tool
    /// `name`, if given). Without a name, it takes the call's.
    mutating func add(resultOf id: String, _ text: String, name: String? = nil) {
        let index = openCalls.firstIndex { call in
            id.isEmpty ? name ?? call.name == call.name : call.id == id
        }
        let id = index.map { openCalls.remove(at: $0).id } ?? id
        turns.append(
            Turn(role: "tool", texts: [text], callID: id, toolName: name ?? toolNames[id]))
    }

    private mutating func begin(_ role: String) {
        if turns.last?.role != role { turns.append(Turn(role: role)) }
    }

    var messages: [JSONValue] {
        turns.compactMap { turn in
            let hasThoughtsOnly = turn.texts.isEmpty && turn.calls.isEmpty
            guard turn.thoughts.isEmpty || !hasThoughtsOnly else { return nil }
            var message = JSONObject()
            message.add(.string(turn.role), for: "role")
            let isCallAlone = turn.texts.isEmpty && !turn.calls.isEmpty
            message.add(
                isCallAlone ? .null : .string(turn.texts.joined(separator: "\n")), for: "content")
            if !turn.thoughts.isEmpty {
                let thoughts = turn.thoughts.joined(separator: "\n")
                message.add(.string(thoughts), for: "reasoning_content")
            }
            if !turn.calls.isEmpty { message.add(.array(turn.calls), for: "tool_calls") }
            if let id = turn.callID { message.add(.string(id), for: "tool_call_id") }
            if let name = turn.toolName { message.add(.string(name), for: "name") }
            return .object(message)
        }
    }
}

extension JSONValue {
    /// Builds an object from members with unique names.
    static func members(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        var object = JSONObject()
        for (name, value) in members { object.add(value, for: name) }
        return .object(object)
    }
}
