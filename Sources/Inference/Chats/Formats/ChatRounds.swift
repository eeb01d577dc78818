import JSON
import Primitives

extension Chat {
    /// The ranges of messages that can be dropped from an overlong chat, oldest first.
    ///
    /// System messages, the last user message and everything from the last assistant message on are
    /// kept. A range runs from one user message to the next. After the last user message, a range
    /// is a tool call with its results. Many chat templates reject any other cut.
    private var oldParts: [Range<Int>] {
        let roles = messages.map { $0["role"]?.string }
        let lastQuestion = roles.lastIndex(of: "user") ?? 0
        var starts: [Int] = []
        for (index, role) in roles.enumerated() {
            let isStart =
                index <= lastQuestion
                ? role == "user" || starts.isEmpty && role != "system"
                : role != "tool" && role != "system"
            if isStart { starts.append(index) }
        }
        return zip(starts, starts.dropFirst()).map { $0..<$1 }.filter {
            !$0.contains(lastQuestion)
        }
    }

    /// Shortens an overlong chat by dropping its oldest turns, at least one, until `byteCount`
    /// bytes of text are gone. Returns nil if nothing can be dropped.
    ///
    /// - Parameter weight: how many bytes of text an image counts as.
    public func withoutOldest(byteCount: Int, weight: (ChatImage) -> Int = { _ in 0 }) -> Chat? {
        var dropped: Set<Int> = []
        var droppedByteCount = 0
        for part in oldParts where dropped.isEmpty || droppedByteCount < byteCount {
            for index in part where messages[index]["role"]?.string != "system" {
                dropped.insert(index)
                droppedByteCount += messages[index].textByteCount
                droppedByteCount += images(in: messages[index]).reduce(0) { $0 + weight($1) }
            }
        }
        guard !dropped.isEmpty else { return nil }
        var chat = self
        chat.messages = messages.indices.filter { !dropped.contains($0) }.map { messages[$0] }
        return chat
    }

    /// The size in bytes of a chat's messages and tool schemas, excluding what the chat template
    /// adds.
    public var textByteCount: Int {
        let tools = toolChoice == .never ? [] : tools
        return messages.reduce(0) { $0 + $1.textByteCount }
            + tools.reduce(0) { $0 + $1.parameters.textByteCount }
    }

    /// Whether a chat ends with a partial response that the model could continue: an assistant
    /// message with text and no tool calls.
    public var hasBegunAnswer: Bool {
        guard messages.count > 1, let last = messages.last, last["role"]?.string == "assistant"
        else { return false }
        return last["tool_calls"] == nil && !(last["content"]?.string ?? "").isEmpty
    }
}

extension AnswerRequest {
    /// Returns an error if the prompt's size alone shows that it exceeds the context. This avoids
    /// tokenizing megabytes, which takes seconds.
    func lengthError(for model: ModelTraits) -> InvalidRequest? {
        let limit = model.contextLength
        guard !cutsLongChats, byteCount / Limits.meanTokenByteCount > limit else { return nil }
        for case .chat(let chat) in prompts {
            let count = chat.textByteCount / Limits.meanTokenByteCount
            if count > limit { return .contextLengthExceeded(tokenCount: count, limit: limit) }
        }
        return nil
    }
}

extension JSONValue {
    /// The total size in bytes of all strings and keys in a JSON value.
    fileprivate var textByteCount: Int {
        switch self {
        case .string(let text): text.utf8.count
        case .array(let values): values.reduce(0) { $0 + $1.textByteCount }
        case .object(let object):
            object.values.reduce(0) { $0 + $1.textByteCount }
                + object.keys.reduce(0) { $0 + $1.utf8.count }
        case .null, .bool, .integer, .number: 0
        }
    }
}
