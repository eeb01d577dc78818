import Chats
import JSON

/// Serializes a response as an Anthropic message, or as the stream of named events that builds one.
struct AnthropicWriter: AnswerWriter {
    let isStream: Bool
    private let chat: Chat
    private let form: ResponseFormat
    private let maximumTokenCount: Int?
    /// Whether the client asked for prompt caching, and so expects `input_tokens` to exclude cached
    /// tokens.
    private let usesCaching: Bool
    /// Whether the client asked for the model's reasoning. If not, reasoning is omitted, because
    /// such clients treat the first content block as the response.
    private let tellsThoughts: Bool
    private let identifier: String
    private var reader: AnswerReader?
    private var model = ""
    private var promptTokenCount = 0
    private var contextLength = Int.max
    private var blocks: [Block] = []
    private var end: AnswerEnd?
    private var hasFailed = false

    /// A content block of an Anthropic message: text, reasoning or a tool call.
    private struct Block: Sendable {
        /// The name of the tool that a content block calls, or nil for a text or reasoning block.
        var toolName: String?
        var isThoughts = false
        /// A content block's text or reasoning so far, or for a tool call, its arguments as JSON.
        var text = ""
    }

    init(
        _ call: GatewayCall, _ chat: Chat, _ request: AnswerRequest, tellsThoughts: Bool,
        usesCaching: Bool, isStream: Bool
    ) {
        self.isStream = isStream
        self.chat = chat
        form = request.form
        maximumTokenCount = request.maximumTokenCount
        self.usesCaching = usesCaching
        self.tellsThoughts = tellsThoughts
        identifier = call.identifier
    }

    var contentType: String {
        isStream ? "text/event-stream; charset=utf-8" : "application/json"
    }

    mutating func write(_ event: AnswerEvent) -> String {
        let body = serialized(event)
        return isStream ? body : ""
    }

    private mutating func serialized(_ event: AnswerEvent) -> String {
        switch event {
        case .began(_, let beginning):
            reader = AnswerReader(chat, form, beginning)
            model = beginning.model.name
            promptTokenCount = beginning.promptTokenCount
            contextLength = beginning.model.contextLength
            return Self.event("message_start") { $0.add("message", message(content: [])) }
        case .prompt, .repaired, .chain, .notice, .reading: return ""
        case .encoding(let progress): return isStream ? progress.comment : ""
        case .text(_, let text, _): return add(reader?.read(text) ?? [])
        case .ended(_, var end):
            let pieces = reader?.finish(&end) ?? []
            self.end = end
            return add(pieces)
        case .failed(let error):
            hasFailed = true
            return "event: error\ndata: \(Anthropic.body(of: error))\n\n"
        }
    }

    func keepalive() -> String { Self.event("ping") }

    mutating func finish() -> String {
        // Clients read the first text block unconditionally, even if the response is empty.
        let empty = blocks.allSatisfy(\.isThoughts) ? begin(Block()) : ""
        guard isStream else { return whole }
        guard !hasFailed else { return "" }
        let last = Self.event("message_delta") { line in
            var delta = JSONLine()
            addStopReason(to: &delta)
            line.addVerification(of: [end])
            line.add("delta", delta)
            line.add("usage", usage)
        }
        return empty + endOfBlock + last + Self.event("message_stop")
    }

    // MARK: blocks

    private mutating func add(_ pieces: [AnswerReader.Piece]) -> String {
        var body = ""
        for piece in pieces {
            switch piece {
            case .thoughts(let text):
                guard tellsThoughts else { continue }
                if blocks.last?.isThoughts != true { body += begin(Block(isThoughts: true)) }
                body += add(text, type: "thinking_delta", name: "thinking")
            case .text(let text):
                if blocks.last.map({ $0.toolName != nil || $0.isThoughts }) ?? true {
                    body += begin(Block())
                }
                body += add(text, type: "text_delta", name: "text")
            case .call(_, let name): body += begin(Block(toolName: name))
            case .arguments(_, let text):
                body += add(text, type: "input_json_delta", name: "partial_json")
            }
        }
        return body
    }

    /// Starts a new content block of the Anthropic message, and returns the stream events that
    /// close the previous block and open this one.
    private mutating func begin(_ block: Block) -> String {
        let end = endOfBlock
        blocks.append(block)
        let index = blocks.count - 1
        return end
            + Self.event("content_block_start") { line in
                line.add("index", index)
                line.add("content_block", content(of: index, input: "{}"))
            }
    }

    private var endOfBlock: String {
        guard !blocks.isEmpty else { return "" }
        return Self.event("content_block_stop") { $0.add("index", blocks.count - 1) }
    }

    private mutating func add(_ text: String, type: String, name: String) -> String {
        let index = blocks.count - 1
        blocks[index].text += text
        return Self.event("content_block_delta") { line in
            var delta = JSONLine()
            delta.add("type", type)
            delta.add(name, text)
            line.add("index", index)
            line.add("delta", delta)
        }
    }

    private func content(of index: Int, input: String) -> JSONLine {
        var line = JSONLine()
        if let name = blocks[index].toolName {
            line.add("type", "tool_use")
            line.add("id", "toolu_\(identifier)_\(index)")
            line.add("name", name)
            line.add("input", raw: input)
        } else if blocks[index].isThoughts {
            line.add("type", "thinking")
            line.add("thinking", blocks[index].text)
            // Reasoning is not signed, but client types require the field.
            line.add("signature", "")
        } else {
            line.add("type", "text")
            line.add("text", blocks[index].text)
        }
        return line
    }

    // MARK: the message

    private var whole: String {
        // Omit tool calls with truncated arguments. The stop reason reports the truncation.
        let indices = blocks.indices.filter { index in
            blocks[index].toolName == nil || JSONText.isObject(blocks[index].text)
        }
        return message(content: indices.map { content(of: $0, input: blocks[$0].text) }).text
    }

    private func message(content: [JSONLine]) -> JSONLine {
        var line = JSONLine()
        line.add("id", "msg_" + identifier)
        line.add("type", "message")
        line.add("role", "assistant")
        line.add("model", model)
        line.add("content", content)
        addStopReason(to: &line)
        line.addVerification(of: [end])
        line.add("usage", usage)
        return line
    }

    private func addStopReason(to line: inout JSONLine) {
        var stopString: String?
        let reason: String?
        switch end?.reason {
        case nil: reason = nil
        case .length:
            let count = end?.tokenCount ?? 0
            let isFull = promptTokenCount + count >= contextLength && count != maximumTokenCount
            reason = isFull ? "model_context_window_exceeded" : "max_tokens"
        case .stop: reason = blocks.contains { $0.toolName != nil } ? "tool_use" : "end_turn"
        case .stopString(let text):
            reason = "stop_sequence"
            stopString = text
        }
        line.add("stop_reason", raw: reason.map(JSONText.quoted) ?? "null")
        line.add("stop_sequence", raw: stopString.map(JSONText.quoted) ?? "null")
    }

    private var usage: JSONLine {
        var line = JSONLine()
        let cachedCount = end?.cachedTokenCount ?? 0
        let readCount = usesCaching ? cachedCount : 0
        line.add("input_tokens", promptTokenCount - readCount)
        line.add("cache_read_input_tokens", readCount)
        line.add("cache_creation_input_tokens", 0)
        // Clients keep an unknown field's first value, so it waits for the final one.
        if end != nil { line.add("cached_tokens", cachedCount) }
        line.add("output_tokens", end?.tokenCount ?? 0)
        if let count = end?.reasoningTokenCount {
            line.add("output_tokens_details", raw: #"{"thinking_tokens":\#(count)}"#)
        }
        return line
    }

    private static func event(_ name: String, fill: (inout JSONLine) -> Void = { _ in }) -> String {
        var line = JSONLine()
        line.add("type", name)
        fill(&line)
        return "event: \(name)\ndata: \(line.text)\n\n"
    }
}
