public import Grammars

/// The decoding loop of one answer, as a value: which positions to run next, and which token their
/// logits choose.
///
/// The caller asks for `nextRows`, embeds their ids, sends the rows through all layers, and passes
/// the result to `accept`. Several steps of a prompt may be in flight at the same time; only the
/// last row of the last one yields a token. Local and distributed generation share this loop.
public struct Generation: Sendable {
    /// Positions for one step: `ids[start ..< start + count]` of the generation, and behind them
    /// what was drafted ahead.
    public struct Rows: Hashable, Sendable {
        public var start: Int
        public var count: Int
        /// Ids that may follow; never behind rows that yield no token.
        public var draft: [Int]
        /// Whether the last row's logits choose a token, and those of drafted rows the next ones.
        public var yieldsToken: Bool
        /// Whether the logits of all rows are wanted: they say how likely the prompt's own ids are.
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

        /// Rows of the step.
        public var rowCount: Int { count + draft.count }
        /// The last rows, whose logits are wanted. `accept` takes them where there are any.
        public var yieldingRowCount: Int {
            foretellsPrompt ? rowCount : yieldsToken ? 1 + draft.count : 0
        }
        /// The position of the first of them.
        public var firstYieldingPosition: Int { start + rowCount - yieldingRowCount }
    }

    public let settings: GenerationSettings
    /// Prompt and answer so far. A request can be resumed from these alone.
    public private(set) var ids: [Int]
    public let promptCount: Int
    public private(set) var finishReason: FinishReason?
    /// How likely the tokens of the answer were, where the settings ask for it.
    public private(set) var likelihoods: [LogProbabilities] = []
    /// How likely the tokens of the prompt were, from its second one on, where the settings ask for
    /// it. Nothing foretells the first.
    public private(set) var promptLikelihoods: [LogProbabilities] = []
    private let contextLength: Int
    private let originalContextLength: Int
    /// Caches have no more positions than this while the text is within.
    private let firstCachePositionCount: Int
    private var sampler: Sampler
    /// How far the answer has come in its grammar. A later answer with the same grammar is quicker
    /// when it begins with this, restarted.
    public private(set) var matcher: GrammarMatcher?
    /// Positions handed out by `nextRows`.
    private var issuedCount = 0
    /// Positions whose rows came back.
    private var acceptedCount = 0
    private var budget = DraftBudget()
    /// Prompt positions of the next steps at most. Changes speed, never a bit of the answer.
    public var stepRowLimit = Int.max
    /// Ids that were drafted, and how many of them were accepted.
    public private(set) var draftedCount = 0
    public private(set) var heldDraftCount = 0

    /// - Parameters:
    ///   - contextLength: positions that prompt and answer may have.
    ///   - originalContextLength: texts beyond it are rotated by other divisors, all of their
    ///     positions; 0 where there is only one set.
    ///   - firstCachePositionCount: caches get larger only for texts beyond it.
    public init(
        promptIDs: [Int], settings: GenerationSettings, vocabularySize: Int, contextLength: Int,
        originalContextLength: Int = 0, firstCachePositionCount: Int = .max
    ) throws(GenerationError) {
        try settings.validate()
        guard !promptIDs.isEmpty else { throw .emptyPrompt }
        guard promptIDs.count < contextLength else {
            throw .promptTooLong(tokenCount: promptIDs.count, contextLength: contextLength)
        }
        for id in promptIDs where !(0..<vocabularySize).contains(id) { throw .unknownToken(id) }
        self.settings = settings
        ids = promptIDs
        promptCount = promptIDs.count
        self.contextLength = contextLength
        self.originalContextLength = originalContextLength
        self.firstCachePositionCount = firstCachePositionCount
        sampler = Sampler(settings.sampling)
        matcher = settings.grammar
    }

    /// The ids of the answer so far.
    public var answerIDs: ArraySlice<Int> { ids[promptCount...] }
    /// Whether more than a single position waits to be issued, as of a prompt or after `rewind`.
    public var hasPromptRows: Bool { ids.count - issuedCount > 1 }
    /// Positions that the answer can reach.
    public var positionCountMaximum: Int {
        min(contextLength, promptCount + settings.maximumTokenCount)
    }

    /// Positions that the caches are made for at present: all, or those up to the original context
    /// or the size of the first caches while the text is within. Once this has grown, new caches
    /// are due and `rewind`: the rotation of every position may be another one then.
    public var cachePositionCount: Int {
        var count = positionCountMaximum
        for limit in [originalContextLength, firstCachePositionCount]
        where limit > 0 && ids.count <= limit {
            count = min(count, limit)
        }
        return count
    }

    /// The next positions to run, or nil while all are in flight, and after the end.
    public mutating func nextRows() -> Rows? {
        guard finishReason == nil, issuedCount < ids.count else { return nil }
        let start = issuedCount
        var count = settings.rowCount(left: ids.count - start, limit: stepRowLimit)
        let foretellsPrompt =
            settings.keepsPromptLikelihoods && start < promptCount - 1
            && promptLikelihoods.count < promptCount - 1
        // Callers have room for the logits of so many rows.
        if foretellsPrompt { count = min(count, 1 + settings.draftCountMaximum) }
        issuedCount += count
        return Rows(
            start: start, count: count, yieldsToken: issuedCount == ids.count,
            foretellsPrompt: foretellsPrompt)
    }

    /// As above, with ids that `drafter` proposes behind a single position.
    public mutating func nextRows(draftedBy drafter: (any Drafter)?) -> Rows? {
        guard var rows = nextRows() else { return nil }
        guard let drafter, rows.count == 1, rows.yieldsToken else { return rows }
        // The last token of an answer needs no row; at the end of a smaller cache it does.
        let room = min(positionCountMaximum - 1, cachePositionCount) - ids.count
        let count = budget.draftCount(maximum: min(settings.draftCountMaximum, room))
        if count > 0 {
            rows.draft = drafter.draft(after: ids, count: count)
            precondition(rows.draft.count <= count, "a drafter keeps to its count")
            if let allowedCount = matcher?.allowedCount(of: rows.draft) {
                rows.draft.removeLast(rows.draft.count - allowedCount)
            }
        }
        return rows
    }

    /// The ids of a step's rows.
    public func ids(of rows: Rows) -> [Int] {
        Array(ids[rows.start..<rows.start + rows.count]) + rows.draft
    }

    /// Rows came back that yield nothing. They come back in the order in which they were issued.
    public mutating func accept(_ rows: Rows) {
        precondition(
            rows.yieldingRowCount == 0 && rows.start == acceptedCount, "rows out of order")
        acceptedCount += rows.count
    }

    /// Rows came back whose last one has these logits: the id chosen, or nil where the answer ended
    /// instead. `finishReason` tells afterwards whether there is more.
    public mutating func accept(_ rows: Rows, logits: Span<Float>) -> Int? {
        var chosen: Int?
        accept(rows, logits: logits, microseconds: 0) { id in
            chosen = id
            return true
        }
        return chosen
    }

    /// Rows came back with the logits of those that yield, (yieldingRowCount, vocabulary). Each id
    /// chosen is passed to `tell`; drafted rows count as long as they match the ids chosen and
    /// `tell` returns true.
    ///
    /// - Parameter microseconds: how long the step took: it decides how much is drafted from now.
    public mutating func accept(
        _ rows: Rows, logits: Span<Float>, microseconds: UInt64, tell: (Int) -> Bool
    ) {
        precondition(
            rows.yieldingRowCount > 0 && rows.start == acceptedCount, "rows out of order")
        precondition(finishReason == nil && logits.count % rows.yieldingRowCount == 0)
        let width = logits.count / rows.yieldingRowCount
        if rows.foretellsPrompt { notePrompt(rows, logits, width: width) }
        guard rows.yieldsToken else {
            acceptedCount += rows.count
            return
        }
        let firstRow = rows.yieldingRowCount - 1 - rows.draft.count
        var heldCount = 0
        for row in 0...rows.draft.count {
            let place = (firstRow + row) * width
            let rowLogits = logits.extracting(place..<place + width)
            let allowed = matcher?.allowedIDs()
            if let allowed, allowed.isEmpty {
                // The vocabulary cannot spell what has to follow.
                finishReason = .length
                break
            }
            let id = sampler.draw(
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
        // What was drafted behind the last id that held is overwritten by the next rows.
        issuedCount = rows.start + rows.count + heldCount
        acceptedCount = issuedCount
        draftedCount += rows.draft.count
        heldDraftCount += heldCount
        budget.note(
            draftCount: rows.draft.count, acceptedCount: heldCount, microseconds: microseconds)
    }

    /// Notes how likely the prompt's ids were behind these rows, but for those that came before.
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

    /// Ends the answer, whose text has reached a stop string.
    public mutating func stop() { finishReason = .stop }

    /// Ends the answer before its time: nobody has memory for more positions.
    public mutating func cut() { finishReason = .length }

    /// The next rows begin at position 0 again. Ids stay, so that new KV caches are filled and the
    /// answer continues unchanged.
    public mutating func rewind() {
        issuedCount = 0
        acceptedCount = 0
    }
}

/// Ends an answer by its text, which arrives in parts.
public protocol TextStops: Sendable {
    /// What ended the text.
    var found: String? { get }
    /// Adds text and returns what can be shown.
    mutating func append(_ text: String) -> String
    /// The text ends: returns what was held back.
    mutating func finish() -> String
}

/// Finds the first stop string in a text that arrives in parts, and holds back what may become one.
public struct StopStrings: TextStops {
    private let patterns: [[UInt8]]
    private var held: [UInt8] = []
    /// The stop string that came.
    public private(set) var found: String?
    public var isFound: Bool { found != nil }

    public init(_ texts: [String]) {
        precondition(texts.allSatisfy { !$0.isEmpty })
        patterns = texts.map { Array($0.utf8) }
    }

    /// Adds text and returns what can be shown. After a stop string nothing can be.
    public mutating func append(_ text: String) -> String {
        guard !isFound else { return "" }
        guard !patterns.isEmpty else { return text }
        held.append(contentsOf: text.utf8)
        return scan(isComplete: false)
    }

    /// The text ends: what was held back can be shown, up to a stop string in it.
    public mutating func finish() -> String { isFound ? "" : scan(isComplete: true) }

    /// Releases text up to the first place where a stop string begins, or may begin.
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
