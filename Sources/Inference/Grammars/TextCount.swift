import Primitives

/// The length bounds, in characters, that a grammar enforces on a JSON string with a pattern or
/// format.
struct TextBounds: Hashable, Sendable {
    /// A JSON string's minimum and maximum length in characters. They are 0 and nil if no string
    /// that matches its pattern could violate them.
    var minimum = 0
    var maximum: Int?
    /// The most characters that finishing a string's pattern can require from any point. With at
    /// least this many left, the maximum length does not restrict the next character.
    var reserve = 0
}

/// Lookup tables that let constrained decoding keep a string within its length bounds, character by
/// character, while it also follows a pattern's DFA.
struct TextCount: Sendable {
    private(set) var bounds = TextBounds()
    /// A table for enforcing a string's length bounds: `rests[state][n]` is the fewest characters,
    /// but at least `n`, that lead from a DFA state to a match, for `n` up to the minimum length.
    /// It is `impossible` if there is no such match.
    private(set) var rests: [[Int32]] = []

    static let impossible = Int32.max

    init(_ automaton: TextAutomaton, minimum: Int, maximum: Int?) throws(PatternError) {
        let followers = automaton.states.map { state in
            Array(Set(state.next.compactMap { $0 })).sorted()
        }
        let fewest = Self.fewest(automaton, followers)
        if minimum > Int(fewest[0]) { bounds.minimum = minimum }
        if let maximum, maximum < Self.most(followers) ?? .max { bounds.maximum = maximum }
        bounds.reserve = Int(fewest.lazy.filter { $0 != Self.impossible }.max() ?? 0)
        guard fewest.count * (bounds.minimum + 1) <= Limits.grammarNodeCount else {
            throw PatternError(reason: "is too large when combined with 'minLength'")
        }
        rests = fewest.map { [$0] }
        for count in 0..<bounds.minimum {
            let next = followers.map { states in
                let least = states.map { rests[$0][count] }.min() ?? Self.impossible
                return least == Self.impossible ? least : least + 1
            }
            for (state, least) in next.enumerated() { rests[state].append(least) }
        }
    }

    /// Whether some string both matches the pattern and is within the schema's length bounds.
    var isPossible: Bool {
        let least = rests[0][bounds.minimum]
        return least != Self.impossible && Int(least) <= bounds.maximum ?? .max
    }

    /// Whether some string that matches the pattern violates the schema's length bounds, so that
    /// the grammar must count characters.
    var matters: Bool { bounds.minimum > 0 || bounds.maximum != nil }

    /// The distance in characters from each DFA state to the nearest accepting state.
    private static func fewest(_ automaton: TextAutomaton, _ followers: [[Int]]) -> [Int32] {
        var origins: [[Int]] = Array(repeating: [], count: followers.count)
        for (state, states) in followers.enumerated() {
            for next in states { origins[next].append(state) }
        }
        var fewest = Array(repeating: impossible, count: followers.count)
        var reached = followers.indices.filter { automaton.states[$0].isAccepted }
        var count: Int32 = 0
        while !reached.isEmpty {
            var new: [Int] = []
            for state in reached where fewest[state] == impossible {
                fewest[state] = count
                new += origins[state]
            }
            reached = new
            count += 1
        }
        return fewest
    }

    /// The length of the longest string that a DFA accepts, or nil if it is unbounded.
    private static func most(_ followers: [[Int]]) -> Int? {
        // Kahn's topological sort, which never visits the states in a cycle.
        var originCounts = Array(repeating: 0, count: followers.count)
        for next in followers.joined() { originCounts[next] += 1 }
        var lengths = Array(repeating: 0, count: followers.count)
        var pending = followers.indices.filter { originCounts[$0] == 0 }
        var seenCount = 0
        while let state = pending.popLast() {
            seenCount += 1
            for next in followers[state] {
                lengths[next] = max(lengths[next], lengths[state] + 1)
                originCounts[next] -= 1
                if originCounts[next] == 0 { pending.append(next) }
            }
        }
        return seenCount == followers.count ? lengths.max() : nil
    }
}
