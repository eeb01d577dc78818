import JSON

/// The messages of a chat, made of the pieces in which some dialects send them. Pieces of one
/// speaker in a row become one message: many chat templates want speakers to take turns.
struct Turns {
    private struct Turn {
        var role: String
        var texts: [String] = []
        /// What the model thought on its way to its answer.
        var thoughts: [String] = []
        var calls: [JSONValue] = []
        /// The call whose result this is.
        var callID: String?
        var toolName: String?
    }

    private var turns: [Turn] = []
    /// Names of the called tools by the ids of the calls; some templates want a result's name.
    private var toolNames: [String: String] = [:]
    /// Calls without a result, the earliest first.
    private var openCalls: [(id: String, name: String)] = []
    private var callCount = 0

    var isEmpty: Bool { turns.isEmpty }

    mutating func add(_ text: String, by role: String) {
        begin(role)
        turns[turns.count - 1].texts.append(text)
    }

    /// What the model thought before what it says next.
    mutating func add(thoughts: String?) {
        guard let thoughts, !thoughts.isEmpty else { return }
        begin("assistant")
        turns[turns.count - 1].thoughts.append(thoughts)
    }

    /// A call that the model made; its arguments are an object or its text. One without an id gets
    /// an id of its own.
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

    /// A tool's result; its name is known from the call where the client doesn't say it. Without an
    /// id it belongs to the first call, of this name if it has one, that has no result yet.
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
    /// An object of these members, no name twice.
    static func members(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        var object = JSONObject()
        for (name, value) in members { object.add(value, for: name) }
        return .object(object)
    }
}
