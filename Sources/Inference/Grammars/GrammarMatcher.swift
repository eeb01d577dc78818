import Primitives

/// Tracks a response's position in a grammar and computes which tokens may come next. It is a value
/// type, so copies advance independently.
///
/// The matcher builds the grammar's states lazily and caches them. To reuse that work, keep a
/// matcher and start each new response from a copy.
public struct GrammarMatcher: Hashable, Sendable {
    public let grammar: Grammar
    public let vocabulary: GrammarVocabulary
    /// The IDs of the generated tokens that the grammar matcher has accepted so far.
    public private(set) var ids: [Int] = []
    private var states: GrammarStates
    private var state: Int32
    private var allowed: [Int32: AllowedTokens] = [:]
    private var allowedByteCount = 0
    /// The most grammar positions to visit for one token mask, if the grammar is a stranger's.
    package var effortLimit = Int.max
    /// Whether a matcher with such a limit has given up a mask, because it took too long or might
    /// differ from another computer's. The empty mask in its place must not end a response.
    package private(set) var isExhausted = false

    public init(_ grammar: Grammar, _ vocabulary: GrammarVocabulary) {
        self.grammar = grammar
        self.vocabulary = vocabulary
        var program = GrammarProgram()
        let start = program.add(grammar.part, next: GrammarProgram.end)
        states = GrammarStates(program, start: start)
        state = states.start
    }

    /// Returns the token mask for constrained decoding: the tokens that the grammar allows next.
    /// EOS tokens are included exactly when the text may end.
    public mutating func allowedIDs() -> TokenSet {
        states.effortLeft = effortLimit
        let found = mask()
        let isWithinLimit = exchange(&states.effortLeft, with: .max) >= 0
        guard effortLimit != .max, !isWithinLimit || states.isIncomplete else { return found }
        isExhausted = true
        return TokenSet(tokenCount: vocabulary.tokenCount)
    }

    private mutating func mask() -> TokenSet {
        if let known = allowed[state] { return known.set(vocabulary) }
        forgetIfFull()
        let state = states.representative(
            of: state, byteCount: vocabulary.longestTokenByteCount)
        if let known = allowed[state] { return known.set(vocabulary) }
        let length = states.room(in: state).map { min($0, Limits.plainTokenLength) }
        let plain = length.map { (length: $0, set: vocabulary.plain[$0]) }
        let found = find(from: state, plain: plain?.set)
        guard states.effortLeft >= 0 else { return found }
        let kept = AllowedTokens(found, plain: plain)
        if allowedByteCount + kept.byteCount > Limits.allowedTokensByteCount {
            allowed = [:]
            allowedByteCount = 0
        }
        allowed[state] = kept
        allowedByteCount += kept.byteCount
        return found
    }

    /// Computes the set of tokens that a grammar state allows next.
    ///
    /// - Parameter plain: the allowed tokens among those that need no escaping in a JSON string, if
    ///   they are already known.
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

    /// Adds the tokens of a vocabulary group that the grammar allows to a token mask. The whole
    /// group is added at once if the state `place` accepts any run of `bytes`. Otherwise each token
    /// is checked.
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

    /// Advances the grammar matcher by one generated token. Returns false and changes nothing if
    /// the grammar does not allow the token. An EOS token does not change the state.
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

    /// The number of leading draft tokens that the grammar allows, for speculative decoding.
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

    /// Whether the token `id` is an end-of-sequence (EOS) token.
    public func ends(with id: Int) -> Bool { vocabulary.endIDs.contains(id) }

    /// Whether the generated text has reached the end of the grammar, so that only an EOS token can
    /// follow.
    public var isComplete: Bool { states.isEnd(state) && states.isLast(state) }

    /// Whether the text generated so far is a complete match of the grammar, so that generation may
    /// stop.
    public var mayEnd: Bool { states.isEnd(state) }

    /// Resets the matcher to the start of its grammar for a new response, keeping the cached
    /// automaton states.
    public mutating func restart() {
        (ids, isExhausted) = ([], false)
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

/// A cached token mask: the tokens that one grammar state allows, stored compactly.
private enum AllowedTokens: Sendable {
    case few([Int32])
    /// A token mask stored as all tokens of up to `length` characters that need no escaping in a
    /// JSON string, plus a list of other tokens.
    case plain(length: Int, others: [Int32])
    case many(TokenSet)

    /// Stores the token mask `set` in a compact form for caching.
    ///
    /// - Parameter plain: all tokens up to some length that need no escaping in a JSON string, if
    ///   they are known to be a subset of `set`.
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
