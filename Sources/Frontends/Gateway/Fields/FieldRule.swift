public import JSON

/// The kinds of request body. Each has its own fields.
public struct RequestKinds: OptionSet, Hashable, Sendable {
    public let rawValue: Int
    public init(rawValue: Int) { self.rawValue = rawValue }

    static let chat = RequestKinds(rawValue: 1 << 0)
    static let completions = RequestKinds(rawValue: 1 << 1)
    static let responses = RequestKinds(rawValue: 1 << 2)
    static let messages = RequestKinds(rawValue: 1 << 3)
    static let completion = RequestKinds(rawValue: 1 << 4)
    static let infill = RequestKinds(rawValue: 1 << 5)
    static let ollamaChat = RequestKinds(rawValue: 1 << 6)
    static let ollamaGenerate = RequestKinds(rawValue: 1 << 7)
    /// The object `options` in those two.
    public static let options = RequestKinds(rawValue: 1 << 8)
    static let embeddings = RequestKinds(rawValue: 1 << 9)
    static let ollamaEmbed = RequestKinds(rawValue: 1 << 10)
    static let rerank = RequestKinds(rawValue: 1 << 11)
    static let tokenize = RequestKinds(rawValue: 1 << 12)
    static let detokenize = RequestKinds(rawValue: 1 << 13)
    static let ollamaModel = RequestKinds(rawValue: 1 << 14)
    static let ollamaOlderEmbed = RequestKinds(rawValue: 1 << 15)
    /// Added to the kind of a chat whose prompt is only counted or shown.
    static let counting = RequestKinds(rawValue: 1 << 16)

    static let openAI: RequestKinds = [.chat, .completions]
    static let llamaCpp: RequestKinds = [.completion, .infill]
    static let ollama: RequestKinds = [.ollamaChat, .ollamaGenerate]
    static let ollamaEmbeddings: RequestKinds = [.ollamaEmbed, .ollamaOlderEmbed]
    /// Wherever sampling settings go.
    static let sampled: RequestKinds = [.openAI, .responses, .messages, .llamaCpp, .options]
    static let all = RequestKinds(rawValue: 1 << 16 - 1)
}

/// What the server does with some fields of requests.
public struct FieldRule: Sendable {
    public enum Treatment: Hashable, Sendable {
        case honored
        /// The field has no effect here, and changes no text or embedding elsewhere.
        case harmless
        /// The field is rejected, unless its value changes nothing.
        case refused(unless: Neutral)
    }

    /// The values with which a field changes nothing. Null is always one.
    public enum Neutral: Hashable, Sendable {
        /// `false`, 0, -1, and an empty string, list or object.
        case off
        case among([JSONValue])
        case negative
        case atMost(Int)

        static var never: Neutral { .among([]) }
        static func only(_ values: JSONValue...) -> Neutral { .among(values) }

        func has(_ value: JSONValue) -> Bool {
            switch self {
            case .off:
                [.bool(false), .string(""), .array([]), .object(JSONObject())].contains(value)
                    || value.number == 0 || value.number == -1
            case .among(let values):
                values.contains { $0 == value || $0.number != nil && $0.number == value.number }
            case .negative: value.number ?? 0 < 0
            case .atMost(let most): value.number ?? .infinity <= Double(most)
            }
        }
    }

    /// The fields. A dot joins an object's name to that of a member.
    public let names: [String]
    public let kinds: RequestKinds
    public let treatment: Treatment
    /// What the fields do or why they don't matter, or else a clause that says what to do instead.
    public let note: String

    /// - Parameter names: The fields, separated by spaces.
    init(_ treatment: Treatment, _ names: String, _ kinds: RequestKinds, _ note: String) {
        self.names = names.split(whereSeparator: \.isWhitespace).map(String.init)
        (self.kinds, self.treatment, self.note) = (kinds, treatment, note)
    }

    /// Every field of the APIs of OpenAI, Anthropic, Ollama, vLLM and llama.cpp, and this server's
    /// own. A test compares them with those APIs' schemas, and the manual's page is made from them.
    /// The first rule that applies counts.
    public static let all = harmless + honored + refused

    /// The members that only label an object such as `response_format`, and so may go unread.
    static let labels = ["type", "name", "description", "strict"]

    public static var honoredNames: [String] { honored.flatMap(\.names) }

    private static let byName = Dictionary(
        grouping: all.flatMap { rule in rule.names.map { ($0, rule) } }, by: \.0
    ).mapValues { $0.map(\.1) }

    /// The objects whose members have rules of their own.
    private static let groups = Set(
        byName.keys.compactMap { name in name.firstIndex(of: ".").map { String(name[..<$0]) } })

    public static func rule(for name: String, in kinds: RequestKinds) -> FieldRule? {
        byName[name]?.first { !$0.kinds.isDisjoint(with: kinds) }
    }

    /// Whether the members of an object are accounted for one by one.
    static func isGroup(_ name: String, in kinds: RequestKinds) -> Bool {
        groups.contains(name) && rule(for: name, in: kinds) == nil
    }
}
