import JSON
import Tables

/// Reads OpenAI's and ShareGPT's messages into the form that the server gives a chat template.
/// Each assistant message also gets a `weight`: 1 to learn it, or 0 if it is only context.
enum MessageReader {
    private static let weightNames = ["weight", "train", "training", "loss", "loss_weight"]
    private static let reasoningNames = ["reasoning_content", "reasoning", "thinking"]
    private static let knownNames = Set(
        weightNames + reasoningNames + [
            "role", "from", "content", "value", "refusal", "tool_calls", "function_call", "name",
            "tool_call_id", "images",
        ])

    /// The fields of each message in a list that are not read.
    static func unknownFields(in list: JSONValue) -> [[(String, JSONValue)]] {
        (parsedIfString(list).array ?? []).compactMap(\.object).map { message in
            zip(message.keys, message.values).filter { !knownNames.contains($0) && $1 != .null }
        }
    }

    static func isMessage(_ value: JSONValue) -> Bool {
        value["role"] != nil && value["content"] != nil
            || value["from"] != nil && value["value"] != nil
    }

    static func message(_ role: String, _ text: String, isLearned: Bool = true) -> JSONValue {
        .of([
            "role": .string(role), "content": .string(text),
            "weight": role == "assistant" ? .integer(isLearned ? 1 : 0) : nil,
        ])
    }

    /// Reads the list of messages in the field `name`.
    static func messages(
        _ list: JSONValue, named name: String, areLearned: Bool = true
    ) throws(Problem) -> [JSONValue] {
        guard let all = parsedIfString(list).array else {
            throw Problem("'\(name)' is \(list.typeName).", "Write it as a list of messages.")
        }
        var messages: [JSONValue] = []
        for (index, value) in all.enumerated() {
            do {
                messages.append(try message(value, isLearned: areLearned))
            } catch {
                throw Problem(
                    "Message \(index + 1) of '\(name)' \(error.cause)", error.remedy)
            }
        }
        return messages
    }

    /// Reads tool definitions, with or without OpenAI's wrapper, and returns them with it.
    static func tools(_ list: JSONValue) throws(Problem) -> [JSONValue] {
        if list.string?.isBlank == true { return [] }
        let problem = Problem(
            "'tools' is not a list of functions.",
            "Give each tool a 'name', and a JSON Schema as its 'parameters'.")
        guard let all = parsedIfString(list).array else { throw problem }
        var tools: [JSONValue] = []
        for tool in all {
            let function = tool.given("function") ?? tool
            let parameters = function.given("parameters").map(parsedIfString)
            guard let name = function["name"], name.string?.isEmpty == false,
                parameters.map({ $0.object != nil }) ?? true
            else { throw problem }
            let definition = JSONValue.of([
                "name": name, "description": function.given("description"),
                "parameters": parameters,
            ])
            tools.append(.of(["type": .string("function"), "function": definition]))
        }
        return tools
    }

    /// Tables often store nested values as strings of JSON.
    private static func parsedIfString(_ value: JSONValue) -> JSONValue {
        value.string.flatMap { try? JSONValue(parsing: Array($0.utf8)) } ?? value
    }

    private static let roles = [
        "system": "system", "developer": "system", "user": "user", "human": "user",
        "assistant": "assistant", "gpt": "assistant", "chatgpt": "assistant", "bot": "assistant",
        "model": "assistant", "function_call": "assistant", "tool": "tool", "function": "tool",
        "observation": "tool", "function_response": "tool", "ipython": "tool",
    ]

    /// The causes of its problems lack their subject, the message.
    private static func message(_ value: JSONValue, isLearned: Bool) throws(Problem) -> JSONValue {
        guard let written = (value.given("role") ?? value.given("from"))?.string else {
            throw Problem("has no role.", "Write it as an object with 'role' and 'content'.")
        }
        let spelling = written.lowercased().filter { $0 != " " }
        guard let role = roles[spelling] else {
            throw Problem(
                "has the unknown role \(quoted(written)).", "Use system, user, assistant or tool.")
        }
        guard value["images"]?.array?.isEmpty ?? true, value.given("audio") == nil else {
            throw media
        }
        var content = value.given("content") ?? value.given("value") ?? value.given("refusal")
        var listed = value.given("tool_calls") ?? value.given("function_call")
        if spelling == "function_call" { (listed, content) = (content, nil) }
        let calls = role == "assistant" ? try calls(listed) : []
        guard content != nil || role == "tool" || !calls.isEmpty else {
            throw Problem("has no content.", "Add its text, or remove it.")
        }
        let text = try text(content, isFromTool: role == "tool")
        let reasoning = reasoningNames.lazy
            .compactMap { value[$0]?.string }.first { !$0.isEmpty }
        let isLearned = role == "assistant" && isLearned ? try hasWeight(value) : false
        guard !isLearned || !text.isBlank || !calls.isEmpty else {
            throw Problem("is an empty response.", "Add its text, or remove it.")
        }
        return .of([
            "role": .string(role),
            "content": content == nil && !calls.isEmpty ? .null : .string(text),
            "tool_calls": calls.isEmpty ? nil : .array(calls),
            "name": value["name"]?.string.map(JSONValue.string),
            "tool_call_id": value["tool_call_id"]?.string.map(JSONValue.string),
            "reasoning_content": reasoning.map(JSONValue.string),
            "weight": role == "assistant" ? .integer(isLearned ? 1 : 0) : nil,
        ])
    }

    private static let media = Problem("has an image, audio or a file.", Problem.media.remedy)

    /// Reads OpenAI's `weight`, or the flag that other trainers use in its place.
    private static func hasWeight(_ message: JSONValue) throws(Problem) -> Bool {
        for name in weightNames {
            guard let value = message.given(name) else { continue }
            if let flag = value.bool { return flag }
            guard value.number == 0 || value.number == 1 else {
                throw Problem(
                    "has a '\(name)' other than 0 or 1.",
                    "Use 1 to learn a response and 0 to skip it.")
            }
            return value.number == 1
        }
        return true
    }

    /// Reads a message's content. The texts of several parts are joined by newlines, as in serving.
    private static func text(_ content: JSONValue?, isFromTool: Bool) throws(Problem) -> String {
        guard let content else { return "" }
        if let text = content.asText { return text }
        let parts = content.array ?? []
        let hasParts = !parts.isEmpty && parts.allSatisfy { $0["type"]?.string != nil }
        if isFromTool, !hasParts { return JSONText.of(content, isSpaced: true) }
        let wrong = Problem(
            "has content that is not text.", "Write it as a string, with any JSON in it escaped.")
        guard content.array != nil else { throw wrong }
        var texts: [String] = []
        for part in parts {
            switch part["type"]?.string ?? "text" {
            case "text", "input_text", "output_text", "refusal":
                let text =
                    part.given("text") ?? part.given("refusal") ?? part.given("value") ?? part
                guard let text = text.string else { throw wrong }
                texts.append(text)
            case let type where ["image", "audio", "video", "file"].contains(where: type.holds):
                throw media
            case let type:
                throw Problem(
                    "has a part of type \(quoted(type)).",
                    "Use text parts, and OpenAI's 'tool_calls' and 'reasoning_content'.")
            }
        }
        return texts.joined(separator: "\n")
    }

    private static func calls(_ listed: JSONValue?) throws(Problem) -> [JSONValue] {
        guard let listed = listed.map(parsedIfString) else { return [] }
        var calls: [JSONValue] = []
        for call in listed.array ?? [listed] {
            let function = call.given("function") ?? call
            let written = function.given("arguments") ?? .string("")
            let arguments = written.string?.isBlank == true ? .of([:]) : parsedIfString(written)
            guard let name = function["name"], name.string?.isEmpty == false,
                arguments.object != nil
            else {
                throw Problem(
                    "has an invalid tool call.",
                    "Give the call a 'name', and a JSON object as its 'arguments'.")
            }
            guard !arguments.hasRoundedInteger else {
                throw Problem(
                    "has a tool call with an integer beyond 64 bits.", "Write it as a string.")
            }
            calls.append(
                .of([
                    "id": call["id"]?.string.map(JSONValue.string), "type": .string("function"),
                    "function": .of(["name": name, "arguments": arguments]),
                ]))
        }
        return calls
    }
}

extension JSONValue {
    /// Whether the value contains a number too large for an integer that has lost digits as a
    /// float.
    fileprivate var hasRoundedInteger: Bool {
        guard case .number(let value) = self else {
            return (array ?? object?.values ?? []).contains(where: \.hasRoundedInteger)
        }
        return abs(value) >= 0x1p63 && "\(value)".prefix { $0 != "e" }.count > 15
    }

    /// A string, or the digits of a number, which is what tables make of a text such as "42".
    var asText: String? {
        number?.isFinite == true ? JSONText.of(self) : string
    }
}
