import Primitives

/// A JSON Schema's constraints on a string: its patterns, formats and length.
struct TextForm: Hashable, Sendable {
    /// The regular expressions that a string must or must not match, from JSON Schema's `pattern`
    /// keyword.
    var rules = PatternRules()
    /// A string's JSON Schema formats, such as `date` or `email`. They are annotations, and are
    /// enforced only if the other constraints allow a string in these formats.
    var formats: [TextFormat] = []
    /// A string's minimum and maximum length in characters, from `minLength` and `maxLength`.
    var minimum = 0
    var maximum: Int?

    init() {}

    init(_ rules: PatternRules) { self.rules = rules }

    mutating func add(_ other: TextForm) {
        rules.add(other.rules)
        formats += other.formats.filter { !formats.contains($0) }
        minimum = max(minimum, other.minimum)
        maximum = other.maximum.map { min($0, maximum ?? $0) } ?? maximum
    }

    func allowsLength(of text: String) -> Bool {
        let count = text.unicodeScalars.count
        return count >= minimum && count <= maximum ?? .max
    }

    /// Returns the regular expressions that a JSON string must satisfy, including those of
    /// enforceable formats, and their DFA. The DFA is nil if every string matches.
    func settled() throws(PatternError) -> (rules: PatternRules, automaton: TextAutomaton?) {
        if let format = formats.first {
            var all = rules
            for format in formats { all.add(format.known.rules) }
            let isAlone = rules.isEmpty && formats.count == 1
            if let automaton = isAlone ? format.known.automaton : try? TextAutomaton(all),
                let count = try? TextCount(automaton, minimum: minimum, maximum: maximum),
                count.isPossible
            {
                return (all, automaton)
            }
        }
        return (rules, rules.isEmpty ? nil : try TextAutomaton(rules))
    }
}

extension Pattern {
    /// A regular expression that matches any one of these literal strings, and nothing else.
    static func words(_ words: [String]) -> Pattern {
        .sequence([.start, anyOf(words), .end])
    }

    /// A regular expression that matches any text in which one of these literal strings occurs.
    static func anyOf(_ words: [String]) -> Pattern {
        .choice(
            words.map { word in
                .sequence(word.unicodeScalars.map { .set(CharacterSet([$0.value...$0.value])) })
            })
    }
}

extension GrammarProgram {
    /// Adds grammar nodes that match a quoted JSON string with the pattern, format and length
    /// constraints in `form`.
    mutating func string(_ form: TextForm, next: Int) throws(PatternError) -> Int {
        guard let automaton = try form.settled().automaton else {
            return string(minimum: form.minimum, maximum: form.maximum, next: next)
        }
        let close = byte("\"", next: next)
        return byte("\"", next: try text(automaton, form, hasEscapes: true, next: close))
    }

    /// Adds grammar nodes that match a string's characters, which a DFA must accept within the
    /// length bounds in `form`. `hasEscapes` selects JSON's escapes instead of plain text.
    mutating func text(
        _ automaton: TextAutomaton, _ form: TextForm, hasEscapes: Bool, next: Int
    ) throws(PatternError) -> Int {
        let count = try TextCount(automaton, minimum: form.minimum, maximum: form.maximum)
        guard count.isPossible else { return add(.fork([])) }
        guard count.matters else {
            var writer = TextFormWriter(automaton, hasEscapes: hasEscapes, next: next)
            return try writer.write(into: &self)
        }
        var writer = TextFormWriter(automaton, count, hasEscapes: hasEscapes, next: Self.end)
        return add(.countedText(try writer.write(into: &self), count.bounds, next: next))
    }
}

/// Translates a DFA over characters into grammar nodes that match the UTF-8 bytes and escapes of a
/// JSON string.
private struct TextFormWriter {
    /// The cache key for grammar nodes that match a character's UTF-8 continuation bytes, so that
    /// equal nodes are shared.
    private struct Rest: Hashable {
        var bytes: ArraySlice<ClosedRange<UInt8>>
        var target: Int
    }

    /// The cache key for a grammar node that matches the letters allowed after a backslash in a
    /// JSON string.
    private struct Escapes: Hashable {
        var letters: [UInt8]
        var target: Int
    }

    private let automaton: TextAutomaton
    /// The tables that enforce a JSON string's length bounds. Nil if every string that matches the
    /// pattern has a valid length.
    private let count: TextCount?
    private let next: Int
    /// How each character class of the DFA is written in a JSON string: the UTF-8 bytes of its
    /// literal characters, and the escape letters of the others.
    private var plain: [[ByteRanges]] = []
    private var escaped: [[UInt8]] = []
    /// The index of the grammar node that was built for each DFA state.
    private var nodes: [Int: Int] = [:]
    private var pending: [(state: Int, node: Int)] = []
    private var rests: [Rest: Int] = [:]
    private var escapes: [Escapes: Int] = [:]

    private static let letters: [(UInt32, Unicode.Scalar)] = [
        (0x08, "b"), (0x09, "t"), (0x0A, "n"), (0x0C, "f"), (0x0D, "r"), (0x22, "\""), (0x5C, "\\"),
    ]

    /// Prepares to translate a DFA into grammar nodes for the contents of a JSON string.
    ///
    /// - Parameter next: the grammar node that follows the string's contents.
    init(_ automaton: TextAutomaton, _ count: TextCount? = nil, hasEscapes: Bool, next: Int) {
        (self.automaton, self.count, self.next) = (automaton, count, next)
        // Control characters without a short escape are never generated.
        let special = CharacterSet(hasEscapes ? [0...0x1F, 0x22...0x22, 0x5C...0x5C] : [])
            .complement
        for set in automaton.classes {
            let itself = special.complement.union(set.complement).complement
            plain.append(itself.ranges.flatMap { ByteRanges.split($0) })
            escaped.append(
                Self.letters.filter { hasEscapes && set.contains($0.0) }.map { UInt8(ascii: $0.1) })
        }
    }

    mutating func write(into program: inout GrammarProgram) throws(PatternError) -> Int {
        let start = node(of: 0, &program)
        while let (state, node) = pending.popLast() {
            guard program.nodes.count <= Limits.grammarNodeCount else {
                throw PatternError(reason: "is too large")
            }
            var ways = characters(from: automaton.states[state], &program)
            if automaton.states[state].isAccepted { ways.append(next) }
            program[node] = .fork(ways)
        }
        return start
    }

    private mutating func node(of state: Int, _ program: inout GrammarProgram) -> Int {
        if let known = nodes[state] { return known }
        let index = program.add(.fork([]))
        nodes[state] = index
        pending.append((state, index))
        return index
    }

    /// Builds the grammar nodes for a JSON string's next character from a DFA state. A
    /// length-limited string needs one node per next state, because each has its own remaining
    /// length. Otherwise one node is enough.
    private mutating func characters(
        from state: TextAutomaton.State, _ program: inout GrammarProgram
    ) -> [Int] {
        guard let count else {
            let edges = edges(of: state, to: nil, &program)
            return [program.add(.step(edges))]
        }
        var ways: [Int] = []
        var seen: Set<Int> = []
        for case let following? in state.next where seen.insert(following).inserted {
            let step = program.add(.step(edges(of: state, to: following, &program)))
            ways.append(program.add(.countedCharacter(step, rests: count.rests[following])))
        }
        return ways
    }

    /// Converts a DFA state's character transitions to grammar edges on the first byte of each
    /// character or escape.
    ///
    /// - Parameter wanted: the only next state to include, or nil for all.
    private mutating func edges(
        of state: TextAutomaton.State, to wanted: Int?, _ program: inout GrammarProgram
    ) -> [GrammarProgram.Edge] {
        var edges: [GrammarProgram.Edge] = []
        for (kind, following) in state.next.enumerated() {
            guard let following, following == wanted ?? following else { continue }
            let target = node(of: following, &program)
            for ranges in plain[kind] {
                let rest = self.rest(ranges.bytes.dropFirst(), target, &program)
                edges.append(.init(ranges.bytes[0], rest))
            }
            if !escaped[kind].isEmpty {
                let key = Escapes(letters: escaped[kind], target: target)
                let letters =
                    escapes[key]
                    ?? program.add(.step(escaped[kind].map { .init($0...$0, target) }))
                escapes[key] = letters
                let backslash = UInt8(ascii: "\\")
                edges.append(.init(backslash...backslash, letters))
            }
        }
        return edges
    }

    /// Builds the grammar nodes that match a character's UTF-8 continuation bytes.
    private mutating func rest(
        _ bytes: ArraySlice<ClosedRange<UInt8>>, _ target: Int, _ program: inout GrammarProgram
    ) -> Int {
        guard let first = bytes.first else { return target }
        let key = Rest(bytes: bytes, target: target)
        if let known = rests[key] { return known }
        let rest = self.rest(bytes.dropFirst(), target, &program)
        let index = program.add(.step([.init(first, rest)]))
        rests[key] = index
        return index
    }
}
