import Gateway
import Grammars
import Platform
import Primitives
import Synchronization
import TextGeneration
import Tokenizers

/// Caches one model's recent grammars and matchers. Matchers learn a grammar's states lazily, so a
/// repeated schema starts without delay.
final class ModelGrammars: Sendable {
    private let model: TextModel
    /// The grammars of recently seen schemas and tools.
    private let cache = Mutex(GrammarCache())
    /// Built with the first grammar, because most models never need one.
    private let vocabulary = Mutex<GrammarVocabulary?>(nil)
    /// The matchers, most recent last. The lock must be held briefly, because the mesh thread waits
    /// for it.
    private let matchers = Mutex<[GrammarMatcher]>([])

    /// The process-wide thread that builds grammars for all models. Nil if the thread could not be
    /// created.
    private static let maker = try? WorkerThread(name: "bored-grammars")

    init(_ model: TextModel) { self.model = model }

    /// Runs `job` once the request's grammar is ready: immediately, or on the grammar thread, so
    /// that a long tool list does not delay other requests.
    func whenReady(
        for request: AnswerRequest, _ traits: ModelTraits, _ job: @escaping @Sendable () -> Void
    ) {
        let plan = request.grammarPlan(for: traits)
        let isReady = plan.isFree || cache.withLock { $0.outcome(of: plan) != nil }
        let isTaken =
            !isReady
            && Self.maker?.submit { [self] in
                // `prepare` reports any error.
                if let grammar = try? grammar(for: plan) { keep(matcher(for: grammar)) }
                job()
            } == true
        if !isTaken { job() }
    }

    /// Adapts the request to the model, using cached grammars.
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

    /// Returns a matcher in its initial state.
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

    /// Caches a matcher with the states it has learned.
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
