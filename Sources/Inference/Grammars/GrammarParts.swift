/// Compiles a grammar's syntax tree into the graph of byte-matching nodes that constrained decoding
/// runs.
extension GrammarProgram {
    mutating func add(_ part: Grammar.Part, next: Int) -> Int {
        switch part {
        case .literal(let bytes): return literal(bytes, next: next)
        case .json: return add(.call(anyValue().value, next: next))
        case .object: return add(.call(anyValue().object, next: next))
        case .schema(let schema):
            return add(.call(append(schema.program, start: schema.start), next: next))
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
        let places = literal.map { _ in add(.fork([])) }
        for (count, place) in places.enumerated() {
            let edges = Self.edges(after: count, of: literal) { reached in
                reached == literal.count ? next : places[reached]
            }
            self[place] = .step(edges)
        }
        return places[0]
    }

    private mutating func text(without literal: [UInt8], next: Int) -> Int {
        guard !literal.isEmpty else {
            let place = add(.fork([]))
            self[place] = .fork([add(.step([Edge(0...255, place)])), next])
            return place
        }
        let places = literal.map { _ in add(.fork([])) }
        for (count, place) in places.enumerated() {
            let edges = Self.edges(after: count, of: literal) { reached in
                reached == literal.count ? nil : places[reached]
            }
            self[place] = .fork([add(.step(edges)), next])
        }
        return places[0]
    }

    /// The byte transitions of a string search automaton for `literal`, in the state where `count`
    /// bytes have matched (Knuth, Morris and Pratt 1977). `target` maps the new match length to a
    /// grammar node.
    private static func edges(
        after count: Int, of literal: [UInt8], target: (Int) -> Int?
    ) -> [Edge] {
        var edges: [Edge] = []
        for byte in 0...255 as ClosedRange<UInt8> {
            let text = literal[..<count] + [byte]
            let reached = (0...text.count).last { text.suffix($0) == literal.prefix($0) } ?? 0
            guard let target = target(reached) else { continue }
            if let last = edges.last, last.target == target, last.upper + 1 == byte {
                edges[edges.count - 1].upper = byte
            } else {
                edges.append(Edge(byte...byte, target))
            }
        }
        return edges
    }
}
