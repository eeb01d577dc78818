import JSON
import Tables

/// What one record holds, whatever its format.
enum Sample {
    case chat(Conversation)
    case document(String)
}

/// A chat to train on, with its messages as `MessageReader` returns them.
struct Conversation {
    var messages: [JSONValue]
    var tools: [JSONValue] = []
    /// Further variables for the chat template, such as `enable_thinking`.
    var variables = JSONObject()
    /// The texts for a model without a chat template, if the record's format defines them.
    var plain: (prompt: String, response: String)?
}

/// Detects the format of one record, and reads its fields. The case of their names is ignored.
struct RecordReader {
    static let promptNames = ["prompt", "question", "query", "input"]
    static let responseNames = ["completion", "response", "output", "answer"]
    private static let chatNames = ["messages", "conversations", "conversation"]

    static let knownNames = promptNames + responseNames + chatNames + ["instruction", "text"]
    /// Fields that published data sets use for what a model should read or write.
    private static let contentNames =
        responseNames + [
            "question", "input", "context", "contexts", "passage", "document", "article", "schema",
            "choices", "options", "label", "summary", "target", "solution", "reasoning",
            "rationale",
            "explanation", "thinking", "thought", "cot", "complex_cot", "a", "opa", "option_a",
            "choice_a", "option1", "choice1", "endings",
        ]
    /// Fields that are the target if they stand beside a lone text.
    private static let labelNames = [
        "labels", "label_text", "sentiment", "category", "class", "intent", "emotion", "code",
        "sql",
        "translation",
    ]

    /// A value with its name in lowercase or from `--column`, and its column as the file has it.
    typealias Field = (name: String, value: JSONValue, column: String)

    private let record: JSONValue
    /// The fields that are not null and have not been read yet.
    private(set) var fields: [Field]
    /// The columns that have been read, in that order.
    private(set) var readColumns: [String] = []
    /// The unread fields of the messages that the record lists.
    private(set) var messages: [(unknown: [(String, JSONValue)], isLearned: Bool)] = []

    /// Reads only the named columns of a record, if any are named.
    init(_ record: JSONValue, columns: [(field: String, column: String)]) throws(Problem) {
        self.init(record)
        guard !columns.isEmpty else { return }
        let all = fields
        fields = []
        for (field, column) in columns {
            if let found = all.first(where: { $0.name == column.lowercased() }) {
                fields.append((field, found.value, found.column))
            } else if record.object?.keys.contains(where: { $0.lowercased() == column.lowercased() }
            )
                != true
            {
                throw Problem(
                    "The column \(quoted(column)) is missing.",
                    "Give --column one of \(quoted(columns: record.object?.keys ?? [])).")
            }
        }
    }

    init(_ record: JSONValue) {
        self.record = record
        let object = record.array == nil ? record.object : JSONValue.of(["messages": record]).object
        fields = zip(object?.keys ?? [], object?.values ?? []).filter { $1 != .null }
            .map { ($0.lowercased(), $1, $0) }
    }

    /// The columns that have a value and have not been read, whether or not `--column` names them.
    var unreadColumns: [String] {
        zip(record.object?.keys ?? [], record.object?.values ?? [])
            .filter { !$1.isMissing && !readColumns.contains($0) }.map(\.0)
    }

    /// An unread field whose name shows it to be content. The values of a label or a choice can't
    /// be told from metadata.
    func ignoredContentName(beside format: DatasetFormat) -> String? {
        fields.first { name, value, _ in
            guard !value.isMissing else { return false }
            return Self.contentNames.contains(name)
                || format == .text && Self.labelNames.contains(name)
        }?.name
    }

    /// The format that the record's fields suggest. A `text` decides last, because data sets often
    /// add one that repeats the other fields.
    var format: DatasetFormat? {
        if let chat = field(Self.chatNames) {
            return chat.value.array?.first?["from"] == nil ? .chat : .sharegpt
        }
        if field(["instruction"]) != nil { return .alpaca }
        let (prompt, response) = (field(Self.promptNames), field(Self.responseNames))
        if prompt != nil && response != nil { return .completion }
        if field(["text"]) != nil, response == nil { return .text }
        return prompt != nil || response != nil ? .completion : nil
    }

    mutating func read(as forced: DatasetFormat?) throws(Problem) -> (DatasetFormat, Sample) {
        try refuseOtherKinds(isForced: forced != nil)
        guard let format = forced ?? format else { throw unknownFormat }
        var chat: Conversation
        switch format {
        case .text, .plain: return (format, .document(try text(["text"])))
        case .chat, .sharegpt:
            guard let list = take(Self.chatNames) else {
                throw Self.missing(format == .chat ? "messages" : "conversations")
            }
            chat = Conversation(messages: try read(list, areLearned: true))
        case .alpaca: chat = try alpaca()
        case .completion: chat = try completion()
        }
        if chat.messages.first?["role"]?.string != "system",
            let system = try optionalText(["system", "system_prompt"])
        {
            chat.messages.insert(MessageReader.message("system", system), at: 0)
            chat.plain = chat.plain.map { (system + "\n\n" + $0.prompt, $0.response) }
        }
        if let tools = take(["tools", "functions"]) {
            chat.tools = try MessageReader.tools(tools.value)
        }
        chat.removeNullPadding()
        if let variables = field(["chat_template_kwargs"])?.value.object {
            _ = take(["chat_template_kwargs"])
            chat.variables = variables
        }
        return (format, .chat(chat))
    }

    // MARK: formats

    private mutating func read(_ list: Field, areLearned: Bool)
        throws(Problem) -> [JSONValue]
    {
        let read = try MessageReader.messages(list.value, named: list.name, areLearned: areLearned)
        for (unknown, message) in zip(MessageReader.unknownFields(in: list.value), read) {
            messages.append((unknown, message["weight"]?.integer == 1))
        }
        return read
    }

    private mutating func alpaca() throws(Problem) -> Conversation {
        let instruction = try text(["instruction"])
        let input = try optionalText(["input", "context"])
        let output = try text(["output", "response", "completion", "answer"])
        let request = instruction + (input.map { "\n\n" + $0 } ?? "")
        var chat = Conversation(messages: try history() + Self.exchange(request, output))
        let inputSection = input.map { "### Input:\n\($0)\n\n" } ?? ""
        if chat.messages.count == 2 {
            chat.plain = (
                "### Instruction:\n\(instruction)\n\n\(inputSection)### Response:\n", output
            )
        }
        return chat
    }

    private mutating func completion() throws(Problem) -> Conversation {
        var messages = try history()
        var texts: [String] = []
        // A CSV cell holds a list as text.
        let start = field(Self.promptNames)?.value.string?.prefix(40).filter(\.isLetter) ?? ""
        let areListsText =
            field(Self.promptNames)?.value.string?.hasPrefix("[{") == true
            && ["role", "content"].contains(where: start.hasPrefix)
        for (names, role) in [(Self.promptNames, "user"), (Self.responseNames, "assistant")] {
            let value = field(names)?.value
            let isList = value?.array != nil || areListsText && value?.string?.first == "["
            if isList, let list = take(names) {
                messages += try read(list, areLearned: role == "assistant")
            } else {
                var text = try text(names)
                if role == "user", let context = try optionalText(["context", "input"]) {
                    text += "\n\n" + context
                }
                texts.append(text)
                messages.append(MessageReader.message(role, text))
            }
        }
        let isPair = texts.count == 2 && messages.count == 2
        return Conversation(messages: messages, plain: isPair ? (texts[0], texts[1]) : nil)
    }

    /// Reads earlier exchanges, as LLaMA-Factory writes them: pairs of strings.
    private mutating func history() throws(Problem) -> [JSONValue] {
        guard let history = take(["history"])?.value, history != .string("") else { return [] }
        let pairs = history.array?.map { $0.array?.compactMap(\.string) ?? [] }
        guard let pairs, pairs.allSatisfy({ $0.count == 2 && !$0[1].isBlank }) else {
            throw Problem(
                "'history' is not a list of pairs.",
                #"Write each earlier exchange as ["request", "response"]."#)
        }
        return pairs.flatMap { Self.exchange($0[0], $0[1]) }
    }

    private static func exchange(_ request: String, _ response: String) -> [JSONValue] {
        [MessageReader.message("user", request), MessageReader.message("assistant", response)]
    }

    // MARK: refusals

    private func refuseOtherKinds(isForced: Bool) throws(Problem) {
        guard record.object != nil || record.array != nil else {
            throw Problem("The example is \(record.typeName).", "Write it as a JSON object.")
        }
        let media = ["image", "images", "audio", "audios", "video", "videos"]
        for field in fields where media.contains(field.name) {
            guard field.value == .array([]) || field.value == .string("") else { throw .media }
        }
        guard !isForced else { return }
        let isRated = field(["label"])?.value.bool != nil && field(["completion"]) != nil
        guard !isRated,
            field(["kto_tag", "rejected", "rejected_response", "non_preferred_output"]) == nil
        else {
            throw Problem(
                "The example is preference data, which is not supported.",
                "Keep only the good responses, as 'prompt' and 'completion' or as 'messages'.")
        }
    }

    private var unknownFormat: Problem {
        let nested = fields.first { $0.value.array?.first.flatMap { Self($0).format } != nil }
        if let nested, nested.value.array?.first?.object != nil {
            return Problem(
                "The examples are nested in \(quoted(nested.name)).",
                "Make that list the whole file.")
        }
        let names = fields.prefix(6).map { quoted($0.name) }.joined(separator: ", ")
        return Problem(
            fields.isEmpty
                ? "The example is empty." : "The fields \(names) match no known format.",
            "Use 'messages', 'prompt' and 'completion', 'instruction' and 'output', or 'text', or "
                + "name others as in --column prompt=NAME --column response=NAME.")
    }

    private static func missing(_ name: String) -> Problem {
        Problem("'\(name)' is missing or empty.", "Add it, or remove the example.")
    }

    // MARK: fields

    /// The first of the named fields that the record has.
    private func field(_ names: [String]) -> Field? {
        names.lazy.compactMap { name in fields.first { $0.name == name } }.first
    }

    private mutating func take(_ names: [String]) -> Field? {
        guard let found = field(names) else { return nil }
        fields.removeAll { $0.name == found.name }
        readColumns.append(found.column)
        return found
    }

    private mutating func text(_ names: [String]) throws(Problem) -> String {
        let name = field(names)?.name ?? names[0]
        guard let text = try optionalText(names) else { throw Self.missing(name) }
        return text
    }

    private mutating func optionalText(_ names: [String]) throws(Problem) -> String? {
        guard let (name, value, _) = take(names) else { return nil }
        // pandas writes NaN for an empty cell.
        if value.number?.isNaN == true { return nil }
        guard let text = value.asText else {
            throw Problem(
                "'\(name)' is \(value.typeName).",
                "Write it as a string, with any JSON in it escaped.")
        }
        return text.isBlank ? nil : text
    }
}
