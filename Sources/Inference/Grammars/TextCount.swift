import Primitives

/// The bounds on a string's length in characters.
struct TextBounds: Hashable, Sendable {
    /// The bounds are 0 and nil if no matching string could violate them.
    var minimum = 0
    var maximum: Int?
    /// With at least this many characters left, the maximum does not restrict the next character.
    var reserve = 0
}

/// The tables that keep an automaton's strings within their length bounds, character by character.
struct TextCount: Sendable {
    private(set) var bounds = TextBounds()
    /// `rests[state][n]` is the length of the shortest completion from `state` that has at least
    /// `n` characters, for `n` up to the minimum. It is `impossible` if there is none.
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

    /// Whether any accepted string has a valid length.
    var isPossible: Bool {
        let least = rests[0][bounds.minimum]
        return least != Self.impossible && Int(least) <= bounds.maximum ?? .max
    }

    /// Whether any accepted string has an invalid length.
    var matters: Bool { bounds.minimum > 0 || bounds.maximum != nil }

    /// The distance from each state to the nearest accepting state.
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

    /// The length of the longest accepted string, or nil if it is unbounded.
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
