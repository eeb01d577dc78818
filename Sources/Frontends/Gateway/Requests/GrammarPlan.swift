public import Grammars
import JSON
import Primitives

/// An LRU cache of compiled grammars. Clients tend to resend the same tools and schemas.
public struct GrammarCache: Sendable {
    public typealias Outcome = Result<Grammar?, GatewayError>

    private var known: [(plan: GrammarPlan, outcome: Outcome)] = []

    public init() {}

    /// The cached result for `plan`, or nil on a cache miss.
    public mutating func outcome(of plan: GrammarPlan) -> Outcome? {
        guard let index = known.firstIndex(where: { $0.plan == plan }) else { return nil }
        known.append(known.remove(at: index))
        return known[known.count - 1].outcome
    }

    public mutating func add(_ outcome: Outcome, of plan: GrammarPlan) {
        known.removeAll { $0.plan == plan }
        known.append((plan, outcome))
        if known.count > Limits.cachedGrammarCount { known.removeFirst() }
    }
}

/// All the inputs that determine a response's grammar. It also serves as the cache key.
public struct GrammarPlan: Hashable, Sendable {
    private let form: ResponseFormat
    private let toolForm: ToolCallFormat
    private let thoughts: ReasoningFormat?
    private let hasChannels: Bool
    private var tools: [Tool] = []
    private var choice = ToolChoice.never
    private var allowsSeveralCalls = true

    init(_ request: AnswerRequest, _ traits: ChatTemplateTraits) {
        form = request.form
        toolForm = traits.toolForm ?? .tagged
        thoughts = traits.thoughts
        hasChannels = traits.hasChannels
        for case .chat(let chat) in request.prompts {
            tools = chat.tools
            choice = tools.isEmpty ? .never : chat.toolChoice
            allowsSeveralCalls = chat.allowsSeveralCalls
        }
    }

    /// Whether the output is unconstrained and needs no grammar.
    public var isFree: Bool { form == .text && choice == .never }

    /// Builds the grammar. Throws if a schema uses an unsupported feature.
    public func grammar() throws(GatewayError) -> Grammar? {
        let maximum = allowsSeveralCalls ? Limits.callsPerAnswer : 1
        let calls = ToolGrammar(form: toolForm, thoughts: thoughts, tools: tools)
        switch choice {
        case .never: return try answer().map { withThoughts(before: $0) }
        case .named(let name):
            let named = tools.filter { $0.name == name }
            let call = ToolGrammar(form: toolForm, thoughts: thoughts, tools: named)
            return withThoughts(before: try call.calls(maximum: 1))
        case .required: return withThoughts(before: try calls.calls(maximum: maximum))
        case .automatic:
            if let answer = try answer() {
                return withThoughts(
                    before: .choice([answer, try calls.calls(maximum: maximum)]))
            }
            return hasChannels
                ? nil : try calls.textWithCalls(allowsSeveral: allowsSeveralCalls)
        }
    }

    /// Allows a reasoning message before `grammar`, for models that respond with several messages.
    private func withThoughts(before grammar: Grammar) -> Grammar {
        guard case .messages(let marks) = thoughts else { return grammar }
        let thoughts = Grammar.sequence([
            .literal(marks.thoughts), .text(upTo: marks.end), .literal(MessageMarks.next),
        ])
        return .sequence([.repetition(of: thoughts, maximum: 1), grammar])
    }

    /// The grammar of a response without tool calls.
    private func answer() throws(GatewayError) -> Grammar? {
        var header = ""
        if case .messages(let marks) = thoughts { header = marks.answer }
        switch form {
        case .text: return nil
        case .json:
            return header.isEmpty ? .jsonObject : .sequence([.literal(header), .jsonObject])
        case .schema(let schema):
            do throws(GrammarError) {
                let grammar = try Grammar(schema: schema)
                return header.isEmpty ? grammar : .sequence([.literal(header), grammar])
            } catch {
                throw GatewayError(.invalidRequest, "\(error)", parameter: "response_format")
            }
        }
    }
}
