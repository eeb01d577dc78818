import Primitives

/// A DFA over characters that accepts the strings matching all of a set of required regular
/// expressions and none of a set of forbidden ones.
struct TextAutomaton: Sendable {
    /// A DFA state and its transitions.
    struct State: Sendable {
        var isAccepted: Bool
        /// A DFA state's successor for each character class, or nil where no accepted string can
        /// continue.
        var next: [Int?]
    }

    private(set) var states: [State] = []
    /// The DFA's alphabet: classes of characters that its regular expressions never distinguish.
    private(set) var classes: [CharacterSet] = []

    /// Whether the automaton accepts no string.
    var isEmpty: Bool { !lives.contains(true) || !lives[0] }
    private var lives: [Bool] = []

    init(_ rules: PatternRules) throws(PatternError) {
        var sets: [CharacterSet] = []
        var networks: [PatternNetwork] = []
        for pattern in rules.matched + rules.avoided {
            networks.append(try PatternNetwork(pattern, sets: &sets))
        }
        let members = Self.classify(sets, into: &classes)
        var builder = TextAutomatonBuilder(
            networks: networks, matchedCount: rules.matched.count, members: members)
        states = try builder.build(classCount: classes.count)
        prune()
    }

    /// Partitions all characters into the equivalence classes that the character sets in `sets`
    /// distinguish, to form a DFA's alphabet. Returns which classes each set contains.
    private static func classify(
        _ sets: [CharacterSet], into classes: inout [CharacterSet]
    ) -> [[Bool]] {
        var bounds: Set<UInt32> = [0, 0xD800, 0xE000]
        for set in sets {
            for range in set.ranges {
                bounds.insert(range.lowerBound)
                bounds.insert(range.upperBound + 1)
            }
        }
        let starts = bounds.sorted().filter { $0 < 0x110000 && $0 != 0xD800 }
        var numbers: [[Bool]: Int] = [:]
        var ranges: [[ClosedRange<UInt32>]] = []
        var kinds: [[Bool]] = []
        for (index, start) in starts.enumerated() {
            let end = index + 1 < starts.count ? starts[index + 1] - 1 : 0x10FFFF
            let kind = sets.map { $0.contains(start) }
            let number = numbers[kind] ?? ranges.count
            if number == ranges.count {
                numbers[kind] = number
                ranges.append([])
                kinds.append(kind)
            }
            ranges[number].append(start...end)
        }
        classes = ranges.map { CharacterSet($0) }
        return sets.indices.map { set in kinds.map { $0[set] } }
    }

    /// Removes the DFA's transitions that can't lead to an accepting state.
    private mutating func prune() {
        var origins: [[Int]] = Array(repeating: [], count: states.count)
        for (index, state) in states.enumerated() {
            for case let next? in Set(state.next) { origins[next].append(index) }
        }
        lives = Array(repeating: false, count: states.count)
        var pending = states.indices.filter { states[$0].isAccepted }
        while let index = pending.popLast() {
            guard !lives[index] else { continue }
            lives[index] = true
            pending += origins[index]
        }
        for index in states.indices {
            states[index].next = states[index].next.map { $0.flatMap { lives[$0] ? $0 : nil } }
        }
    }

    /// Whether some string that a DFA accepts contains the character `scalar`.
    func mayContain(_ scalar: Unicode.Scalar) -> Bool {
        guard let kind = classes.firstIndex(where: { $0.contains(scalar.value) }) else {
            return false
        }
        return states.contains { $0.next[kind] != nil }
    }

    func matches(_ text: String) -> Bool {
        guard !isEmpty else { return false }
        var state = 0
        for scalar in text.unicodeScalars {
            guard let kind = classes.firstIndex(where: { $0.contains(scalar.value) }),
                let next = states[state].next[kind]
            else { return false }
            state = next
        }
        return states[state].isAccepted
    }
}

/// Builds one DFA from the NFAs of several regular expressions, by subset construction over all of
/// them at once.
private struct TextAutomatonBuilder {
    let networks: [PatternNetwork]
    /// How many of the NFAs, counted from the first, a string must match. It must not match the
    /// rest.
    let matchedCount: Int
    /// For each character set in the NFAs, which of the DFA's character classes it contains.
    let members: [[Bool]]
    private var numbers: [[[Int]]: Int] = [:]
    private var places: [[[Int]]] = []
    private var workCount = 0

    init(networks: [PatternNetwork], matchedCount: Int, members: [[Bool]]) {
        self.networks = networks
        self.matchedCount = matchedCount
        self.members = members
    }

    mutating func build(classCount: Int) throws(PatternError) -> [TextAutomaton.State] {
        var states: [TextAutomaton.State] = []
        _ = number(
            of: networks.map { network in
                var nodes: Set<Int> = []
                network.reach(network.first, atStart: true, into: &nodes)
                return network.simplified(nodes)
            })
        while states.count < places.count {
            let place = places[states.count]
            var next: [Int?] = []
            for kind in 0..<classCount {
                next.append(follow(place, kind).map { number(of: $0) })
                workCount += 1 + place.reduce(0) { $0 + $1.count }
            }
            guard places.count <= Limits.patternStateCount, workCount <= Limits.patternWorkCount
            else { throw PatternError(reason: "is too complex") }
            states.append(.init(isAccepted: isAccepted(place, isFirst: states.isEmpty), next: next))
        }
        return states
    }

    private mutating func number(of place: [[Int]]) -> Int {
        if let known = numbers[place] { return known }
        numbers[place] = places.count
        places.append(place)
        return places.count - 1
    }

    /// One step of subset construction: advances every NFA's active states by one character class.
    /// Returns nil if no string can be accepted any more.
    private func follow(_ place: [[Int]], _ kind: Int) -> [[Int]]? {
        var result: [[Int]] = []
        for (index, network) in networks.enumerated() {
            var nodes: Set<Int> = []
            for node in place[index] {
                switch network.nodes[node] {
                case .found: nodes.insert(node)
                case .set(let set, let next) where members[set][kind]:
                    network.reach(next, into: &nodes)
                case .set, .fork, .start, .end: break
                }
            }
            let left = network.simplified(nodes)
            let isHopeless = index < matchedCount ? left.isEmpty : left == [PatternNetwork.found]
            if isHopeless { return nil }
            result.append(left)
        }
        return result
    }

    private func isAccepted(_ place: [[Int]], isFirst: Bool) -> Bool {
        networks.indices.allSatisfy { index in
            var nodes: Set<Int> = []
            for node in place[index] {
                guard case .end = networks[index].nodes[node] else { continue }
                networks[index].reach(node, atStart: isFirst, atEnd: true, into: &nodes)
            }
            let isFound =
                place[index].contains(PatternNetwork.found) || nodes.contains(PatternNetwork.found)
            return isFound == (index < matchedCount)
        }
    }
}
