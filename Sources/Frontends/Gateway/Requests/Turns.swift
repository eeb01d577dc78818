import Chats
import JSON

/// Builds chat messages from the fragments that some APIs send. Consecutive fragments of one role
/// merge into one message, because many chat templates require roles to alternate.
struct Turns {
    /// A chat message that is being assembled from consecutive fragments of one role.
    private struct Turn {
        var role: String
        var contents: [MessageContent] = []
        /// The fragments of reasoning that preceded an assistant message's text.
        var thoughts: [String] = []
        var calls: [JSONValue] = []
        /// For a tool result message, the ID of the tool call that it answers.
        var callID: String?
        var toolName: String?
    }

    /// Parses the contents of a chat's fragments, and holds their images.
    var reader = ContentReader()
    private var turns: [Turn] = []
    /// The names of a chat's called tools, by call ID. Some chat templates need the tool's name in
    /// a result message.
    private var toolNames: [String: String] = [:]
    /// The tool calls in a chat's history that have no result yet, oldest first.
    private var openCalls: [(id: String, name: String)] = []
    private var callCount = 0

    var isEmpty: Bool { turns.isEmpty }

    /// Who wrote a chat's next fragment by `role`. A user message that directly follows a tool
    /// result counts as the tool's, because agents attach its images and files there.
    func author(of role: String) -> ContentReader.Author {
        let followsResult =
            role == "user"
            && turns.last { $0.role != "user" && $0.role != "system" }?.role == "tool"
        return ContentReader.Author(role: role, isFromTool: role == "tool" || followsResult)
    }

    mutating func add(_ text: String, by role: String) { add(MessageContent(text), by: role) }

    mutating func add(_ content: MessageContent, by role: String) {
        begin(role)
        turns[turns.count - 1].contents.append(content)
    }

    /// Adds reasoning text to the assistant message that is being assembled, starting one if
    /// needed.
    mutating func add(thoughts: String?) {
        guard let thoughts, !thoughts.isEmpty else { return }
        begin("assistant")
        turns[turns.count - 1].thoughts.append(thoughts)
    }

    /// Adds a tool call to the assistant message that is being assembled, generating an ID if it
    /// has none. `arguments` is an object or a string of JSON.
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

    /// Adds a tool result message to the chat. Without an ID, it belongs to the first unanswered
    /// call (of the tool `name`, if given). Without a name, it takes that of the called tool.
    mutating func add(resultOf id: String, _ content: MessageContent, name: String? = nil) {
        let index = openCalls.firstIndex { call in
            id.isEmpty ? name ?? call.name == call.name : call.id == id
        }
        let id = index.map { openCalls.remove(at: $0).id } ?? id
        turns.append(
            Turn(role: "tool", contents: [content], callID: id, toolName: name ?? toolNames[id]))
    }

    private mutating func begin(_ role: String) {
        if turns.last?.role != role { turns.append(Turn(role: role)) }
    }

    var chat: Chat { Chat(messages: messages, images: reader.images) }

    private var messages: [JSONValue] {
        turns.compactMap { turn in
            let hasThoughtsOnly = turn.contents.isEmpty && turn.calls.isEmpty
            guard turn.thoughts.isEmpty || !hasThoughtsOnly else { return nil }
            var message = JSONObject()
            message.add(.string(turn.role), for: "role")
            let isCallAlone = turn.contents.isEmpty && !turn.calls.isEmpty
            message.add(isCallAlone ? .null : turn.contents.lines.json, for: "content")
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
