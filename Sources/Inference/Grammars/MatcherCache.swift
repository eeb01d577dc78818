import Primitives

/// The matchers of recent grammars. Matchers compute token masks lazily and keep them, so a
/// repeated JSON schema starts without delay.
package struct MatcherCache: Sendable {
    /// The most recently used comes last.
    private var matchers: [GrammarMatcher] = []

    package init() {}

    /// Returns a matcher at the start of a grammar, if an earlier response has left one.
    package func matcher(for grammar: Grammar, _ vocabulary: GrammarVocabulary) -> GrammarMatcher? {
        matchers.first { $0.vocabulary === vocabulary && $0.grammar == grammar }
    }

    /// Keeps a response's matcher for later responses with the same grammar.
    package mutating func keep(_ matcher: GrammarMatcher) {
        var matcher = matcher
        matcher.restart()
        matchers.removeAll { $0 == matcher }
        matchers.append(matcher)
        if matchers.count > Limits.keptGrammarCount { matchers.removeFirst() }
    }
}
