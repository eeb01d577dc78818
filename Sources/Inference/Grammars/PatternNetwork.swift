import Primitives

/// A regular expression's NFA over characters (Thompson 1968), which searches for a match anywhere
/// in a text.
struct PatternNetwork: Sendable {
    /// A state of a regular expression's NFA: a character set, a branch, an anchor or the accepting
    /// state.
    enum Node: Sendable {
        case set(Int, next: Int)
        case fork([Int])
        case start(next: Int)
        case end(next: Int)
        /// The NFA's accepting state: the regular expression has matched, regardless of what
        /// follows.
        case found
    }

    private(set) var nodes: [Node] = [.found]
    private(set) var first = 0
    static let found = 0

    /// Builds the NFA for a regular expression, and appends the character sets that it uses to
    /// `sets`.
    init(_ pattern: Pattern, sets: inout [CharacterSet]) throws(PatternError) {
        first = try build(pattern, next: Self.found, &sets)
        guard !pattern.beginsAtStart else { return }
        nodes.append(.fork([]))
        let again = nodes.count - 1
        nodes.append(.set(Self.number(of: .all, &sets), next: again))
        nodes[again] = .fork([first, again + 1])
        first = again
    }

    private static func number(of set: CharacterSet, _ sets: inout [CharacterSet]) -> Int {
        if let known = sets.firstIndex(of: set) { return known }
        sets.append(set)
        return sets.count - 1
    }

    private mutating func add(_ node: Node) throws(PatternError) -> Int {
        guard nodes.count < Limits.patternNodeCount else {
            throw PatternError(reason: "is too large")
        }
        nodes.append(node)
        return nodes.count - 1
    }

    private mutating func build(
        _ pattern: Pattern, next: Int, _ sets: inout [CharacterSet]
    ) throws(PatternError) -> Int {
        switch pattern {
        case .set(let set): return try add(.set(Self.number(of: set, &sets), next: next))
        case .start: return try add(.start(next: next))
        case .end: return try add(.end(next: next))
        case .sequence(let parts):
            var start = next
            for part in parts.reversed() { start = try build(part, next: start, &sets) }
            return start
        case .choice(let parts):
            var ways: [Int] = []
            for part in parts { ways.append(try build(part, next: next, &sets)) }
            return try add(.fork(ways))
        case .repetition(let part, let minimum, let maximum):
            var start = next
            if let maximum {
                for _ in 0..<min(maximum - minimum, Limits.patternNodeCount) {
                    start = try add(.fork([try build(part, next: start, &sets), next]))
                }
            } else {
                start = try add(.fork([]))
                nodes[start] = .fork([try build(part, next: start, &sets), next])
            }
            for _ in 0..<min(minimum, Limits.patternNodeCount) {
                start = try build(part, next: start, &sets)
            }
            return start
        }
    }

    /// Reduces a set of active NFA states to a sorted list of those that affect the rest of the
    /// match. Once the accepting state is reached, only it remains.
    func simplified(_ reached: Set<Int>) -> [Int] {
        if reached.contains(Self.found) { return [Self.found] }
        return reached.sorted().filter {
            switch nodes[$0] {
            case .set, .end: true
            case .fork, .start, .found: false
            }
        }
    }

    /// Adds the epsilon closure of the NFA state `index` to `nodes`.
    func reach(
        _ index: Int, atStart: Bool = false, atEnd: Bool = false, into nodes: inout Set<Int>
    ) {
        var pending = [index]
        while let index = pending.popLast() {
            guard nodes.insert(index).inserted else { continue }
            switch self.nodes[index] {
            case .set, .found: break
            case .fork(let ways): pending += ways
            case .start(let next): if atStart { pending.append(next) }
            case .end(let next): if atEnd { pending.append(next) }
            }
        }
    }
}

extension Pattern {
    /// Whether a regular expression is anchored at the start of the text in all of its
    /// alternatives.
    fileprivate var beginsAtStart: Bool {
        switch self {
        case .start: true
        case .sequence(let parts): parts.first?.beginsAtStart ?? false
        case .choice(let parts): parts.allSatisfy(\.beginsAtStart)
        case .set, .end, .repetition: false
        }
    }
}
