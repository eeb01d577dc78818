public import Grammars
public import Primitives

/// The state of one response's decoding loop. It decides which positions to run next and samples
/// tokens from their logits.
///
/// The caller takes `nextRows`, embeds the tokens, runs them through all layers, and passes the
/// result to `accept`. Several prefill steps may be in flight at once, and only the final position
/// of the last one yields a token. With speculative decoding, several decoding steps may be in
/// flight too, and `discardStale` comes before `accept`. Local and distributed generation share
/// this loop.
public struct Generation: Sendable {
    /// The input of one forward pass: a range of the prompt and response tokens, followed by any
    /// draft tokens. A tentative step has only draft tokens, which continue those in flight.
    public struct Rows: Hashable, Sendable {
        public var start: Int
        public var count: Int
        /// The speculative draft tokens that a step verifies. Empty if the step samples no token.
        public var draft: [Int]
        /// The number of leading draft tokens that an earlier step in flight already verifies.
        public var repeatedCount = 0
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
            foretellsPrompt ? rowCount : yieldsToken ? sampledCount : 0
        }
        fileprivate var sampledCount: Int { min(count, 1) + draft.count - repeatedCount }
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
    private let vocabularySize: Int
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
    public private(set) var acceptedCount = 0
    private var speculation = Speculation()
    /// When each step in flight was handed out, oldest first.
    private var issueTimes: [Instant] = []
    /// How many of the oldest steps in flight follow a rejected draft token.
    private var staleCount = 0
    /// The maximum number of prompt tokens in each upcoming step. Affects speed but never the
    /// output.
    public var stepRowLimit = Int.max
    /// The size of a prompt's steps before any short last one, if it is not left to the settings.
    public var largeStepRowCount: Int?
    /// The number of tokens drafted, and how many of them were accepted.
    public var draftedCount: Int { speculation.draftedCount }
    public var heldDraftCount: Int { speculation.acceptedCount }
    /// The number of tokens that were computed only because of speculation.
    public var wastedCount: Int { speculation.wastedCount }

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
        self.vocabularySize = vocabularySize
        self.contextLength = contextLength
        self.originalContextLength = originalContextLength
        self.firstCachePositionCount = firstCachePositionCount
        sampler = Sampler(settings.sampling)
        (sampler.stopIDs, sampler.tokenizer) = (settings.stopIDs, settings.tokenizer)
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

    /// Returns the tokens for the next forward pass, or nil if none is due: all are in flight,
    /// generation has finished, or a step waits until `nextDeadline` or the next draft.
    public mutating func nextRows(at now: Instant = .origin) -> Rows? {
        guard !hasEnded else { return nil }
        guard let rows = issuedCount < ids.count ? dueRows(at: now) : tentativeRows(at: now) else {
            return nil
        }
        issuedCount += rows.count
        issueTimes.append(now)
        return rows
    }

    private var hasEnded: Bool { finishReason != nil || failure != nil }

    private mutating func dueRows(at now: Instant) -> Rows? {
        let start = issuedCount
        var count = settings.rowCount(left: ids.count - start, limit: stepRowLimit)
        if let largeStepRowCount {
            let lastCount = settings.lastStepRowCount == .max ? 0 : settings.lastStepRowCount
            count = max(count, min(largeStepRowCount, ids.count - start - lastCount))
        }
        let foretellsPrompt =
            settings.keepsPromptLikelihoods && start < promptCount - 1
            && promptLikelihoods.count < promptCount - 1
        // Callers only have room for this many positions' logits.
        if foretellsPrompt { count = min(count, 1 + settings.draftCountMaximum) }
        if let images { count = images.stepCount(from: start, wanted: count) }
        var rows = Rows(
            start: start, count: count, yieldsToken: start + count == ids.count,
            foretellsPrompt: foretellsPrompt)
        if isDecoding(rows) {
            guard let draft = speculation.draftsForDueStep(at: now) else { return nil }
            rows.draft = draft
        }
        return rows
    }

    private mutating func tentativeRows(at now: Instant) -> Rows? {
        // Leave room for the step that corrects a rejected draft.
        guard acceptedCount == ids.count - 1, issueTimes.count < Limits.stepsInFlight - 1 else {
            speculation.pause()
            return nil
        }
        let repeatedCount = speculation.repeatedCount
        let start = ids.count + speculation.sentCount - repeatedCount
        guard let draft = speculation.draftsForTentativeStep(at: now) else { return nil }
        var rows = Rows(start: start, count: 0, draft: draft, yieldsToken: true)
        rows.repeatedCount = repeatedCount
        return rows
    }

    private func isDecoding(_ rows: Rows) -> Bool {
        rows.count <= 1 && rows.yieldsToken && rows.start >= promptCount
    }

    /// Returns the token IDs that a step feeds to the model, including any draft tokens.
    public func ids(of rows: Rows) -> [Int] {
        Array(ids.dropFirst(rows.start).prefix(rows.count)) + rows.draft
    }

    /// Returns the token IDs before a step that `nextRows` has just returned.
    public func ids(before rows: Rows) -> ArraySlice<Int> {
        (rows.start <= ids.count ? ids : ids + speculation.ids)[..<rows.start]
    }

    /// For a tentative step, a position below which no later step starts.
    public func settledPosition(before rows: Rows) -> Int? {
        rows.count == 0 ? min(rows.start, ids.count) - 1 : nil
    }

    /// Drops the oldest step in flight if its result is of no use, and returns whether it did.
    public mutating func discardStale() -> Bool {
        guard staleCount > 0 || hasEnded else { return false }
        issueTimes.removeFirst()
        staleCount = max(0, staleCount - 1)
        return true
    }

    /// Completes a prefill step that needs no logits. Steps must complete in the order they were
    /// issued.
    public mutating func accept(_ rows: Rows) {
        precondition(
            rows.yieldingRowCount == 0 && rows.start == acceptedCount, "rows out of order")
        issueTimes.removeFirst()
        acceptedCount += rows.count
    }

    /// Completes a step, given the logits of its last position. Returns the sampled token, or nil
    /// if the response ended instead. Check `finishReason` afterward to see whether generation
    /// continues.
    public mutating func accept(_ rows: Rows, logits: Span<Float>) -> Int? {
        var chosen: Int?
        accept(rows, logits: logits, at: .origin) { id in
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
    ///   - stageMicroseconds: each stage's compute time, to which speculation adapts.
    ///   - forced: returns a token to take instead of sampling one, if the grammar allows it.
    public mutating func accept(
        _ rows: Rows, logits: Span<Float>, stageMicroseconds: [UInt32] = [], at now: Instant,
        forced: () -> Int? = { nil }, tell: (Int) -> Bool
    ) {
        precondition(
            rows.yieldingRowCount > 0 && rows.start + rows.repeatedCount == acceptedCount,
            "rows out of order")
        precondition(finishReason == nil && logits.count % rows.yieldingRowCount == 0)
        let (width, issuedAt) = (logits.count / rows.yieldingRowCount, issueTimes.removeFirst())
        if rows.foretellsPrompt {
            guard admit(logits.extracting(0..<rows.count * width)) else { return }
            notePrompt(rows, logits, width: width)
        }
        guard rows.yieldsToken else {
            acceptedCount += rows.count
            return
        }
        let earlierCount = ids.count
        var isAccepted = false
        for row in rows.yieldingRowCount - rows.sampledCount..<rows.yieldingRowCount {
            let rowLogits = logits.extracting(row * width..<(row + 1) * width)
            guard admit(rowLogits) else { return }
            let allowed = matcher?.allowedIDs()
            if let allowed, allowed.isEmpty {
                // Unless the matcher has given up, no token can continue the grammar.
                if matcher?.isExhausted == true { failure = .invalidSetting("grammar") }
                if failure == nil { finishReason = .length }
                break
            }
            let id =
                forced().flatMap { $0 < width && allowed?.contains($0) != false ? $0 : nil }
                ?? sampler.draw(
                    rowLogits, position: ids.count, ids: ids, promptCount: promptCount,
                    allowed: allowed)
            guard append(id, tell: tell) else { break }
            if let count = settings.likelihoodCount {
                likelihoods.append(LogProbabilities(rowLogits, of: id, bestCount: count))
            }
            isAccepted = speculation.confirm(id)
            guard finishReason == nil, isAccepted else { break }
        }
        // Unless the last token is in flight already, its step overwrites any rejected drafts.
        acceptedCount = ids.count - 1
        issuedCount = isAccepted ? ids.count : acceptedCount
        if !isAccepted { staleCount = issueTimes.count }
        guard isDecoding(rows) else {
            return speculation.notePrompt(rowCount: rows.rowCount, stages: stageMicroseconds)
        }
        speculation.noteStep(
            rowCount: rows.rowCount, tokenCount: ids.count - earlierCount, sentAt: issuedAt,
            stages: stageMicroseconds, at: now)
    }

    /// Adds a sampled token to the response, or returns false if it is a stop token.
    private mutating func append(_ id: Int, tell: (Int) -> Bool) -> Bool {
        guard !settings.stopIDs.contains(id), matcher?.ends(with: id) != true else {
            if settings.keepsStopToken { ids.append(id) }
            finishReason = .stop
            return false
        }
        ids.append(id)
        matcher?.accept(id)
        if ids.count == positionCountMaximum { finishReason = .length }
        if !tell(id) || matcher?.isComplete == true { finishReason = .stop }
        return true
    }

    /// Takes the next token from elsewhere, where all positions before it have been computed. No
    /// step may be in flight. Returns false if the vocabulary or the grammar rules the token out.
    @discardableResult
    public mutating func adopt(_ id: Int, tell: (Int) -> Bool) -> Bool {
        precondition(!hasEnded)
        let isAllowed =
            matcher?.ends(with: id) == true
            ? matcher?.mayEnd == true : matcher?.allowedCount(of: [id]) != 0
        guard isAllowed, (0..<vocabularySize).contains(id) else { return false }
        _ = append(id, tell: tell)
        skip(ids.count - 1)
        return true
    }

    /// Goes on after so many positions, which are in the KV caches already. No step may be in
    /// flight.
    public mutating func skip(_ count: Int) {
        precondition(issueTimes.isEmpty && count < ids.count)
        (issuedCount, acceptedCount) = (count, count)
        speculation.discard()
    }

    /// Returns whether logits can be sampled from, and fails the response if not. Negative infinity
    /// only rules a token out, but NaN or positive infinity means that the forward pass went wrong.
    private mutating func admit(_ logits: Span<Float>) -> Bool {
        if logits.isBelowInfinity { return true }
        failure = .notFinite(nodes: [])
        return false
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
        (issuedCount, acceptedCount, issueTimes, staleCount) = (0, 0, [], 0)
        speculation.discard()
    }
}

/// Speculative decoding. Before each `nextRows`, the caller passes any `nextDraftRequest` to a
/// drafter, whose outcome it may report later.
extension Generation {
    public var draftConditions: DraftConditions {
        get { speculation.conditions }
        set { speculation.conditions = newValue }
    }
    /// When `nextRows` may return a step even if nothing else happens.
    public var nextDeadline: Instant { hasEnded ? .never : speculation.deadline }
    /// The estimated time of a decoding step without drafts, or zero before the first.
    public var plainStepTime: Interval { speculation.plainTime }

    /// The most drafts that may follow the confirmed tokens. The response's last token needs no
    /// forward pass, but the last token that fits a smaller cache does.
    private var draftRoom: Int {
        let room = min(positionCountMaximum - 1, cachePositionCount) - ids.count
        return hasEnded ? 0 : min(room, settings.draftCountMaximum)
    }
    private var draftRequest: DraftRequest {
        DraftRequest(ids: ids + speculation.ids, confirmedCount: ids.count)
    }

    /// Returns what to ask the drafter, or nil if it is busy or no draft is worthwhile now.
    public mutating func nextDraftRequest(at now: Instant) -> DraftRequest? {
        speculation.ask(room: draftRoom, hasStepsInFlight: !issueTimes.isEmpty, at: now)
            ? draftRequest : nil
    }

    /// Takes the outcome of the last draft request, on which the drafter spent `time`.
    public mutating func take(_ outcome: DraftOutcome, in time: Interval) {
        var isAllowed = true
        if case .token(let id, _) = outcome, speculation.awaitsDraft { isAllowed = mayDraft(id) }
        speculation.take(isAllowed ? outcome : .nothing, in: time)
    }

    /// Takes drafts from prompt lookup for as long as the drafter is too slow to provide them.
    public mutating func draft(standingIn lookup: some Drafter, at now: Instant) {
        while speculation.wantsStandIn(room: draftRoom, at: now),
            case .token(let id, let confidence) = lookup.draft(draftRequest), mayDraft(id)
        {
            speculation.addStandIn(id, confidence: confidence)
        }
    }

    /// Whether a token may follow the drafts so far, without ending the response.
    private mutating func mayDraft(_ id: Int) -> Bool {
        guard id < vocabularySize, !settings.stopIDs.contains(id) else { return false }
        let drafts = speculation.ids + [id]
        return (matcher?.allowedCount(of: drafts) ?? drafts.count) == drafts.count
    }

    /// Has the next step verify tokens that very likely come next, whatever that costs.
    public mutating func expect(_ expected: ArraySlice<Int>) {
        guard issueTimes.isEmpty, issuedCount == ids.count - 1, issuedCount >= promptCount else {
            return
        }
        speculation.insist(
            on: Array(expected.prefix(max(0, draftRoom)).prefix { $0 < vocabularySize }))
    }

    /// Runs a drafter on the calling thread for as long as that is worthwhile.
    public mutating func draft(with drafting: Drafting) {
        var start = drafting.now()
        while let request = nextDraftRequest(at: start) {
            let outcome = drafting.drafter.draft(request)
            let end = drafting.now()
            take(outcome, in: end.since(start))
            start = end
        }
    }
}
