import Chats
import JSON
import Transformers

/// Serializes output as a Responses API object, or as the stream of events that builds one. IDs are
/// stable across events.
struct ResponsesWriter: AnswerWriter {
    let isStream: Bool
    private let chat: Chat
    private let request: AnswerRequest
    private let settings: [(name: String, json: String)]
    private let isForCodex: Bool
    private let identifier: String
    private let secondsSince1970: Int
    private var reader: AnswerReader?
    private var beginning: AnswerBeginning?
    private var items: [Item] = []
    private var end: AnswerEnd?
    private var error: GatewayError?
    private var eventCount = 0
    /// The logprobs of generated tokens whose text has not been sent to the client yet.
    private var reports: [TokenReport] = []

    /// An output item of a Responses API response: a message, reasoning or a function call.
    private struct Item: Sendable {
        /// The name of the function that an output item calls, or nil for a message or reasoning.
        var functionName: String?
        /// The tool namespace of the function that an output item calls, or nil if it has none.
        var namespace: String?
        /// Whether an output item calls a custom tool, whose input is plain text.
        var isFreeform = false
        /// Whether a Responses API output item holds the model's reasoning rather than a message.
        var isThoughts = false
        /// An output item's text or reasoning so far, or for a function call, its arguments as
        /// JSON.
        var text = ""
        var reports: [TokenReport] = []
        var status = "in_progress"

        /// The text for a custom tool, as far as the model got. Malformed arguments are passed on
        /// as they are.
        var input: String {
            func parsed(_ bytes: some Sequence<UInt8>) -> String? {
                (try? JSONValue(parsingRequest: Array(bytes)))?["input"]?.string
            }
            if let whole = parsed(text.utf8) { return whole }
            guard status == "incomplete" else { return text }
            // The cut may be inside an escape, which has up to six bytes.
            return (0..<6).compactMap { parsed(text.utf8.dropLast($0) + Array(#""}"#.utf8)) }.first
                ?? ""
        }
    }

    init(
        _ call: GatewayCall, _ chat: Chat, _ request: AnswerRequest,
        settings: [(name: String, json: String)], isStream: Bool
    ) {
        self.request = request
        self.isStream = isStream
        self.chat = chat
        self.settings = settings
        isForCodex = call.headers["originator"]?.lowercased().hasPrefix("codex") == true
        identifier = call.identifier
        secondsSince1970 = call.secondsSince1970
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
            reader = AnswerReader(chat, request.form, beginning)
            self.beginning = beginning
            return keepalive()
        case .prompt, .repaired, .chain, .notice, .reading: return ""
        case .encoding(let progress): return isStream ? progress.comment : ""
        case .text(_, let text, let reports):
            self.reports += reports
            return add(reader?.read(text) ?? [])
        case .ended(_, var end):
            let pieces = reader?.finish(&end) ?? []
            self.end = end
            return add(pieces)
        case .failed(let error):
            self.error = error
            return lifecycle("failed", "failed")
        }
    }

    /// Codex trims its history only after an event. After a status, it repeats the request.
    func streams(_ error: GatewayError) -> Bool {
        isStream && isForCodex && error.code == "context_length_exceeded"
    }

    mutating func keepalive() -> String {
        let created = eventCount == 0 ? lifecycle("created", "in_progress") : ""
        return created + lifecycle("in_progress", "in_progress")
    }

    mutating func finish() -> String {
        guard error == nil else { return "" }
        let isCut = end?.isTruncated == true
        // Clients read the message unconditionally, even if the response is empty.
        let empty = items.allSatisfy(\.isThoughts) ? begin(Item()) : ""
        let rest = empty + endItem(isCut ? "incomplete" : "completed")
        let status = isCut ? "incomplete" : "completed"
        return isStream ? rest + lifecycle(status, status) : response(status).text
    }

    // MARK: items

    private mutating func add(_ pieces: [AnswerReader.Piece]) -> String {
        var body = ""
        for piece in pieces {
            switch piece {
            case .thoughts(let text):
                if items.last?.isThoughts != true { body += begin(Item(isThoughts: true)) }
                body += add(text, "reasoning_text.delta", isText: true)
            case .text(let text):
                if items.last.map({ $0.functionName != nil || $0.isThoughts }) ?? true {
                    body += begin(Item())
                }
                body += add(text, "output_text.delta", isText: true)
            case .call(_, let name):
                let tool = chat.tools.first { $0.name == name }
                body += begin(
                    Item(
                        functionName: tool?.origin?.name ?? name,
                        namespace: tool?.origin?.namespace.name,
                        isFreeform: tool?.isFreeform ?? false))
            case .arguments(_, let text) where items.last?.isFreeform == true:
                items[items.count - 1].text += text
            case .arguments(_, let text):
                body += add(text, "function_call_arguments.delta", isText: false)
            }
        }
        return body
    }

    /// Starts a new Responses API output item, and returns the stream events that close the
    /// previous item and open this one.
    private mutating func begin(_ item: Item) -> String {
        var body = endItem("completed")
        items.append(item)
        let index = items.count - 1
        let shown = json(of: index)
        body += event("output_item.added") { line in
            line.add("output_index", index)
            line.add("item", shown)
        }
        guard item.functionName == nil else { return body }
        let part = part(item)
        return body + eventOfItem("content_part.added", isText: true) { $0.add("part", part) }
    }

    private mutating func add(_ text: String, _ name: String, isText: Bool) -> String {
        let new = isText ? reports : []
        if isText { reports = [] }
        items[items.count - 1].text += text
        items[items.count - 1].reports += new
        let hasReports = isText && !items[items.count - 1].isThoughts
        return eventOfItem(name, isText: isText) { line in
            line.add("delta", text)
            if hasReports { line.add("logprobs", new.map(OpenAI.chatReport)) }
        }
    }

    private mutating func endItem(_ status: String) -> String {
        guard let index = items.indices.last else { return "" }
        items[index].status = status
        let item = items[index]
        var body = ""
        if item.functionName == nil {
            let name = item.isThoughts ? "reasoning_text.done" : "output_text.done"
            body += eventOfItem(name, isText: true) { line in
                line.add("text", item.text)
                guard !item.isThoughts else { return }
                line.add("logprobs", item.reports.map(OpenAI.chatReport))
            }
            let part = part(item)
            body += eventOfItem("content_part.done", isText: true) { $0.add("part", part) }
        } else if item.isFreeform {
            for (name, key) in [("delta", "delta"), ("done", "input")] {
                body += eventOfItem("custom_tool_call_input." + name, isText: false) {
                    $0.add(key, item.input)
                }
            }
        } else {
            body += eventOfItem("function_call_arguments.done", isText: false) { line in
                line.add("name", item.functionName ?? "")
                line.add("arguments", item.text)
            }
        }
        let shown = json(of: index)
        return body
            + event("output_item.done") { line in
                line.add("output_index", index)
                line.add("item", shown)
            }
    }

    private func id(of index: Int) -> String {
        let item = items[index]
        let call = item.isFreeform ? "ctc" : "fc"
        let kind = item.functionName != nil ? call : item.isThoughts ? "rs" : "msg"
        return "\(kind)_\(identifier)_\(index)"
    }

    private func json(of index: Int) -> JSONLine {
        let item = items[index]
        var line = JSONLine()
        line.add("id", id(of: index))
        let call = item.isFreeform ? "custom_tool_call" : "function_call"
        let type = item.functionName != nil ? call : item.isThoughts ? "reasoning" : "message"
        line.add("type", type)
        line.add("status", item.status)
        if let name = item.functionName {
            line.add("call_id", "call_\(identifier)_\(index)")
            line.add("name", name)
            if let namespace = item.namespace { line.add("namespace", namespace) }
            if item.isFreeform {
                line.add("input", item.input)
            } else {
                line.add("arguments", item.text)
            }
        } else {
            if item.isThoughts {
                line.add("summary", raw: "[]")
            } else {
                line.add("role", "assistant")
            }
            line.add("content", item.status == "in_progress" ? [] : [part(item)])
        }
        return line
    }

    private func part(_ item: Item) -> JSONLine {
        var line = JSONLine()
        line.add("type", item.isThoughts ? "reasoning_text" : "output_text")
        line.add("text", item.text)
        guard !item.isThoughts else { return line }
        line.add("annotations", raw: "[]")
        line.add("logprobs", item.reports.map(OpenAI.chatReport))
        return line
    }

    // MARK: events

    private mutating func event(_ name: String, fill: (inout JSONLine) -> Void) -> String {
        guard isStream else { return "" }
        var line = JSONLine()
        line.add("type", "response." + name)
        line.add("sequence_number", eventCount)
        eventCount += 1
        fill(&line)
        return "event: response.\(name)\ndata: \(line.text)\n\n"
    }

    /// Serializes a Responses API stream event about the newest output item. Items have a single
    /// content part, so the content index is always 0.
    private mutating func eventOfItem(
        _ name: String, isText: Bool, fill: (inout JSONLine) -> Void
    ) -> String {
        let index = items.count - 1
        let id = id(of: index)
        return event(name) { line in
            line.add("item_id", id)
            line.add("output_index", index)
            if isText { line.add("content_index", 0) }
            fill(&line)
        }
    }

    private mutating func lifecycle(_ name: String, _ status: String) -> String {
        guard isStream else { return "" }
        let response = response(status)
        return event(name) { $0.add("response", response) }
    }

    // MARK: the response

    private func response(_ status: String) -> JSONLine {
        var line = JSONLine()
        line.add("id", "resp_" + identifier)
        line.add("object", "response")
        line.add("created_at", secondsSince1970)
        let seconds = end.map {
            Int(($0.firstTokenMicroseconds + $0.decodeMicroseconds) / 1_000_000)
        }
        let completedAt = status == "completed" ? seconds.map { secondsSince1970 + $0 } : nil
        line.add("completed_at", raw: completedAt.map(String.init) ?? "null")
        line.add("status", status)
        line.add("error", raw: failure?.text ?? "null")
        let isCut = status == "incomplete"
        line.add("incomplete_details", raw: isCut ? #"{"reason":"max_output_tokens"}"# : "null")
        line.add("model", beginning?.model.name ?? request.model)
        line.add("output", items.indices.map(json))
        for setting in settings { line.add(setting.name, raw: setting.json) }
        let sampling = beginning.map { request.sampling(for: $0.model) } ?? request.sampling
        line.add("temperature", raw: JSONText.number(sampling.temperature))
        line.add("top_p", raw: JSONText.number(sampling.topP))
        line.add("frequency_penalty", raw: JSONText.number(sampling.frequencyPenalty))
        line.add("presence_penalty", raw: JSONText.number(sampling.presencePenalty))
        line.add("usage", raw: usage?.text ?? "null")
        line.addVerification(of: [end])
        return line
    }

    private var failure: JSONLine? {
        guard let error else { return nil }
        var line = JSONLine()
        line.add("code", error.code ?? "server_error")
        line.add("message", error.message)
        return line
    }

    /// Token usage, available once the response ends.
    private var usage: JSONLine? {
        guard let end, let beginning else { return nil }
        var line = JSONLine()
        line.add("input_tokens", beginning.promptTokenCount)
        line.add(
            "input_tokens_details",
            raw: #"{"cached_tokens":\#(end.cachedTokenCount),"cache_write_tokens":0}"#)
        line.add("output_tokens", end.tokenCount)
        line.add("output_tokens_details", raw: #"{"reasoning_tokens":\#(end.reasoningTokenCount)}"#)
        line.add("total_tokens", beginning.promptTokenCount + end.tokenCount)
        return line
    }
}
