import Chats
import JSON
import Primitives
import Transformers

/// Parsing shared by Ollama's chat and generate requests.
enum OllamaRequest {
    static func read(
        _ fields: RequestFields, _ prompt: AnswerRequest.Prompt, _ call: GatewayCall
    ) throws(GatewayError) -> AnswerRequest {
        let none = try RequestFields(.members([:]), named: "options")
        let options = try fields.object("options") ?? none
        // -1 means no limit, and -2 means until the context is full.
        let limit = try options.integer("num_predict", in: -2 ... .max).flatMap {
            $0 > 0 ? $0 : nil
        }
        var request = try options.request(
            model: try modelName(fields), [prompt], tokenLimit: limit, form: try form(fields),
            drawnSeed: call.drawnSeed)
        request.keepSeconds = keepSeconds(fields)
        request.wantsRecord = try fields.bool("record") ?? request.wantsRecord
        request.cutsLongChats = try fields.bool("truncate") ?? true
        request.stopStrings = try options.stopStrings("stop")
        if try fields.bool("logprobs") ?? false {
            request.likelihoodCount =
                try fields.integer("top_logprobs", in: 0...Limits.likelihoodCount) ?? 0
        }
        return request
    }

    /// The model name in an Ollama request, without the default tag `:latest` that some clients
    /// append.
    static func modelName(_ fields: RequestFields) throws(GatewayError) -> String {
        // Ollama's own command sends the older field beside an empty `model`.
        let (model, older) = (try fields.string("model"), try fields.string("name"))
        let name = try fields.required("model", model == "" ? older ?? "" : model ?? older)
        return name.hasSuffix(":latest") ? String(name.dropLast(7)) : name
    }

    /// Parses an Ollama request's `format` field for structured outputs: empty, `json` or a JSON
    /// Schema.
    private static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        guard let format = fields["format"] else { return .text }
        switch format {
        case .string(""): return .text
        case .string("json"): return .json
        case .object: return .schema(format)
        default:
            throw fields.wrong(
                "format", "'format' must be 'json' or a JSON Schema, not \(format.kind).")
        }
    }

    /// Converts an Ollama request's `think` field (a Boolean or a reasoning effort level) to chat
    /// template variables.
    static func readThinking(_ fields: RequestFields, into chat: inout Chat) throws(GatewayError) {
        try fields.readTemplateSettings(into: &chat)
        guard let think = fields["think"] else { return }
        chat.variables.add(.bool(think.bool ?? true), for: "enable_thinking")
        if think.string != nil { chat.variables.add(think, for: "reasoning_effort") }
    }

    static func turns(_ fields: RequestFields) throws(GatewayError) -> Turns {
        var turns = Turns()
        let messages = try fields.messages("messages") ?? []
        let latest = RequestFields.latestIndex(in: messages)
        for (index, message) in messages.enumerated() {
            turns.reader.isInHistory = index < latest
            let role = try message.required("role", message.string("role")).lowercased()
            let content = try content(of: message, by: turns.author(of: role), &turns.reader)
            switch role {
            case "tool":
                turns.add(
                    resultOf: try message.string("tool_call_id") ?? "", content,
                    name: try message.string("tool_name"))
            case "system", "user", "assistant":
                if role == "assistant" { turns.add(thoughts: try message.string("thinking")) }
                let calls = try message.objects("tool_calls") ?? []
                if !content.isEmpty || calls.isEmpty { turns.add(content, by: role) }
                for call in calls {
                    let function = try call.required("function", call.object("function"))
                    turns.add(
                        callOf: try function.string("name") ?? "",
                        id: try call.string("id") ?? "",
                        arguments: function["arguments"] ?? .members([:]))
                }
            // Ollama hands any role to the template, such as Granite's `control`.
            case _ where index < latest: break
            default:
                throw message.wrong(
                    "role",
                    "'\(message.fullName("role"))' must be system, user, assistant or tool, not "
                        + "'\(role)'.")
            }
        }
        return turns
    }

    /// The text and images of a message in an Ollama chat. A user's images come before the
    /// question about them, and a tool's after its report.
    private static func content(
        of message: RequestFields, by author: ContentReader.Author, _ reader: inout ContentReader
    ) throws(GatewayError) -> MessageContent {
        let text = try reader.content(message, "content", by: author).map { [$0] } ?? []
        let images = try reader.listedImages(message, by: author)
        return (author == .tool ? text + images : images + text).filter { !$0.isEmpty }.lines
    }

    /// Parses `keep_alive`: seconds, or a duration such as `1h30m`. A negative one never ends. Nil
    /// if it is missing or means nothing, which has never been an error.
    static func keepSeconds(_ fields: RequestFields) -> Int? {
        let value = fields["keep_alive"]
        guard let seconds = value?.number ?? value?.string.flatMap(seconds(in:)), !seconds.isNaN
        else { return nil }
        return (0..<1e9).contains(seconds) ? Int(seconds.rounded(.up)) : .max
    }

    private static func seconds(in text: String) -> Double? {
        let units: [Substring: Double] = ["ms": 0.001, "": 1, "s": 1, "m": 60, "h": 3_600]
        var (rest, sum) = (text.drop { $0 == "-" }, 0.0)
        repeat {
            let digits = rest.prefix { !$0.isLetter }
            let unit = rest.dropFirst(digits.count).prefix(while: \.isLetter)
            guard let number = Double(digits), let scale = units[unit] else { return nil }
            (rest, sum) = (rest[unit.endIndex...], sum + number * scale)
        } while !rest.isEmpty
        return text.hasPrefix("-") ? -sum : sum
    }
}
