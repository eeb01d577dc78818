/// A regular expression that a whole response has to match, compiled.
struct PatternGrammar: Hashable, Sendable {
    /// The expression as bytes, because strings compare equal in any Unicode normalization.
    let source: [UInt8]
    private(set) var program = GrammarProgram()
    let start: Int

    init(_ pattern: String) throws(GrammarError) {
        source = Array(pattern.utf8)
        do throws(PatternError) {
            var rules = try PatternRules(pattern)
            rules.matched[0] = .sequence([.start, rules.matched[0], .end])
            let automaton = try TextAutomaton(rules)
            guard !automaton.isEmpty else { throw PatternError(reason: "matches no text") }
            start = try program.text(
                automaton, TextForm(), hasEscapes: false, next: GrammarProgram.end)
        } catch {
            throw GrammarError(
                "The regular expression \(error.reason). Write it with only characters, ranges "
                    + "such as [a-zA-Z], \\d, \\w, \\s, groups, | and quantifiers.")
        }
    }

    static func == (left: PatternGrammar, right: PatternGrammar) -> Bool {
        left.source == right.source
    }

    func hash(into hasher: inout Hasher) { hasher.combine(source) }
}
