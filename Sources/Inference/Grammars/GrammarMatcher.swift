import Primitives

/// Tracks a response's position in a grammar and computes which tokens may come next. It is a value
/// type, so copies advance independently.
///
/// The matcher builds the grammar's states lazily and caches them. To reuse that work, keep a
/// matcher and start each new response from a copy.
public struct GrammarMatcher: Hashable, Sendable {
    public let grammar: Grammar
    public let vocabulary: GrammarVocabulary
    /// The tokens accepted so far.
    public private(set) var ids: [Int] = []
    private var states: GrammarStates
    private var state: Int32
    private var allowed: [Int32: AllowedTokens] = [:]
    private var allowedByteCount = 0

    public init(_ grammar: Grammar, _ vocabulary: GrammarVocabulary) {
        self.grammar = grammar
        self.vocabulary = vocabulary
        var program = GrammarProgram()
        let start = program.add(grammar.part, next: GrammarProgram.end)
        states = GrammarStates(program, start: start)
        state = states.start
    }

    /// Returns the tokens that may come next. EOS tokens are included exactly when the text may
    /// end.
    public mutating func allowedIDs() -> TokenSet {
        if let known = allowed[state] { return known.set(vocabulary) }
        forgetIfFull()
        let state = states.representative(
            of: state, byteCount: vocabulary.longestTokenByteCount)
        if let known = allowed[state] { return known.set(vocabulary) }
        let length = states.room(in: state).map { min($0, Limits.plainTokenLength) }
        let plain = length.map { (length: $0, set: vocabulary.plain[$0]) }
        let found = find(from: state, plain: plain?.set)
        let kept = AllowedTokens(found, plain: plain)
        if allowedByteCount + kept.byteCount > Limits.allowedTokensByteCount {
            allowed = [:]
            allowedByteCount = 0
        }
        allowed[state] = kept
        allowedByteCount += kept.byteCount
        return found
    }

    /// - Parameter plain: the allowed plain tokens, if they are already known.
    private mutating func find(from state: Int32, plain: TokenSet?) -> TokenSet {
        var found = plain ?? TokenSet(tokenCount: vocabulary.tokenCount)
        if plain == nil {
            add(vocabulary.words, wordBytes, behind: state, from: state, to: &found)
            let spaced = states.step(state, UInt8(ascii: " "))
            if spaced != GrammarStates.dead {
                add(vocabulary.spacedWords, wordBytes, behind: spaced, from: state, to: &found)
            }
            let wide = 0x80...0xFF as ClosedRange<UInt8>
            add(vocabulary.wide, wide, behind: state, from: state, to: &found)
            states.add(vocabulary.marks, from: state, to: &found)
        }
        states.add(vocabulary.others, from: state, to: &found)
        for (first, twin) in vocabulary.twins where found.contains(first) { found.insert(twin) }
        if states.isEnd(state) { for id in vocabulary.endIDs { found.insert(id) } }
        return found
    }

    /// Adds a whole group at once if `place` accepts any run of its bytes, and otherwise token by
    /// token.
    private mutating func add(
        _ group: TokenGroup, _ bytes: some Collection<UInt8>, behind place: Int32,
        from state: Int32, to found: inout TokenSet
    ) {
        if states.takesAll(bytes, in: place) {
            found.formUnion(group.set)
        } else {
            states.add(group, from: state, to: &found)
        }
    }

    /// Advances by one token. Returns false and changes nothing if the token is not allowed. An EOS
    /// token does not change the state.
    @discardableResult
    public mutating func accept(_ id: Int) -> Bool {
        if ends(with: id) { return states.isEnd(state) }
        forgetIfFull()
        let next = follow(id, from: state)
        guard next != GrammarStates.dead else { return false }
        state = next
        ids.append(id)
        return true
    }

    /// The length of the longest prefix of `draft` that the grammar allows.
    public mutating func allowedCount(of draft: [Int]) -> Int {
        forgetIfFull()
        var next = state
        for (index, id) in draft.enumerated() {
            next = ends(with: id) ? GrammarStates.dead : follow(id, from: next)
            if next == GrammarStates.dead { return index }
        }
        return draft.count
    }

    private mutating func follow(_ id: Int, from state: Int32) -> Int32 {
        let bytes = vocabulary.bytes(of: id)
        guard !bytes.isEmpty else { return GrammarStates.dead }
        var next = state
        for byte in bytes where next != GrammarStates.dead { next = states.step(next, byte) }
        return next
    }

    private mutating func forgetIfFull() {
        guard states.isFull else { return }
        state = states.forget(except: state)
        allowed = [:]
        allowedByteCount = 0
    }

    /// Whether this is an EOS token.
    public func ends(with id: Int) -> Bool { vocabulary.endIDs.contains(id) }

    /// Whether the text is complete, so that only an EOS token can follow.
    public var isComplete: Bool { states.isEnd(state) && states.isLast(state) }

    /// Whether the text may end here.
    public var mayEnd: Bool { states.isEnd(state) }

    /// Returns to the start of the grammar, keeping the cached states.
    public mutating func restart() {
        ids = []
        state = states.start
    }

    public static func == (left: GrammarMatcher, right: GrammarMatcher) -> Bool {
        left.vocabulary === right.vocabulary && left.ids == right.ids
            && left.grammar == right.grammar
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(grammar)
        hasher.combine(ids)
    }
}

/// A compact representation of the tokens that one state allows.
private enum AllowedTokens: Sendable {
    case few([Int32])
    /// All plain tokens up to a length, plus a list of others.
    case plain(length: Int, others: [Int32])
    case many(TokenSet)

    /// - Parameter plain: a set of plain tokens that is known to be a subset of `set`.
    init(_ set: TokenSet, plain: (length: Int, set: TokenSet)?) {
        let others = plain.map { set.subtracting($0.set) } ?? set
        if others.count > 2 * set.words.count {
            self = .many(set)
        } else if let plain {
            self = .plain(length: plain.length, others: others.ids)
        } else {
            self = .few(others.ids)
        }
    }

    func set(_ vocabulary: GrammarVocabulary) -> TokenSet {
        var (set, ids): (TokenSet, [Int32])
        switch self {
        case .many(let set): return set
        case .few(let few): (set, ids) = (TokenSet(tokenCount: vocabulary.tokenCount), few)
        case .plain(let length, let others): (set, ids) = (vocabulary.plain[length], others)
        }
        for id in ids { set.insert(Int(id)) }
        return set
    }

    var byteCount: Int {
        switch self {
        case .few(let ids), .plain(_, let ids): 4 * ids.count + 64
        case .many(let set): 8 * set.words.count
        }
    }
}
