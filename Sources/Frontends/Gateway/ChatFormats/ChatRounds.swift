import JSON
import Primitives

extension Chat {
    /// Parts that can be left out of a chat that is too long, the oldest first.
    ///
    /// What the system says stays, the user's last message, and all from the last answer on. A part
    /// is what was said from one message of the user to the next, or behind the last one a call
    /// with its results: many chat templates refuse anything else.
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

    /// The chat without its oldest parts, so many that this number of bytes goes with them, and one
    /// at least. Nil where none can go.
    public func withoutOldest(byteCount: Int) -> Chat? {
        var dropped: Set<Int> = []
        var droppedByteCount = 0
        for part in oldParts where dropped.isEmpty || droppedByteCount < byteCount {
            for index in part where messages[index]["role"]?.string != "system" {
                dropped.insert(index)
                droppedByteCount += messages[index].textByteCount
            }
        }
        guard !dropped.isEmpty else { return nil }
        var chat = self
        chat.messages = messages.indices.filter { !dropped.contains($0) }.map { messages[$0] }
        return chat
    }

    /// The bytes of all that the model reads of it, without what its template adds.
    public var textByteCount: Int {
        let tools = toolChoice == .never ? [] : tools
        return messages.reduce(0) { $0 + $1.textByteCount }
            + tools.reduce(0) { $0 + $1.parameters.textByteCount }
    }

    /// Whether the client has begun the answer: the last message is the assistant's, with a text.
    var hasBegunAnswer: Bool {
        guard messages.count > 1, let last = messages.last, last["role"]?.string == "assistant"
        else { return false }
        return last["tool_calls"] == nil && !(last["content"]?.string ?? "").isEmpty
    }
}

extension AnswerRequest {
    /// Why this model can't read the prompt, if its bytes tell that already: turning millions of
    /// them into tokens takes seconds.
    func lengthError(for model: ModelTraits) -> GatewayError? {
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
    /// The bytes of all texts and names in it.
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
