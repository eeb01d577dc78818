public import Grammars

/// The state of one response's decoding loop. It decides which positions to run next and samples
/// tokens from their logits.
///
/// The caller takes `nextRows`, embeds the tokens, runs them through all layers, and passes the
/// result to `accept`. Several prefill steps may be in flight at once, and only the final position
/// of the last one yields a token. Local and distributed generation share this loop.
public struct Generation: Sendable {
    /// The input of one forward pass: a range of the prompt and response tokens, followed by any
    /// draft tokens.
    public struct Rows: Hashable, Sendable {
        public var start: Int
        public var count: Int
        /// The speculative draft tokens that a step verifies. Empty if the step samples no token.
        public var draft: [Int]
        /// Whether a step samples a token from its last position's logits, and from those of any
        /// draft positions.
        public var yieldsToken: Bool
        /// Whether a step needs the logits of every position, to compute the prompt logprobs.
        public var foretellsPrompt: Bool

        public init(
            start: Int, count: Int, draft: [Int] = [], yieldsToken: Bool,
            foretellsPrompt: Bool = false
        ) {
            self.start = start
            self.count = count
            self.draft = draft
            self.yieldsToken = yieldsToken
            self.foretellsPrompt = foretellsPrompt
        }

        /// The number of tokens in the step, including draft tokens.
        public var rowCount: Int { count + draft.count }
        /// The number of positions at the end of a step whose logits are needed.
        public var yieldingRowCount: Int {
            foretellsPrompt ? rowCount : yieldsToken ? 1 + draft.count : 0
        }
        /// The first sequence position in a step whose logits are needed.
        public var firstYieldingPosition: Int { start + rowCount - yieldingRowCount }
    }

    public let settings: GenerationSettings
    /// The token IDs of the prompt and the response so far, which are enough to resume the request.
    public private(set) var ids: [Int]
    public let promptCount: Int
    /// The prompt's image tokens, which the caller needs to embed a step, or nil if it has none.
    public private(set) var images: ImageTokens?
    public private(set) var finishReason: FinishReason?
    /// The error that ended a response instead of a finish reason: logits that are NaN or infinite.
    /// Callers must check it once there are no more forward passes to run.
    public private(set) var failure: GenerationError?
    /// The logprobs of the generated tokens, if the settings request them.
    public private(set) var likelihoods: [LogProbabilities] = []
    /// The logprobs of the prompt tokens, if the settings request them. They start at the second
    /// token, because nothing predicts the first.
    public private(set) var promptLikelihoods: [LogProbabilities] = []
    private let contextLength: Int
    private let originalContextLength: Int
    /// The initial KV cache capacity, which applies until the sequence outgrows it.
    private let firstCachePositionCount: Int
    private var sampler: Sampler
    /// The response's progress through its grammar in constrained decoding. A later response with
    /// the same grammar is faster if it restarts this matcher, which caches token masks.
    public private(set) var matcher: GrammarMatcher?
    /// The number of sequence positions that have been handed out for a forward pass.
    private var issuedCount = 0
    /// The number of sequence positions whose forward pass has completed.
    private var acceptedCount = 0
    private var budget = DraftBudget()
    /// The maximum number of prompt tokens in each upcoming step. Affects speed but never the
    /// output.
    public var stepRowLimit = Int.max
    /// The number of tokens drafted, and how many of them were accepted.
    public private(set) var draftedCount = 0
    public private(set) var heldDraftCount = 0

    /// Starts generating a response to a prompt. Throws if the prompt or the settings are invalid.
    ///
    /// - Parameters:
    ///   - contextLength: the maximum combined length of the prompt and the response.
    ///   - originalContextLength: the length beyond which a sequence uses LongRoPE's long factors
    ///     for all of its positions, or 0 if the model has only one set.
    ///   - firstCachePositionCount: the initial KV cache capacity. Caches grow only if the sequence
    ///     exceeds it.
    ///   - shape: the model's hyperparameters, which a prompt with images needs.
    public init(
        promptIDs: [Int], settings: GenerationSettings, vocabularySize: Int, contextLength: Int,
        originalContextLength: Int = 0, firstCachePositionCount: Int = .max,
        shape: ModelShape? = nil
    ) throws(GenerationError) {
        try settings.validate()
        guard !promptIDs.isEmpty else { throw .emptyPrompt }
        guard promptIDs.count < contextLength else {
            throw .promptTooLong(tokenCount: promptIDs.count, contextLength: contextLength)
        }
        let images = try settings.imageTokens(promptCount: promptIDs.count, shape: shape)
        ids = promptIDs
        for (position, id) in promptIDs.enumerated() where !(0..<vocabularySize).contains(id) {
            // Gemma 3's image token has no embedding, so drafters and penalties must not see it.
            guard images?.contains(position) == true else { throw .unknownToken(id) }
            ids[position] = 0
        }
        self.images = images
        self.settings = settings
        promptCount = promptIDs.count
        self.contextLength = contextLength
        self.originalContextLength = originalContextLength
        self.firstCachePositionCount = firstCachePositionCount
        sampler = Sampler(settings.sampling)
        matcher = settings.grammar
    }

    /// The tokens generated so far.
    public var answerIDs: ArraySlice<Int> { ids[promptCount...] }
    /// Whether more than one token is waiting for a forward pass, as during prefill or while a KV
    /// cache is rebuilt.
    public var hasPromptRows: Bool { ids.count - issuedCount > 1 }
    /// The maximum number of tokens that the prompt and the response can reach together.
    public var positionCountMaximum: Int {
        min(contextLength, promptCount + settings.maximumTokenCount)
    }

    /// The KV cache capacity that a response currently needs: its maximum sequence length, capped
    /// at the context length before RoPE scaling and at the initial capacity while the sequence
    /// fits in them. When this value grows, the caller must create new caches and call `rewind`,
    /// because RoPE may have changed for every position.
    public var cachePositionCount: Int {
        var count = positionCountMaximum
        for limit in [originalContextLength, firstCachePositionCount]
        where limit > 0 && ids.count <= limit {
            count = min(count, limit)
        }
        return count
    }

    /// Returns the token positions for the next forward pass, or nil if all are in flight or
    /// generation has finished.
    public mutating func nextRows() -> Rows? {
        guard finishReason == nil, failure == nil, issuedCount < ids.count else { return nil }
        let start = issuedCount
        var count = settings.rowCount(left: ids.count - start, limit: stepRowLimit)
        let foretellsPrompt =
            settings.keepsPromptLikelihoods && start < promptCount - 1
            && promptLikelihoods.count < promptCount - 1
        // Callers only have room for this many positions' logits.
        if foretellsPrompt { count = min(count, 1 + settings.draftCountMaximum) }
        if let images { count = images.stepCount(from: start, wanted: count) }
        issuedCount += count
        return Rows(
            start: start, count: count, yieldsToken: issuedCount == ids.count,
            foretellsPrompt: foretellsPrompt)
    }

    /// Returns the token positions for the next forward pass, and appends speculative draft tokens
    /// from `drafter` if it is a single-token decode step.
    public mutating func nextRows(draftedBy drafter: (any Drafter)?) -> Rows? {
        guard var rows = nextRows() else { return nil }
        guard let drafter, rows.count == 1, rows.yieldsToken else { return rows }
        // The response's last token needs no forward pass, but the last token that fits a smaller
        // cache does.
        let room = min(positionCountMaximum - 1, cachePositionCount) - ids.count
        let count = budget.draftCount(maximum: min(settings.draftCountMaximum, room))
        if count > 0 {
            rows.draft = drafter.draft(after: ids, count: count)
            precondition(rows.draft.count <= count, "the drafter returned too many tokens")
            if let allowedCount = matcher?.allowedCount(of: rows.draft) {
                rows.draft.removeLast(rows.draft.count - allowedCount)
            }
        }
        return rows
    }

    /// Returns the token IDs that a step feeds to the model, including any draft tokens.
    public func ids(of rows: Rows) -> [Int] {
        Array(ids[rows.start..<rows.start + rows.count]) + rows.draft
    }

    /// Completes a prefill step that needs no logits. Steps must complete in the order they were
    /// issued.
    public mutating func accept(_ rows: Rows) {
        precondition(
            rows.yieldingRowCount == 0 && rows.start == acceptedCount, "rows out of order")
        acceptedCount += rows.count
    }

    /// Completes a step, given the logits of its last position. Returns the sampled token, or nil
    /// if the response ended instead. Check `finishReason` afterward to see whether generation
    /// continues.
    public mutating func accept(_ rows: Rows, logits: Span<Float>) -> Int? {
        var chosen: Int?
        accept(rows, logits: logits, microseconds: 0) { id in
            chosen = id
            return true
        }
        return chosen
    }

    /// Completes a step, given logits of shape (yieldingRowCount, vocabulary). Passes each sampled
    /// token to `tell`. Draft tokens are accepted for as long as they match the sampled tokens and
    /// `tell` returns true.
    ///
    /// - Parameters:
    ///   - microseconds: the duration of the step, which is used to adapt the draft length.
    ///   - forced: returns a token to take instead of sampling one, if the grammar allows it.
    public mutating func accept(
        _ rows: Rows, logits: Span<Float>, microseconds: UInt64, forced: () -> Int? = { nil },
        tell: (Int) -> Bool
    ) {
        precondition(
            rows.yieldingRowCount > 0 && rows.start == acceptedCount, "rows out of order")
        precondition(finishReason == nil && logits.count % rows.yieldingRowCount == 0)
        let width = logits.count / rows.yieldingRowCount
        if rows.foretellsPrompt {
            guard admit(logits.extracting(0..<rows.count * width)) else { return }
            notePrompt(rows, logits, width: width)
        }
        guard rows.yieldsToken else {
            acceptedCount += rows.count
            return
        }
        let firstRow = rows.yieldingRowCount - 1 - rows.draft.count
        var heldCount = 0
        for row in 0...rows.draft.count {
            let place = (firstRow + row) * width
            let rowLogits = logits.extracting(place..<place + width)
            guard admit(rowLogits) else { return }
            let allowed = matcher?.allowedIDs()
            if let allowed, allowed.isEmpty {
                // No token in the vocabulary can continue the grammar.
                finishReason = .length
                break
            }
            let id =
                forced().flatMap { $0 < width && allowed?.contains($0) != false ? $0 : nil }
                ?? sampler.draw(
                    rowLogits, position: ids.count, ids: ids, promptCount: promptCount,
                    allowed: allowed)
            guard !settings.stopIDs.contains(id), matcher?.ends(with: id) != true else {
                finishReason = .stop
                break
            }
            ids.append(id)
            matcher?.accept(id)
            if let count = settings.likelihoodCount {
                likelihoods.append(LogProbabilities(rowLogits, of: id, bestCount: count))
            }
            if ids.count == positionCountMaximum { finishReason = .length }
            if !tell(id) || matcher?.isComplete == true { finishReason = .stop }
            guard finishReason == nil, row < rows.draft.count, id == rows.draft[row] else { break }
            heldCount += 1
        }
        // The next step overwrites the positions of rejected draft tokens.
        issuedCount = rows.start + rows.count + heldCount
        acceptedCount = issuedCount
        draftedCount += rows.draft.count
        heldDraftCount += heldCount
        budget.note(
            draftCount: rows.draft.count, acceptedCount: heldCount, microseconds: microseconds)
    }

    /// Returns whether logits can be sampled from, and fails the response if not. Negative infinity
    /// only rules a token out, but NaN or positive infinity means that the forward pass went wrong.
    private mutating func admit(_ logits: Span<Float>) -> Bool {
        // The loop has no branch, so that it is vectorized.
        var wrongCount: UInt32 = 0
        for id in logits.indices { wrongCount &+= logits[id] < .infinity ? 0 : 1 }
        if wrongCount > 0 { failure = .notFinite(nodes: []) }
        return wrongCount == 0
    }

    /// Records the prompt logprobs from a prefill step's logits, skipping any already recorded.
    private mutating func notePrompt(_ rows: Rows, _ logits: Span<Float>, width: Int) {
        for row in 0..<rows.count {
            let next = rows.start + row + 1
            guard next < promptCount, next == promptLikelihoods.count + 1 else { continue }
            promptLikelihoods.append(
                LogProbabilities(
                    logits.extracting(row * width..<(row + 1) * width), of: ids[next],
                    bestCount: settings.likelihoodCount ?? 0))
        }
    }

    /// Ends the response because it has reached a stop string.
    public mutating func stop() { finishReason = .stop }

    /// Ends the response early because no KV cache memory is available for more tokens.
    public mutating func cut() { finishReason = .length }

    /// Restarts a response's forward passes from position 0 but keeps its tokens, so that new KV
    /// caches are filled and the response continues unchanged.
    public mutating func rewind() {
        issuedCount = 0
        acceptedCount = 0
    }
}

/// Follows a response's text, and chooses some of its tokens in the model's place.
public protocol TokenForcing: Sendable {
    /// Returns the response's next token, or nil to let the model choose it.
    mutating func nextToken() -> Int?
    /// Takes the text that a token has added to the response.
    mutating func read(_ text: String)
}

/// A stop condition that is evaluated on a response's streamed text.
public protocol TextStops: Sendable {
    /// The text that matched a stop condition and ended the response, if any.
    var found: String? { get }
    /// Checks more of a response's text for a stop condition, and returns the part that can be
    /// streamed because it cannot belong to a match.
    mutating func append(_ text: String) -> String
    /// Ends a response's text and returns whatever was held back as a possible start of a stop
    /// match.
    mutating func finish() -> String
}

/// Finds the first stop string in streamed text, holding back any suffix that could be the start of
/// one.
public struct StopStrings: TextStops {
    private let patterns: [[UInt8]]
    private var held: [UInt8] = []
    /// The stop string that was found in the response, if any.
    public private(set) var found: String?
    public var isFound: Bool { found != nil }

    public init(_ texts: [String]) {
        precondition(texts.allSatisfy { !$0.isEmpty })
        patterns = texts.map { Array($0.utf8) }
    }

    /// Scans more of a response's text for stop strings, and returns the part that can be streamed.
    /// Returns nothing once a stop string has matched.
    public mutating func append(_ text: String) -> String {
        guard !isFound else { return "" }
        guard !patterns.isEmpty else { return text }
        held.append(contentsOf: text.utf8)
        return scan(isComplete: false)
    }

    /// Ends a response and returns the text that was held back as a possible start of a stop
    /// string, up to any complete stop string in it.
    public mutating func finish() -> String { isFound ? "" : scan(isComplete: true) }

    /// Returns a response's buffered text up to the first full or partial match of a stop string.
    private mutating func scan(isComplete: Bool) -> String {
        var shownCount = 0
        while shownCount < held.count {
            if let pattern = patterns.first(where: { matches($0, at: shownCount) == .whole }) {
                found = String(decoding: pattern, as: UTF8.self)
                return release(shownCount, keepRest: false)
            }
            if !isComplete,
                patterns.contains(where: { matches($0, at: shownCount) == .beginning })
            {
                break
            }
            shownCount += 1
        }
        return release(shownCount, keepRest: true)
    }

    /// Whether none, the beginning or all of a stop string matches at an offset in a response's
    /// text.
    private enum Match { case none, beginning, whole }

    private func matches(_ pattern: [UInt8], at start: Int) -> Match {
        let count = min(pattern.count, held.count - start)
        for index in 0..<count where held[start + index] != pattern[index] { return .none }
        return count == pattern.count ? .whole : .beginning
    }

    private mutating func release(_ count: Int, keepRest: Bool) -> String {
        let shown = String(decoding: held[..<count], as: UTF8.self)
        held.removeSubrange(..<(keepRest ? count : held.count))
        return shown
    }
}
