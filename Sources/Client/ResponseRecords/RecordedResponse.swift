public import JSON

/// A response in any of the APIs with its records, or a bare record.
public struct RecordedResponse: Sendable {
    /// In the order of the choices.
    public let records: [JSONValue]
    /// Nil for a bare record.
    public let shown: ShownContent?
    public let isStream: Bool
    /// The first document, whose form tells the API.
    public let head: JSONValue

    /// Reads a record, a response, a line of a batch's results, or all events of a stream.
    public init(_ documents: [JSONValue]) {
        isStream = documents.count > 1 && documents.contains { $0["stop"]?.bool != true }
        // So that the last event of the Responses API can stand for its stream.
        let bodies = documents.map { document in
            document["response"].flatMap { $0.object == nil ? nil : $0["body"] ?? $0 } ?? document
        }
        head = bodies.first ?? .null
        guard !ResponseRecord.isRecord(head) else {
            (records, shown) = ([head], nil)
            return
        }
        let placed = bodies.map { body in
            let index = body["choices"]?.array?.first?["index"]?.integer
            return (index ?? ShownContent.nativeChoice(of: body) ?? 0, body)
        }
        records = placed.sorted { $0.0 < $1.0 }.flatMap { $1["records"]?.array ?? [] }
        shown = ShownContent(isStream ? documents : bodies)
    }

    /// Whether the response has generated text that no record covers. Errors, embeddings and
    /// scored prompts have none.
    public var lacksRecords: Bool {
        guard let shown, head["usage"]?["completion_tokens"]?.integer != 0 else { return false }
        return shown.parts.keys.contains { !records.indices.contains($0.choice) }
    }

    /// Whether a document is an event of a stream, although it was saved without its framing.
    static func isEvent(_ value: JSONValue) -> Bool {
        let choice = value["choices"]?.array?.first
        return choice?["delta"] != nil || value["done"]?.bool == false
            || value["stop"]?.bool == false
            || choice?["text"] != nil && choice?["finish_reason"] == .null
            || ["message_start", "response.created"].contains(value["type"]?.string)
    }
}

/// Compares a response with a record when the request is not at hand. Only the request says how
/// reasoning and tool calls were parsed out of the text, so those are merely looked for in it.
extension RecordedResponse {
    /// How a choice departs from its record, as a clause. Nil if it doesn't.
    public func fault(inChoice choice: Int, _ record: ResponseRecord, _ check: RecordCheck)
        -> String?
    {
        guard let shown else { return nil }
        func count(_ name: String) -> Int {
            records.reduce(0) { $0 + ($1[name]?.array?.count ?? 0) }
        }
        if let fault = shown.fault(billingAtMost: (count("prompt_tokens"), count("tokens"))) {
            return fault
        }
        let (texts, calls) = (shown.texts(.text, of: choice), shown.texts(.call, of: choice))
        let words = calls.flatMap { $0.split { !$0.isASCII || !$0.isLetter && !$0.isNumber } }
        let forms = [record.text, check.plainText(of: record)]
        // With `echo`, a completion starts with its prompt.
        let isFound = (texts + shown.texts(.reasoning, of: choice)).allSatisfy { part in
            forms.contains { Self.occurs(part, in: record.prompt + $0, after: record.prompt) }
        }
        // Some formats spell keys, booleans and numbers in their own way.
        let hasCalls = words.isEmpty || words.contains { record.text.contains($0) }
        let isWhole =
            !calls.isEmpty || record.finish == .cut
            || (texts.isEmpty ? [""] : texts).allSatisfy { text in
                forms.contains { Self.shows(text, allOf: $0, record) }
            }
        return isFound && hasCalls && isWhole
            ? nil : "the text of its response is not that of its tokens"
    }

    /// Whether a response's text has all of a record's but its reasoning, which ends with a tag,
    /// and any reasoning or tool call that the limit on tokens has cut off.
    private static func shows(_ text: String, allOf form: String, _ record: ResponseRecord) -> Bool
    {
        let ends = record.stopStrings.compactMap { form.lastRange(of: $0)?.lowerBound }
        let (shown, visible) = (
            letters(text), letters(String(form[..<(ends.min() ?? form.endIndex)]))
        )
        if shown.suffix(visible.count).elementsEqual(visible) { return true }
        let isInReasoning = letters(record.prompt).last.map(">]".unicodeScalars.contains) == true
        let starts =
            [0]
            + visible.indices.filter { ">]".unicodeScalars.contains(visible[$0]) }.map { $0 + 1 }
        return starts.contains { start in
            guard visible[start...].starts(with: shown) else { return false }
            guard let next = visible.dropFirst(start + shown.count).first else { return true }
            return record.finish != .stop
                && ("<[{".unicodeScalars.contains(next) || shown.isEmpty && isInReasoning)
        }
    }

    private static func letters(_ text: String) -> [Unicode.Scalar] {
        text.unicodeScalars.filter {
            !$0.properties.isWhitespace && !"▁\u{FFFD}".unicodeScalars.contains($0)
        }
    }

    /// Whether a part occurs in a text, and ends after its start.
    private static func occurs(_ part: String, in text: String, after start: String) -> Bool {
        let (wanted, skipped) = (letters(part), letters(start).count)
        return wanted.isEmpty
            || letters(text).dropFirst(max(0, skipped - wanted.count)).contains(wanted)
    }
}

extension StringProtocol {
    fileprivate func lastRange(of part: String) -> Range<Index>? { ranges(of: part).last }
}
