import Chats
import Grammars
import Platform
import Primitives
import Synchronization
import TextGeneration
import Tokenizers
import Transformers

/// Caches one model's recent grammars for constrained decoding, and their matchers. Matchers
/// compute token masks lazily and keep them, so a repeated JSON schema starts without delay.
final class ModelGrammars: Sendable {
    private let model: TextModel
    /// The compiled grammars of recently seen JSON schemas and tool definitions.
    private let cache = Mutex(GrammarCache())
    /// The model's vocabulary, indexed for constrained decoding. It is built on first use, because
    /// most models never get such a request.
    private let vocabulary = Mutex<GrammarVocabulary?>(nil)
    /// This lock must be held briefly, because the node's event loop waits for it.
    private let matchers = Mutex(MatcherCache())

    /// The process-wide thread that compiles constrained-decoding grammars for all models. Nil if
    /// the thread could not be created.
    private static let maker = try? WorkerThread(name: "bored-grammars")

    init(_ model: TextModel) { self.model = model }

    /// Runs a job once an API request's constrained-decoding grammar is compiled: immediately, or
    /// on a background thread, so that a long tool list does not delay other requests.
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

    /// Turns an API request's tools and JSON schema into chat messages and a grammar for the model,
    /// reusing cached grammars.
    func prepare(
        _ request: AnswerRequest, for traits: ModelTraits
    ) throws(InvalidRequest) -> PreparedRequest {
        try request.prepared(for: traits, grammar: grammar)
    }

    private func grammar(for plan: GrammarPlan) throws(InvalidRequest) -> Grammar? {
        if let known = cache.withLock({ $0.outcome(of: plan) }) { return try known.get() }
        let outcome = Result { () throws(InvalidRequest) in try plan.grammar() }
        cache.withLock { $0.add(outcome, of: plan) }
        return try outcome.get()
    }

    /// Returns the constrained-decoding matcher for the response to one prompt of an API request,
    /// which lets the model reason before `grammar` applies if the request asks for that.
    func matcher(
        for grammar: Grammar, of request: AnswerRequest, _ traits: ModelTraits, promptIDs: [Int]
    ) -> GrammarMatcher {
        let end = model.end(ofPrompt: promptIDs)
        return matcher(for: request.allowingThoughts(before: grammar, traits, promptEnd: end))
    }

    /// Returns a constrained-decoding matcher at the start of a grammar, with any token masks that
    /// earlier responses computed.
    func matcher(for grammar: Grammar) -> GrammarMatcher {
        let vocabulary = vocabulary.withLock { vocabulary in
            let made = vocabulary ?? GrammarVocabulary(model.tokenizer)
            vocabulary = made
            return made
        }
        return matchers.withLock { $0.matcher(for: grammar, vocabulary) }
            ?? GrammarMatcher(grammar, vocabulary)
    }

    /// Caches a grammar matcher with the token masks it has computed, for later responses that use
    /// the same grammar.
    func keep(_ matcher: GrammarMatcher) { matchers.withLock { $0.keep(matcher) } }
}
