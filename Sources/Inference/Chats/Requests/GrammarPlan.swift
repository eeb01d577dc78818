public import Grammars
import JSON
import Primitives

/// An LRU cache of compiled grammars. Clients tend to resend the same tools and schemas.
public struct GrammarCache: Sendable {
    public typealias Outcome = Result<Grammar?, InvalidRequest>

    private var known: [(plan: GrammarPlan, outcome: Outcome)] = []

    public init() {}

    /// The cached grammar, or compilation error, for the tools and response format in `plan`. Nil
    /// on a cache miss.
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

/// All the inputs that determine the grammar for constrained decoding of a response, such as its
/// tools and response format. It also serves as the key of the grammar cache.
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

    /// Whether a request has neither a response format nor callable tools, so its output needs no
    /// grammar.
    public var isFree: Bool { form == .text && choice == .never }

    /// Compiles the grammar that constrains a response to the request's tools and response format.
    /// Throws if a schema uses an unsupported feature.
    public func grammar() throws(InvalidRequest) -> Grammar? {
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

    /// Extends `grammar` to allow a reasoning message first, for models such as gpt-oss that write
    /// reasoning and the response as separate messages.
    private func withThoughts(before grammar: Grammar) -> Grammar {
        guard case .messages(let marks) = thoughts else { return grammar }
        let thoughts = Grammar.sequence([
            .literal(marks.thoughts), .text(upTo: marks.end), .literal(marks.next),
        ])
        return .sequence([.repetition(of: thoughts, maximum: 1), grammar])
    }

    /// The grammar that enforces a request's response format, without tool calls. Nil for free
    /// text.
    private func answer() throws(InvalidRequest) -> Grammar? {
        let grammar: Grammar
        do throws(GrammarError) {
            switch form {
            case .text: return nil
            case .json: grammar = .jsonObject
            case .schema(let schema): grammar = try Grammar(schema: schema)
            case .pattern(let pattern): grammar = try Grammar(pattern: pattern)
            case .choice(let texts): grammar = .choice(texts.map(Grammar.literal))
            }
        } catch {
            throw .invalidSchema("\(error)")
        }
        guard case .messages(let marks) = thoughts, !marks.answer.isEmpty else { return grammar }
        return .sequence([.literal(marks.answer), grammar])
    }
}
