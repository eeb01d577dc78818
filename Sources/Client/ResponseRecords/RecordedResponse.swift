public import JSON
import Primitives
import Transformers

/// A record together with what its response has shown to the client, in any of the APIs.
///
/// A server parses reasoning and tool calls out of the text, in ways that may change. So the parts
/// of such a response are only looked for in the record's text, and whitespace never counts.
public struct RecordedResponse: Sendable {
    /// What some JSON has in the way of records.
    public enum Contents {
        case responses([RecordedResponse])
        /// Generated text, but no record.
        case unrecorded
        /// No generated text, like an error or an embedding.
        case other
    }

    private static let textNames: Set = [
        "text", "content", "response", "thinking", "reasoning", "reasoning_content", "prompt",
        "input", "instructions", "system", "messages",
    ]

    public let json: JSONValue
    /// The part of the response with this record's text, or nil for a bare record.
    private var shown: JSONValue?
    private var body = JSONValue.null
    private var place = 0

    /// Reads a record, a response of an API, or a line of a batch's results.
    public static func contents(of value: JSONValue) -> Contents {
        if ResponseRecord.isRecord(value) { return .responses([RecordedResponse(json: value)]) }
        // The last event of a streamed response of the Responses API nests it too.
        let inner = value["response"].flatMap { $0.object == nil ? nil : $0["body"] ?? $0 }
        let body = inner ?? value
        let single = ["output", "content", "message", "response"].lazy.compactMap { body[$0] }.first
        let parts = body["choices"]?.array ?? single.map { [$0] } ?? []
        guard let records = body["records"]?.array, records.count >= max(1, parts.count) else {
            return parts.isEmpty || body["error"] ?? .null != .null || single == .null
                ? .other : .unrecorded
        }
        return .responses(
            records.enumerated().map { place, record in
                RecordedResponse(
                    json: record, shown: parts.dropFirst(place).first, body: body, place: place)
            })
    }

    /// How the response departs from its record, as a clause. Nil if it doesn't.
    public func fault(in record: ResponseRecord, _ check: RecordCheck) -> String? {
        let counts = body["records"]?.array?.map { $0["tokens"]?.array?.count ?? 0 } ?? []
        let billed = body["usage"]?["completion_tokens"] ?? body["usage"]?["output_tokens"]
        if let count = billed?.integer, count > counts.reduce(0, +) {
            return "its response's usage counts \(count) tokens, and not \(counts.reduce(0, +))"
        }
        guard let shown else { return nil }
        var (texts, calls) = ([String](), [String]())
        Self.collect(shown, isText: true, &texts, &calls)
        let forms = [record.text, check.plainText(of: record)]
        // With `echo`, a completion starts with its prompt.
        let isFound = (texts + calls).allSatisfy { part in
            forms.contains { Self.occurs(part, in: record.prompt + $0, after: record.prompt) }
        }
        let hasMarkup = shown["text"] == nil && record.text.contains { "<[{".contains($0) }
        let isStreamed = shown["delta"] != nil || body["usage"] ?? .null == .null
        let whole = Self.letters(texts.joined())
        let isWhole = forms.contains { form in
            let ends = record.stopStrings.compactMap { form.firstRange(of: $0)?.lowerBound }
            let visible = Self.letters(String(form[..<(ends.min() ?? form.endIndex)]))
            return whole.suffix(visible.count).elementsEqual(visible)
        }
        return isFound && (isWhole || hasMarkup || isStreamed || record.finish == .cut)
            ? nil : "the text of its response is not that of its tokens"
    }

    /// How the record departs from the request that it should answer, as a clause. Nil if it
    /// doesn't. The prompt may have more than the request, as chat templates add to it.
    public func fault(in record: ResponseRecord, asReplyTo request: JSONValue) -> String? {
        let (sampling, options) = (record.sampling, request["options"] ?? request)
        let numbers = [
            ("temperature", sampling.temperature), ("top_p", sampling.topP),
            ("min_p", sampling.minP), ("frequency_penalty", sampling.frequencyPenalty),
            ("presence_penalty", sampling.presencePenalty),
            ("repetition_penalty", sampling.repetitionPenalty),
        ]
        var wrong = numbers.first { name, value in
            options[name]?.number.map { abs(Float($0) - value) > .leastNormalMagnitude } ?? false
        }?.0
        let choiceCount = max(1, request["n"]?.integer ?? 1)
        if let seed = options["seed"]?.integer, seed >= 0,
            UInt64(seed) + UInt64(place % choiceCount) != sampling.seed
        {
            wrong = "seed"
        }
        if let wrong { return "its \(wrong) is not the request's" }
        let prompts = request["prompt"]?.array?.compactMap(\.string) ?? []
        var texts = Array(prompts.dropFirst(place / choiceCount).prefix(1))
        let messages = request["messages"]?.array ?? request["input"]?.array ?? []
        // Templates drop the reasoning of earlier responses, and rewrite tools' results.
        let own = messages.filter { ["user", "system", "developer"].contains($0["role"]?.string) }
        for value in own
            + ["prompt", "input", "instructions", "system"].compactMap({ request[$0] })
        where value.array == nil {
            var calls: [String] = []
            Self.collect(value, isText: true, &texts, &calls)
        }
        return texts.allSatisfy { Self.occurs($0, in: record.prompt) }
            ? nil : "its prompt lacks a part of the request"
    }

    /// Gathers the texts in a part of a response or request, and the words of its tool calls.
    private static func collect(
        _ value: JSONValue, isText: Bool, _ texts: inout [String], _ calls: inout [String]
    ) {
        if let text = value.string, isText { texts.append(text) }
        for element in value.array ?? [] { collect(element, isText: false, &texts, &calls) }
        guard let object = value.object else { return }
        for (name, member) in zip(object.keys, object.values) where name != "logprobs" {
            if name == "arguments" || name == "input" {
                let parsed = member.string.flatMap { try? JSONValue(parsing: Array($0.utf8)) }
                calls += strings(in: parsed ?? member)
            } else if name == "name", let text = member.string {
                calls.append(text)
            } else {
                collect(member, isText: textNames.contains(name), &texts, &calls)
            }
        }
    }

    /// The strings and whole numbers in some arguments, as far as any format spells them alike.
    private static func strings(in value: JSONValue) -> [String] {
        switch value {
        case .string(let text):
            text.split { !$0.isASCII || !$0.isLetter && !$0.isNumber }.map(String.init)
        case .integer(let number): [String(number)]
        case .array(let all): all.flatMap(strings)
        case .object(let object): object.values.flatMap(strings)
        case .null, .bool, .number: []
        }
    }

    private static func letters(_ text: String) -> [UInt32] {
        text.unicodeScalars.filter {
            !$0.properties.isWhitespace && !"▁\u{FFFD}".unicodeScalars.contains($0)
        }
        .map(\.value)
    }

    /// Whether a part occurs in a text, and ends after its start.
    private static func occurs(_ part: String, in text: String, after start: String = "") -> Bool {
        let (wanted, skipped) = (letters(part), letters(start).count)
        return wanted.isEmpty
            || letters(text).dropFirst(max(0, skipped - wanted.count)).contains(wanted)
    }
}
