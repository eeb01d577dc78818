import Gateway
import Grammars
import Primitives
import Runtime
import Synchronization
import Tokenizers

/// What a model's answers were held to lately. A grammar's states are learnt on the way, so who
/// comes with the same schema again is served at once.
final class ModelGrammars: Sendable {
    private let model: TextModel
    /// Of the schemas and tools that came lately.
    private let cache = Mutex(GrammarCache())
    /// Made for the first grammar: most models never get one.
    private let vocabulary = Mutex<GrammarVocabulary?>(nil)
    /// The latest last. Held for a moment only, since the thread of the mesh waits for it.
    private let matchers = Mutex<[GrammarMatcher]>([])

    /// Makes the grammars of all models, as long as the process lives. Nil where the machine has no
    /// more threads.
    private static let maker = try? WorkerThread(name: "bored-grammars")

    init(_ model: TextModel) { self.model = model }

    /// Runs `job` when the request's grammar is there: at once, or on the thread that makes it, so
    /// that nobody else waits for a long list of tools.
    func whenReady(
        for request: AnswerRequest, _ traits: ModelTraits, _ job: @escaping @Sendable () -> Void
    ) {
        let plan = request.grammarPlan(for: traits)
        let isReady = plan.isFree || cache.withLock { $0.outcome(of: plan) != nil }
        let isTaken =
            !isReady
            && Self.maker?.submit { [self] in
                // `prepare` tells why one can't be made.
                if let grammar = try? grammar(for: plan) { keep(matcher(for: grammar)) }
                job()
            } == true
        if !isTaken { job() }
    }

    /// The request as the model gets it.
    func prepare(
        _ request: AnswerRequest, for traits: ModelTraits
    ) throws(GatewayError) -> PreparedRequest {
        try request.prepared(for: traits, grammar: grammar)
    }

    private func grammar(for plan: GrammarPlan) throws(GatewayError) -> Grammar? {
        if let known = cache.withLock({ $0.outcome(of: plan) }) { return try known.get() }
        let outcome = Result { () throws(GatewayError) in try plan.grammar() }
        cache.withLock { $0.add(outcome, of: plan) }
        return try outcome.get()
    }

    /// A matcher at the beginning of a text.
    func matcher(for grammar: Grammar) -> GrammarMatcher {
        let known = matchers.withLock { $0.first { $0.grammar == grammar } }
        if let known { return known }
        let vocabulary = vocabulary.withLock { vocabulary in
            let made = vocabulary ?? makeVocabulary()
            vocabulary = made
            return made
        }
        return GrammarMatcher(grammar, vocabulary)
    }

    /// Keeps what an answer's matcher has learnt.
    func keep(_ matcher: GrammarMatcher) {
        var matcher = matcher
        matcher.restart()
        matchers.withLock { matchers in
            matchers.removeAll { $0.grammar == matcher.grammar }
            matchers.append(matcher)
            if matchers.count > Limits.keptGrammarCount { matchers.removeFirst() }
        }
    }

    private func makeVocabulary() -> GrammarVocabulary {
        let tokenizer = model.tokenizer
        return GrammarVocabulary(
            tokens: tokenizer.model.tokens.indices.map {
                tokenizer.bytes(of: $0, skipSpecial: true)
            },
            endIDs: model.stopIDs)
    }
}
