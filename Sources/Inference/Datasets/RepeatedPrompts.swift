import JSON
import Primitives
import Tables

/// Finds the unused columns that vary where equal prompts have different responses. Without such a
/// column, a model learns to guess what it should have been told.
struct RepeatedPrompts {
    /// The responses to one prompt.
    private struct Group {
        let location: RowLocation
        /// The hashes of the first response, and of its record's value in each column.
        let response: UInt64
        let values: [UInt64]
        var count = 0
        var hasOtherResponse = false
        var varyingColumns: Set<Int> = []
    }

    private struct Column {
        let name: String
        /// Whether it is inside an object or a message, where `--column` can't reach it.
        let isNested: Bool
        /// The number of responses whose record has a value in it.
        var responseCount = 0
        /// The number of responses that it tells apart from others to the same prompt.
        var toldCount = 0
        var firstTold: RowLocation?
    }

    private var columns: [Column] = []
    private var columnIndexes: [String: Int] = [:]
    private var groups: [Group] = []
    private var groupIndexes: [UInt64: Int] = [:]
    /// The columns of the prompt and the response, if no record has used any others.
    private var pair: [String]?

    mutating func add(
        _ chat: Conversation, _ used: UsedTexts, from reader: RecordReader, at location: RowLocation
    ) {
        let read = chat.plain == nil ? [] : reader.readColumns
        pair = pair == nil || pair == read ? read : []
        var cells: [Int: UInt64] = [:]
        for field in reader.fields.prefix(Limits.watchedFieldCount) {
            // Data sets often add the whole example in a template, which varies with the response.
            let text = field.value.joinedStrings
            if used.hasResponse(in: text), used.hasPrompts(in: text) { continue }
            add(field.value, named: field.column, within: nil, used, to: &cells)
        }
        for (name, value) in reader.messages.filter({ !$0.isLearned }).flatMap(\.unknown) {
            add(value, named: name, within: "", used, to: &cells)
        }
        let values = columns.indices.map { cells[$0] ?? 0 }
        var prompt = JSONValue.array(chat.tools + [.object(chat.variables)]).fingerprint()
        for message in chat.messages {
            if message["weight"]?.integer == 1 {
                add(response: message.fingerprint(), to: prompt, values, at: location)
                for index in columns.indices where cells[index] != nil {
                    columns[index].responseCount += 1
                }
            }
            prompt = message.fingerprint(after: prompt)
        }
    }

    /// Hashes a value, or each member of an object, into the cells of its record.
    private mutating func add(
        _ value: JSONValue, named key: String, within parent: String?, _ used: UsedTexts,
        to cells: inout [Int: UInt64]
    ) {
        guard !value.isMissing else { return }
        let key = String(key.unicodeScalars.prefix(64))
        let (name, word) = ((parent ?? "") + key, Bookkeeping.word(naming: key, value))
        if word == nil, let object = value.object {
            for (key, member) in zip(object.keys, object.values) {
                add(member, named: key, within: name + ".", used, to: &cells)
            }
            return
        }
        if columnIndexes[name] == nil, columns.count < Limits.watchedFieldCount {
            columnIndexes[name] = columns.count
            columns.append(Column(name: name, isNested: parent != nil))
        }
        guard let index = columnIndexes[name] else { return }
        let mayBeInput = word.map { Bookkeeping.isMentioned($0, in: used.prompts) } ?? true
        cells[index] = mayBeInput ? value.fingerprint(after: cells[index] ?? 0) : 0
    }

    private mutating func add(
        response: UInt64, to prompt: UInt64, _ values: [UInt64], at location: RowLocation
    ) {
        if groupIndexes[prompt] == nil {
            if groups.count == Limits.watchedPromptCount { tally() }
            groupIndexes[prompt] = groups.count
            groups.append(Group(location: location, response: response, values: values))
        }
        guard let index = groupIndexes[prompt] else { return }
        let first = groups[index].values
        groups[index].count += 1
        if response != groups[index].response { groups[index].hasOtherResponse = true }
        for (column, value) in values.enumerated()
        where value != (column < first.count ? first[column] : 0) {
            groups[index].varyingColumns.insert(column)
        }
    }

    /// Adds the groups to the columns' counts, and forgets them.
    private mutating func tally() {
        for group in groups where group.hasOtherResponse {
            for index in group.varyingColumns.sorted() {
                columns[index].toldCount += group.count
                columns[index].firstTold = columns[index].firstTold ?? group.location
            }
        }
        (groups, groupIndexes) = ([], [:])
    }

    func problem(beside format: DatasetFormat) -> Problem? {
        var all = self
        all.tally()
        // Any large collection has a few prompts twice, with other values in every column.
        let inputs = all.columns.filter {
            $0.toldCount > 0 && 10 * $0.toldCount >= $0.responseCount
        }
        guard let first = inputs.first, let location = first.firstTold else { return nil }
        let (names, them) = (quoted(columns: inputs.map(\.name)), inputs.count > 1 ? "them" : "it")
        var remedy = "Put \(them) in the prompts"
        if inputs.count == 1, !first.isNested, let pair, pair.count == 2 {
            let words = zip(["prompt", "context", "response"], [pair[0], first.name, pair[1]])
                .map { $1.allSatisfy(\.isPlainInShell) ? "\($0)=\($1)" : "\($0)=\(quoted($1))" }
            remedy += " with" + words.map { " --column " + $0 }.joined()
        }
        return Problem(
            "Examples with the same prompt, such as that on \(location), have different responses "
                + "and differ in \(names), which the model would not see.",
            "\(remedy), or leave \(them) out with --format \(format.rawValue).")
    }
}

/// Recognizes IDs, timestamps and scores. They tell several good responses apart just as an input
/// would, and an input can have the same values, so only their names distinguish them.
private enum Bookkeeping {
    private static let lastWords: Set = [
        "id", "uid", "uuid", "guid", "key", "hash", "index", "idx", "timestamp", "ts", "created",
        "updated", "modified", "score", "rating", "rank", "reward", "vote",
    ]
    /// What pandas calls its index in CSV, after reading that again, and in Parquet.
    private static let indexNames = ["1", "Unnamed: 0", "__index_level_0__"]

    /// The word by which a column is one of those, or nil if it may be an input.
    static func word(naming column: String, _ value: JSONValue) -> String? {
        if indexNames.contains(column) { return "index" }
        let words = words(in: column)
        guard let last = words.last else { return nil }
        if last == "at", words.count > 1 { return "timestamp" }
        // A date or a time by itself is as often an input.
        if ["date", "time", "datetime"].contains(last), let text = value.string {
            return text.isTime && text.utf8.count >= 14 ? last : nil
        }
        return [last, String(last.dropLast(last.hasSuffix("s") ? 1 : 0))]
            .first(where: lastWords.contains)
    }

    /// Whether an instruction asks about such a column, as in "Turn the score into a grade".
    static func isMentioned(_ word: String, in prompts: [String]) -> Bool {
        prompts.contains { $0.utf8.count <= 256 && words(in: $0).contains(word) }
    }

    /// The words in lowercase, also those of a name such as `rowID`.
    private static func words(in text: String) -> [String] {
        var (bytes, previous) = ([UInt8](), UInt8(0))
        for byte in text.utf8 {
            let isLetter = (byte | 0x20) &- 0x61 < 26
            if !isLetter || byte < 0x61 && previous >= 0x61 { bytes.append(0x20) }
            if isLetter { bytes.append(byte | 0x20) }
            previous = byte
        }
        return bytes.split(separator: 0x20).map { String(decoding: $0, as: UTF8.self) }
    }
}

extension Character {
    fileprivate var isPlainInShell: Bool { isLetter || isNumber || "_-.".contains(self) }
}
