import JSON
import Tokenizers

/// A response and its prompt as tokens. The response is `ids[start...]`, up to its EOS token.
struct Turn {
    var ids: [Int]
    var start: Int
}

/// A chat in the form that the server gives the model's template, and the tokens of its responses.
struct ChatRendering {
    let messages: [JSONValue]
    /// The indices of the messages to learn.
    let responses: [Int]
    private(set) var remarks: Set<Remark> = []

    private let model: DatasetModel
    private let tools: JSONValue
    private let variables: JSONObject
    /// The character that escapes the control tokens spelled out in messages, or nil if the model
    /// has no template.
    private let mark: Unicode.Scalar?

    init(_ chat: Conversation, model: DatasetModel) {
        let (adapted, tools) = model.adapt(chat.messages, chat.tools)
        // A greeting before the user's first message answers nothing.
        let firstRequest = adapted.firstIndex { $0["role"]?.string == "user" } ?? 0
        let weighted = adapted.indices.filter { adapted[$0]["weight"] == .integer(1) }
        responses = weighted.filter { $0 > firstRequest }
        if responses.count < weighted.count { remarks.insert(.greeting) }
        if adapted.last?["role"]?.string == "user" { remarks.insert(.unanswered) }
        let mark = model.template == nil ? nil : Self.mark(for: adapted)
        var isEscaped = false
        messages = adapted.map { message in
            // The template is not given null members.
            message.setting("weight", .null).mappingStrings { text in
                let escaped = mark.map { model.tokenizer.separated(text, by: $0) } ?? text
                if escaped.utf8.count != text.utf8.count { isEscaped = true }
                return escaped
            }
        }
        if isEscaped { remarks.insert(.controlTokens) }
        (self.model, self.tools, variables, self.mark) = (model, tools, chat.variables, mark)
    }

    /// A Unicode noncharacter that occurs in none of the messages.
    private static func mark(for messages: [JSONValue]) -> Unicode.Scalar {
        var unused = DatasetModel.marks
        JSONValue.array(messages).forEachString { text in
            guard text.utf8.contains(0xEF) else { return }
            for scalar in text.unicodeScalars where (0xFDD0...0xFDEF).contains(scalar.value) {
                unused.removeAll { $0 == scalar }
            }
        }
        return unused.first ?? DatasetModel.marks[0]
    }

    /// Tokenizes the prompt that serving builds from the messages before `index`, and that message
    /// as the template writes it when it is the last.
    mutating func turn(at index: Int) throws(Problem) -> Turn {
        let (prompt, before) = (try render(messages[..<index], isPrompt: true), remarks)
        remarks.remove(.reasoningLeftOut)
        let written = try turn(at: index, after: prompt)
        guard remarks.contains(.reasoningLeftOut), let end = written.ids.last,
            let response = Self.generated(messages[index], after: prompt)
        else {
            remarks.formUnion(before)
            return written
        }
        remarks = before
        var turn = try model.turn(prompt: prompt, response: response, mark: mark)
        turn.ids[turn.ids.count - 1] = end
        return turn
    }

    /// A response with reasoning as a model generates it, for templates that drop the reasoning
    /// even from the last message. Nil if nothing shows that the model reasons in `<think>` tags.
    private static func generated(_ message: JSONValue, after prompt: String) -> String? {
        guard message["tool_calls"] == nil, let content = message["content"]?.string else {
            return nil
        }
        let isOpened = prompt.hasSuffix("<think>") || prompt.hasSuffix("<think>\n")
        if content.holds("</think>") {
            guard isOpened, let rest = content.after("<think>") else { return content }
            return prompt.hasSuffix("\n") ? rest.after(prefix: "\n") ?? rest : rest
        }
        guard isOpened, let reasoning = message["reasoning_content"]?.string else { return nil }
        return reasoning + "\n</think>\n\n" + content
    }

    private mutating func turn(at index: Int, after prompt: String) throws(Problem) -> Turn {
        if let response = try render(messages[...index], isPrompt: false).after(prefix: prompt) {
            try check(response, shows: messages[index])
            return try model.turn(prompt: prompt, response: response, mark: mark)
        }
        // The response changed how the earlier messages are written, as Mistral's does by moving
        // the system prompt. So compare only what follows the previous message.
        var probed = messages[...index]
        let previous = probed[index - 1]["content"]?.string ?? ""
        probed[index - 1] = probed[index - 1].setting(
            "content", .string(previous + DatasetModel.probe))
        guard let header = try render(probed[..<index], isPrompt: true).after(DatasetModel.probe),
            let rest = try render(probed, isPrompt: false).after(DatasetModel.probe)
        else { throw Self.unwritten }
        try check(rest, shows: messages[index])
        if let response = rest.after(prefix: header) {
            return try model.turn(prompt: prompt, response: response, mark: mark)
        }
        return try turn(prompt: prompt, ending: header, replacedBy: rest)
    }

    /// Builds a turn whose prompt ends with tokens that the finished response lacks, such as the
    /// `<think>` with which some templates open a response. Those tokens are dropped.
    private mutating func turn(
        prompt: String, ending header: String, replacedBy rest: String
    ) throws(Problem) -> Turn {
        let promptIDs = try model.encode(prompt, mark: mark)
        var headerIDs = try model.encode(continuation: header, mark: mark)[...]
        var restIDs = try model.encode(continuation: rest, mark: mark)[...]
        // The previous turn may be closed differently, so compare from its end token on.
        if let end = headerIDs.firstIndex(where: model.isEnd) {
            headerIDs = headerIDs[end...]
            restIDs = restIDs.drop { !model.isEnd($0) }
        }
        let sharedCount = zip(headerIDs, restIDs).prefix { $0 == $1 }.count
        let dropped = headerIDs.dropFirst(sharedCount)
        guard sharedCount > 0, promptIDs.suffix(dropped.count) == dropped else {
            throw Self.unwritten
        }
        if !dropped.isEmpty { remarks.insert(.otherOpening) }
        let start = promptIDs.count - dropped.count
        let ids = Array(promptIDs[..<start]) + Array(restIDs.dropFirst(sharedCount))
        return try model.ended(Turn(ids: ids, start: start))
    }

    /// Checks that the template has written a message's tool calls and reasoning.
    private mutating func check(_ response: String, shows message: JSONValue) throws(Problem) {
        for call in message["tool_calls"]?.array ?? [] {
            let name = call["function"]?["name"]?.string ?? ""
            guard response.holds(String(name.prefix(64))) else {
                throw Problem(
                    "The model's chat template leaves out tool calls.",
                    "Write each call into the response's 'content', in the model's own syntax.")
            }
        }
        let inline = message["content"]?.string?.holds("</think>") == true ? "</think>" : nil
        // Templates trim the reasoning, so look for its start without the whitespace around it.
        var opening = message["reasoning_content"]?.string?.drop(while: \.isWhitespace).prefix(64)
        while opening?.last?.isWhitespace == true { opening?.removeLast() }
        if let sample = opening.map(String.init) ?? inline, !response.holds(sample) {
            remarks.insert(.reasoningLeftOut)
        }
    }

    private func render(_ part: ArraySlice<JSONValue>, isPrompt: Bool) throws(Problem) -> String {
        try model.render(part, tools: tools, variables: variables, addsGenerationPrompt: isPrompt)
    }

    fileprivate static let unwritten = Problem(
        "The response can't be found in what the model's chat template writes.",
        "Let user and assistant messages alternate, or train on 'text' instead.")
}

extension DatasetModel {
    /// Tokenizes a prompt and its response. No token spans both, because in serving the prompt is
    /// tokenized before the response exists.
    func turn(prompt: String, response: String, mark: Unicode.Scalar?) throws(Problem) -> Turn {
        let promptIDs = try encode(prompt, mark: mark)
        var ids = try encode(prompt + response, mark: mark)
        if !ids.starts(with: promptIDs) {
            ids = try promptIDs + encode(continuation: response, mark: mark)
        }
        return try ended(Turn(ids: ids, start: promptIDs.count))
    }

    /// Cuts a turn after the response's first EOS token, where generation would stop. A response
    /// without one gets one, or the model would learn never to stop.
    fileprivate func ended(_ turn: Turn) throws(Problem) -> Turn {
        var turn = turn
        let end = turn.ids[turn.start...].firstIndex(where: isEnd)
        guard turn.start > 0, end ?? turn.ids.count > turn.start else {
            throw ChatRendering.unwritten
        }
        if let end {
            turn.ids.removeSubrange((end + 1)...)
        } else {
            turn.ids += tokenizer.model.eosIDs.prefix(1)
        }
        return turn
    }
}
