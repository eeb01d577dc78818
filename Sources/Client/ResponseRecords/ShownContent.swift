public import JSON

/// What a response of any of the APIs shows to its client, by the place of each part. A stream's
/// pieces are joined, so it does not matter how they were cut.
public struct ShownContent: Sendable {
    /// The kinds of parts. IDs, times and logprobs are none.
    enum Kind: String, CaseIterable {
        case text, reasoning
        case call = "tool call"
        case finish = "finish reason"
    }

    struct Place: Hashable {
        let kind: Kind
        let choice: Int
        let path: String
    }

    private static let containers: Set = [
        "choices", "output", "content", "message", "response", "delta", "content_block", "item",
        "part", "tool_calls", "function", "summary", "usage",
    ]
    private static let kinds: [String: Kind] = [
        "text": .text, "content": .text, "response": .text, "delta": .text, "refusal": .text,
        "thinking": .reasoning, "reasoning": .reasoning, "reasoning_content": .reasoning,
        "name": .call, "arguments": .call, "input": .call, "partial_json": .call,
        "finish_reason": .finish, "stop_reason": .finish, "done_reason": .finish,
        "stop_type": .finish,
    ]
    private static let inputCounts = [
        "prompt_tokens", "input_tokens", "prompt_eval_count", "tokens_evaluated",
    ]
    private static let outputCounts = [
        "completion_tokens", "output_tokens", "eval_count", "tokens_predicted",
    ]

    private(set) var parts: [Place: String] = [:]
    /// The tokens that the response bills.
    private(set) var counts = (input: 0, output: 0)

    /// - Parameter documents: A response, or the events of a stream.
    public init(_ documents: [JSONValue]) {
        for document in documents {
            let choice = Self.nativeChoice(of: document) ?? 0
            add(document, at: document["type"]?.string ?? "", choice: choice)
        }
    }

    /// llama.cpp's own routes give each choice a document. Returns its index, or nil for others.
    static func nativeChoice(of document: JSONValue) -> Int? {
        document["stop"]?.bool == nil ? nil : document["index"]?.integer
    }

    private mutating func add(_ value: JSONValue, at path: String, choice: Int) {
        for element in value.array ?? [] {
            let own = path.hasSuffix("/choices") ? element["index"]?.integer : nil
            add(element, at: path, choice: own ?? choice)
        }
        guard let object = value.object else { return }
        let isReasoning = (value["type"]?.string ?? "").contains("reasoning")
        let path = isReasoning ? path + "/reasoning" : path
        for (name, member) in zip(object.keys, object.values) where member != .null {
            if Self.inputCounts.contains(name) {
                counts.input = max(counts.input, member.integer ?? 0)
            } else if Self.outputCounts.contains(name) {
                counts.output = max(counts.output, member.integer ?? 0)
            } else if var kind = Self.kinds[name], member.string != nil || kind == .call {
                // The Responses API tells its kinds of text apart by their types.
                if kind == .text, path.contains("reasoning") { kind = .reasoning }
                if kind == .text, path.contains("_call_") { kind = .call }
                let text = member.string ?? JSONText.of(member)
                let place = Place(kind: kind, choice: choice, path: path + "/" + name)
                if !text.isEmpty { parts[place, default: ""] += text }
            } else if Self.containers.contains(name) {
                add(member, at: path + "/" + name, choice: choice)
            }
        }
    }

    func texts(_ kind: Kind, of choice: Int) -> [String] {
        parts.filter { $0.key.kind == kind && $0.key.choice == choice }.map(\.value)
    }

    /// How a response departs from the one that its records make, as a clause. Nil if it doesn't.
    public func fault(comparedWith right: ShownContent) -> String? {
        let places = Set(parts.keys).union(right.parts.keys).filter {
            !(parts[$0] ?? "").utf8.elementsEqual((right.parts[$0] ?? "").utf8)
        }
        return Kind.allCases.first { kind in places.contains { $0.kind == kind } }.map {
            "the \($0.rawValue) of its response is not that of its tokens"
        } ?? fault(billingAtMost: right.counts)
    }

    func fault(billingAtMost right: (input: Int, output: Int)) -> String? {
        [("prompt", counts.input, right.input), ("generated", counts.output, right.output)]
            .first { $1 > $2 }.map {
                "its response's usage counts \($1) \($0) tokens, and not \($2)"
            }
    }
}
