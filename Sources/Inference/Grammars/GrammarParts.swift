/// Compiles a grammar's syntax tree into the graph of byte-matching nodes that constrained decoding
/// runs.
extension GrammarProgram {
    mutating func add(_ part: Grammar.Part, next: Int) -> Int {
        switch part {
        case .literal(let bytes): return literal(bytes, next: next)
        case .json: return add(.call(anyValue().value, next: next))
        case .object: return add(.call(anyValue().object, next: next))
        case .schema(let schema):
            let rule = schemaRules[schema.key] ?? append(schema.program, start: schema.start)
            schemaRules[schema.key] = rule
            return add(.call(rule, next: next))
        case .pattern(let pattern):
            return add(.call(append(pattern.program, start: pattern.start), next: next))
        case .text(let literal): return text(upTo: literal, next: next)
        case .textWithout(let literal): return text(without: literal, next: next)
        case .sequence(let parts):
            var start = next
            for part in parts.reversed() { start = add(part.part, next: start) }
            return start
        case .choice(let parts): return fork(parts.map { add($0.part, next: next) })
        case .repetition(let part, let minimum, let maximum):
            let body = add(part.part, next: Self.end)
            return add(.loop(body: body, minimum: minimum, maximum: maximum, next: next))
        }
    }

    private mutating func text(upTo literal: [UInt8], next: Int) -> Int {
        guard !literal.isEmpty else { return next }
        let search = LiteralSearch([literal])
        let places = search.isMatch.map { $0 ? next : add(.fork([])) }
        for (state, place) in places.enumerated() where !search.isMatch[state] {
            self[place] = .step(search.edges(from: state) { places[$0] })
        }
        return places[0]
    }

    private mutating func text(without literal: [UInt8], next: Int) -> Int {
        text(avoiding: LiteralSearch(literal.isEmpty ? [] : [literal]), next: next)[0]
    }

    /// Adds grammar nodes that match any text in which `search` finds nothing. Returns the node for
    /// each state of the search, of which the first is the start.
    mutating func text(avoiding search: LiteralSearch, next: Int) -> [Int] {
        let places = search.isMatch.map { _ in add(.fork([])) }
        for (state, place) in places.enumerated() where !search.isMatch[state] {
            let edges = search.edges(from: state) { search.isMatch[$0] ? nil : places[$0] }
            self[place] = .fork([add(.step(edges)), next])
        }
        return places
    }
}
