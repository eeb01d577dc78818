import Primitives

/// A grammar compiled to a graph over bytes, whose nodes can call other nodes like procedures and
/// so recurse.
///
/// The graph is built backward: each builder takes the node that follows and returns its own first
/// node. A rule is a subgraph that leads to `end`, so that it can be called.
struct GrammarProgram: Sendable {
    /// A transition in a compiled grammar: any byte in a range leads to the node `target`.
    struct Edge: Hashable, Sendable {
        var lower: UInt8
        var upper: UInt8
        var target: Int

        init(_ bytes: ClosedRange<UInt8>, _ target: Int) {
            (lower, upper, self.target) = (bytes.lowerBound, bytes.upperBound, target)
        }
    }

    /// One instruction of a compiled grammar, such as matching a byte, branching or calling a rule.
    /// Its operands refer to other nodes by index.
    enum Node: Hashable, Sendable {
        /// A grammar node that returns from the current rule, or at the top level, ends the text.
        case end
        /// A grammar node that consumes one byte and follows its matching edges. Several edges may
        /// match the same byte.
        case step([Edge])
        case fork([Int])
        case call(Int, next: Int)
        case loop(body: Int, minimum: Int, maximum: Int?, next: Int)
        /// A grammar node that matches the contents of a JSON string with both a pattern and length
        /// bounds, counting its characters. It returns like a call once the string is long enough.
        case countedText(Int, TextBounds, next: Int)
        /// A grammar node that matches the next character of a length-limited string, but only if
        /// the string can still reach a valid length. `rests[n]` is the length of the shortest way
        /// to finish it with at least `n` more characters.
        case countedCharacter(Int, rests: [Int32])
        indirect case members(MemberList)
        /// A grammar node that leads to `next` only if a condition on the enclosing object's
        /// members holds.
        case gate(MemberGate, next: Int)
    }

    static let end = 0
    /// The index of the built-in grammar rule that matches one character of a JSON string, literal
    /// or escaped.
    static let character = 1

    private(set) var nodes: [Node]
    /// The rules of the JSON Schemas that a compiled grammar already contains, so that each is
    /// added once.
    var schemaRules: [[UInt8]: Int] = [:]
    /// A compiled grammar's rules for any JSON value and any JSON object, once they are built.
    var anyRules: (value: Int, object: Int)?

    /// The nodes that every compiled grammar starts with: the end node and the rule for a JSON
    /// string character.
    private static let prelude: [Node] = {
        var start = GrammarProgram(nodes: [.end, .fork([])])
        start.nodes[character] = start.characterNode()
        return start.nodes
    }()

    init() { nodes = Self.prelude }

    private init(nodes: [Node]) { self.nodes = nodes }

    subscript(index: Int) -> Node {
        get { nodes[index] }
        set { nodes[index] = newValue }
    }

    mutating func add(_ node: Node) -> Int {
        nodes.append(node)
        return nodes.count - 1
    }

    mutating func byte(_ byte: UInt8, next: Int) -> Int { add(.step([Edge(byte...byte, next)])) }

    mutating func byte(_ character: Unicode.Scalar, next: Int) -> Int {
        byte(UInt8(ascii: character), next: next)
    }

    mutating func literal(_ bytes: some BidirectionalCollection<UInt8>, next: Int) -> Int {
        var start = next
        for value in bytes.reversed() { start = byte(value, next: start) }
        return start
    }

    mutating func fork(_ ways: [Int]) -> Int { ways.count == 1 ? ways[0] : add(.fork(ways)) }

    /// Adds grammar nodes that match any one of these byte strings, sharing their common prefixes
    /// in a trie.
    mutating func words(_ words: [[UInt8]], next: Int) -> Int {
        let sorted = words.sorted { $0.lexicographicallyPrecedes($1) }
        return self.words(sorted[...], from: 0, next: next)
    }

    private mutating func words(_ words: ArraySlice<[UInt8]>, from depth: Int, next: Int) -> Int {
        if words.count == 1, let word = words.first { return literal(word[depth...], next: next) }
        var edges: [Edge] = []
        var rest = words.drop { $0.count == depth }
        let endsHere = rest.count < words.count
        while let byte = rest.first?[depth] {
            let group = rest.prefix { $0[depth] == byte }
            edges.append(Edge(byte...byte, self.words(group, from: depth + 1, next: next)))
            rest = rest[group.endIndex...]
        }
        let step = add(.step(edges))
        return endsHere ? add(.fork([step, next])) : step
    }

    /// Copies another compiled grammar's nodes into this one, and returns the new index of its
    /// `start` node.
    mutating func append(_ other: GrammarProgram, start: Int) -> Int {
        let offset = nodes.count - Self.prelude.count
        func moved(_ index: Int) -> Int { index < Self.prelude.count ? index : index + offset }
        for node in other.nodes.dropFirst(Self.prelude.count) {
            switch node {
            case .end: nodes.append(.end)
            case .step(let edges):
                nodes.append(.step(edges.map { Edge($0.lower...$0.upper, moved($0.target)) }))
            case .fork(let ways): nodes.append(.fork(ways.map(moved)))
            case .call(let rule, let next):
                nodes.append(.call(moved(rule), next: moved(next)))
            case .loop(let body, let minimum, let maximum, let next):
                nodes.append(
                    .loop(
                        body: moved(body), minimum: minimum, maximum: maximum, next: moved(next)))
            case .countedText(let start, let bounds, let next):
                nodes.append(.countedText(moved(start), bounds, next: moved(next)))
            case .countedCharacter(let step, let rests):
                nodes.append(.countedCharacter(moved(step), rests: rests))
            case .members(let list): nodes.append(.members(list.moved(moved)))
            case .gate(let gate, let next): nodes.append(.gate(gate, next: moved(next)))
            }
        }
        return moved(start)
    }
}

// MARK: dead ends

extension GrammarProgram {
    /// Removes the dead ends of a compiled grammar, so that decoding never starts a text that it
    /// can't finish. Returns false if no path from `start` remains.
    mutating func prune(from start: Int) -> Bool {
        let lives = livingNodes()
        for (index, node) in nodes.enumerated() {
            switch node {
            case .end: break
            case .step(let edges): nodes[index] = .step(edges.filter { lives[$0.target] })
            case .fork(let ways): nodes[index] = .fork(ways.filter { lives[$0] })
            case .members(let list):
                nodes[index] = lives[index] ? .members(list.pruned(lives)) : .fork([])
            case .call, .countedText, .countedCharacter, .gate:
                if !lives[index] { nodes[index] = .fork([]) }
            case .loop(let body, _, _, let next):
                if !lives[index] {
                    nodes[index] = .fork([])
                } else if !lives[body] {
                    nodes[index] = .fork([next])
                }
            }
        }
        return lives[start]
    }

    /// For each node of a compiled grammar, whether an end node can be reached from it.
    private func livingNodes() -> [Bool] {
        var origins: [[Int32]] = Array(repeating: [], count: nodes.count)
        for (index, node) in nodes.enumerated() {
            for other in node.followers { origins[other].append(Int32(index)) }
        }
        var lives = Array(repeating: false, count: nodes.count)
        var pending = nodes.indices.filter { nodes[$0] == .end }
        while let index = pending.popLast() {
            guard !lives[index], canLive(nodes[index], lives) else { continue }
            lives[index] = true
            pending += origins[index].map { Int($0) }
        }
        return lives
    }

    private func canLive(_ node: Node, _ lives: [Bool]) -> Bool {
        switch node {
        case .end: true
        case .step(let edges): edges.contains { lives[$0.target] }
        case .fork(let ways): ways.contains { lives[$0] }
        case .call(let rule, let next), .countedText(let rule, _, let next):
            lives[rule] && lives[next]
        case .countedCharacter(let next, _), .gate(_, let next): lives[next]
        case .members(let list): list.isPossible(lives)
        case .loop(let body, let minimum, let maximum, let next):
            lives[next] && minimum <= maximum ?? .max && (minimum == 0 || lives[body])
        }
    }
}

extension GrammarProgram.Node {
    fileprivate var followers: [Int] {
        switch self {
        case .end: []
        case .step(let edges): edges.map(\.target)
        case .fork(let ways): ways
        case .call(let rule, let next), .countedText(let rule, _, let next): [rule, next]
        case .countedCharacter(let next, _), .gate(_, let next): [next]
        case .members(let list): list.rests + [list.unlisted ?? list.next, list.next]
        case .loop(let body, _, _, let next): [body, next]
        }
    }
}
