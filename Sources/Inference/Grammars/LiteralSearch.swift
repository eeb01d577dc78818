/// A DFA over bytes that finds any of several literals in a text (Aho and Corasick 1975). State 0
/// is the start.
struct LiteralSearch {
    /// For each state of a string search automaton, the transitions that don't lead back to the
    /// start.
    private var transitions: [[UInt8: Int]] = [[:]]
    /// For each state of a string search automaton, whether a literal has just ended.
    private(set) var isMatch = [false]

    /// Builds an automaton that searches for `literals`. It also has a state of its own for a text
    /// that ends with each prefix of `watched`.
    init(_ literals: [[UInt8]], watching watched: [UInt8] = []) {
        for literal in literals {
            let state = insert(literal)
            isMatch[state] = true
        }
        _ = insert(watched)
        var queue = transitions[0].values.map { (state: $0, fallback: 0) }[...]
        while let (state, fallback) = queue.popFirst() {
            for (byte, child) in transitions[state] {
                queue.append((child, transitions[fallback][byte] ?? 0))
            }
            let inherited = transitions[fallback]
            transitions[state].merge(inherited) { own, _ in own }
            isMatch[state] = isMatch[state] || isMatch[fallback]
        }
    }

    private mutating func insert(_ literal: [UInt8]) -> Int {
        var state = 0
        for byte in literal {
            if transitions[state][byte] == nil {
                transitions[state][byte] = transitions.count
                transitions.append([:])
                isMatch.append(false)
            }
            state = transitions[state][byte] ?? 0
        }
        return state
    }

    /// The state of a string search automaton after reading `text` from the start.
    func state(after text: some Sequence<UInt8>) -> Int {
        text.reduce(0) { transitions[$0][$1] ?? 0 }
    }

    /// The grammar edges for the transitions of a string search automaton's state on `bytes`.
    /// `target` gives the grammar node for each next state, or nil to forbid it.
    func edges(
        from state: Int, on bytes: ClosedRange<UInt8> = 0...255, target: (Int) -> Int?
    ) -> [GrammarProgram.Edge] {
        var edges: [GrammarProgram.Edge] = []
        func add(_ range: Range<Int>, _ next: Int) {
            guard !range.isEmpty, let node = target(next) else { return }
            edges.append(.init(UInt8(range.lowerBound)...UInt8(range.upperBound - 1), node))
        }
        var start = Int(bytes.lowerBound)
        for (byte, next) in transitions[state].sorted(by: <) where bytes.contains(byte) {
            add(start..<Int(byte), 0)
            start = Int(byte) + 1
            add(Int(byte)..<start, next)
        }
        add(start..<Int(bytes.upperBound) + 1, 0)
        return edges
    }
}
