import Primitives

/// How many characters a text may have.
struct TextBounds: Hashable, Sendable {
    /// 0 and nil where no text has fewer or more.
    var minimum = 0
    var maximum: Int?
    /// With so many characters left, any that the text's form allows may come.
    var reserve = 0
}

/// How the length of an automaton's texts is held to its bounds, character by character.
struct TextCount: Sendable {
    private(set) var bounds = TextBounds()
    /// For each state the fewest characters with which a text ends, where at least 0, 1, 2, …,
    /// `minimum` have to follow; `impossible` where no text has so many.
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
            throw PatternError(reason: "is too large together with the least length of the text")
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

    /// Whether any text has the right length.
    var isPossible: Bool {
        let least = rests[0][bounds.minimum]
        return least != Self.impossible && Int(least) <= bounds.maximum ?? .max
    }

    /// Whether any text has a wrong one.
    var matters: Bool { bounds.minimum > 0 || bounds.maximum != nil }

    /// The fewest characters that lead from each state to the end of a text.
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

    /// The characters of the longest text; nil where a text can always go on.
    private static func most(_ followers: [[Int]]) -> Int? {
        // Kahn's order: a state comes when all before it have come, and never within a circle.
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
