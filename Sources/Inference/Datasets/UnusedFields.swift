import JSON
import Primitives
import Tables

/// Watches the fields that a file's format does not read, and tells whether the examples need them.
///
/// `RepeatedPrompts` shows that by their effect. Where every prompt differs there is none to see,
/// so a field of prose counts as content too.
struct UnusedFields {
    private(set) var omissions = Omissions()
    /// The hashes of the names in `omissions`.
    private var noted: Set<UInt64> = []
    /// The unused values, except those that repeat used ones.
    private var unused = TableProfile()
    private var repeatedPrompts = RepeatedPrompts()
    private var usedByteCount = 0
    /// How often each field has repeated the used ones, and the sizes of its templates.
    private var repeats: [String: (count: Int, templates: Set<Int>)] = [:]
    /// How many learned responses have each unknown key as false, as true and as something else.
    private var flags = OrderedTable<String, [Int]>()
    private var responseCount = 0

    mutating func add(_ reader: RecordReader, _ sample: Sample, at location: RowLocation) {
        let used = UsedTexts(sample)
        usedByteCount += used.all.utf8.count
        for column in reader.unreadColumns { note(column) }
        var cells = JSONObject()
        for (name, value, _) in reader.fields.prefix(Limits.watchedFieldCount) {
            if !isRepetition(value, named: name, of: used), value.string?.isTime != true {
                cells.add(value, for: name)
            }
        }
        unused.add(cells, at: location)
        if case .chat(let chat) = sample {
            repeatedPrompts.add(chat, used, from: reader, at: location)
        }
        // A list with an element for each message says something about those.
        let lists = reader.fields.prefix(Limits.watchedFieldCount)
            .filter { $0.value.array?.count == reader.messages.count }
        for (index, message) in reader.messages.enumerated() {
            for (name, _) in message.unknown { note(name) }
            guard message.isLearned else { continue }
            responseCount += 1
            for (name, value) in message.unknown
                + lists.map({ ($0.name, $0.value.array?[index] ?? .null) })
            where flags.count < Limits.watchedFieldCount || flags.contains(name) {
                var counts = flags[name] ?? [0, 0, 0]
                let number = value.bool.map { $0 ? 1 : 0 } ?? value.integer
                counts[[0, 1].firstIndex(of: number) ?? 2] += 1
                flags[name] = counts
            }
        }
    }

    /// The first sign that training would not do what the author meant.
    func problem(beside format: DatasetFormat) -> Problem? {
        if let problem = repeatedPrompts.problem(beside: format) { return problem }
        if let column = unused.columns.first(where: { isContent($0, beside: format) }),
            let cell = column.first
        {
            var problem = Problem(unused: column.name, beside: format)
            problem.cause += " On \(cell.location), it starts with \(quoted(cell.text))."
            return problem
        }
        let mask = zip(flags.keys, flags.values).first { $1[2] == 0 && !$1.contains(responseCount) }
        return mask.map { name, _ in
            Problem(
                "\(quoted(name)) marks some responses, but all would be learned.",
                #"Give "weight": 0 to those to skip, or add --format \#(format.rawValue)."#
            )
        }
    }

    private func isContent(_ column: ColumnProfile, beside format: DatasetFormat) -> Bool {
        guard column.valueCount > repeats[column.name]?.count ?? 0, !column.isNumeric else {
            return false
        }
        // Objects hold metadata, and a whole document or chat may have a title.
        guard column.isProse, column.objectCount == 0 else { return false }
        let isWhole = format != .alpaca && format != .completion
        guard !column.isLong else { return column.textCount > 0 || !isWhole }
        return column.isVaried && !(isWhole && 10 * column.byteCount < usedByteCount)
    }

    /// Whether a value is a part of the example, or the example or its prompt in a template.
    private mutating func isRepetition(_ value: JSONValue, named name: String, of used: UsedTexts)
        -> Bool
    {
        let text = value.joinedStrings
        guard !text.isBlank, repeats.count < Limits.watchedFieldCount || repeats[name] != nil else {
            return false
        }
        var seen = repeats[name] ?? (0, [])
        if !used.all.resembles(part: text) {
            guard used.hasPrompts(in: text) else { return false }
            if !used.hasResponse(in: text) {
                seen.templates.insert(text.utf8.count - used.prompts.joined().utf8.count)
                guard seen.templates.count <= 3 else { return false }
            }
        }
        repeats[name] = (seen.count + 1, seen.templates)
        return true
    }

    private mutating func note(_ name: String) {
        guard noted.count < Limits.tableColumnCount,
            noted.insert(JSONValue.string(name).fingerprint()).inserted
        else {
            return
        }
        omissions.add(.column, quoted(name))
    }
}

/// The texts of a record that the model gets.
struct UsedTexts {
    var all = ""
    /// The user's messages, or a document.
    var prompts: [String] = []
    var response: String?

    init(_ sample: Sample) {
        switch sample {
        case .document(let text): (all, prompts) = (text, [text])
        case .chat(let chat):
            for message in chat.messages {
                let text = message["content"]?.string ?? ""
                all += text
                if message["role"]?.string == "user" { prompts.append(text) }
                if message["role"]?.string == "assistant" { response = text }
            }
        }
    }

    func hasPrompts(in text: String) -> Bool {
        let parts = prompts.prefix(8).flatMap { $0.utf8.split(separator: lineFeed) }
        return parts.prefix(8).allSatisfy { text.resembles(part: String(Substring($0))) }
    }

    func hasResponse(in text: String) -> Bool { response.map(text.resembles) == true }
}

extension String {
    /// Whether the text has the start and the end of another, which takes linear time to find out.
    fileprivate func resembles(part: String) -> Bool {
        var part = part.unicodeScalars.drop(while: \.properties.isWhitespace)
        while part.last?.properties.isWhitespace == true { part = part.dropLast() }
        return Substring(part).utf8.count <= utf8.count && holds(String(part.prefix(64)))
            && holds(String(part.suffix(64)))
    }

    /// Whether the text is like `Wed Oct 10 20:19:24 2018`.
    var isTime: Bool {
        utf8.count <= 40 && contains(":") && 3 * count(where: \.isNumber) >= utf8.count
    }
}
