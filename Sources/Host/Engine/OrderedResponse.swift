import Grammars
import Pipelines
import Primitives
package import Transformers

/// The part of a response that a stage generates for one order. It has one step in the engine at a
/// time. Only the compute thread touches it, except during sampling, when one thread of the pool
/// does.
final class OrderedResponse: @unchecked Sendable {
    private let request: RequestID
    private let seat: Int
    private var constraints: Constraints?
    private let drafter: PromptLookup?
    private var generation: Generation
    /// The tokens that probably come next, by their positions, until one of them is wrong.
    private var expectedIDs: ArraySlice<Int>
    /// The number of tokens that the entry has sent or has been told of.
    private var knownCount: Int
    private var figures = GenerationProgress.Figures()
    /// The rows of the step that is in the engine.
    private var rows: Generation.Rows?
    /// Nil while the model's embedding and output head are being read from the store.
    var head: LoadedHead?
    var isHalted = false
    private var hasStepped = false
    private var hasSampled = false

    /// Throws if an order does not suit the model.
    init(_ order: GenerationOrder, _ constraints: Constraints?, shape: ModelShape) throws {
        let end = order.ids.count + order.tokenLimit
        var settings = try GenerationSettings(
            orderedWith: order.sampling, constraints, stopIDs: order.stopIDs,
            tokenCount: end - order.promptCount)
        settings.fitSteps(toHiddenSize: shape.rowSize)
        // Short last steps help a chain of stages, and let a recurrent state be rewound.
        if !shape.hasRecurrentState { settings.lastStepRowCount = .max }
        generation = try Generation(
            promptIDs: Array(order.ids[..<order.promptCount]), settings: settings,
            vocabularySize: shape.vocabularySize, contextLength: end)
        var constraints = constraints
        for id in order.ids[order.promptCount...] {
            guard generation.adopt(id, tell: { constraints?.read($0) ?? true }),
                generation.finishReason == nil
            else { throw GenerationError.unknownToken(id) }
        }
        generation.skip(order.position)
        (request, seat, self.constraints) = (order.request, order.seat, constraints)
        expectedIDs =
            order.expectedIDs.isEmpty ? [] : (order.ids + order.expectedIDs)[order.ids.count...]
        (knownCount, drafter) = (order.ids.count, order.allowsDrafts ? PromptLookup() : nil)
    }

    var tokenCount: Int { generation.ids.count }
    /// The number of positions whose keys and values are final.
    var position: Int { generation.acceptedCount }
    var isFinished: Bool { generation.finishReason != nil }
    var matcher: GrammarMatcher? { generation.matcher }

    /// Embeds the tokens of the next step. Returns nil if the response can't go on here.
    ///
    /// - Parameter requestCount: the number of requests that share the engine.
    func nextStep(requestCount: Int, hasExperts: Bool, clock: @escaping () -> Instant) -> Step? {
        guard let head, !isHalted else { return nil }
        sizePromptStep(isAlone: requestCount == 1, hasExperts: hasExperts)
        generation.draftConditions.requestCount = Double(requestCount)
        let new = expectedIDs.isEmpty ? [] : generation.ids.dropFirst(expectedIDs.startIndex)
        expectedIDs = expectedIDs.starts(with: new) ? expectedIDs.dropFirst(new.count) : []
        if !expectedIDs.isEmpty {
            generation.expect(expectedIDs)
        } else if let drafter {
            generation.draft(with: Drafting(drafter, now: clock))
        }
        guard let next = generation.nextRows(at: clock()) else { return nil }
        rows = next
        var step = Step(
            request: request, seat: seat, index: 0, position: next.start, rowCount: next.rowCount,
            resultCount: next.yieldingRowCount,
            rows: head.buffers.embed(
                generation.ids(of: next), after: generation.ids(before: next), images: nil))
        step.isLast = true
        return step
    }

    /// A prompt that is alone takes large steps.
    private func sizePromptStep(isAlone: Bool, hasExperts: Bool) {
        let large = hasExperts ? Limits.rowsPerStep : EngineSettings.lonePromptRowCount
        // The entry may be about to move a long prompt to several computers.
        let mayMove = !exchange(&hasStepped, with: true) && tokenCount - position > 2 * large
        generation.largeStepRowCount = isAlone && !mayMove ? large : Limits.promptStepRowCount
    }

    /// Notes that the engine has run the step. One without results is then complete.
    func note(_ step: Step, microseconds: UInt32) {
        figures.cachedCount = step.cachedRowCount
        figures.microseconds += UInt64(microseconds)
        if step.resultCount == 0, let rows = rows.take() { generation.accept(rows) }
    }

    /// Samples the tokens that the step yields.
    func accept(logits: Span<Float>, at now: Instant) {
        guard let rows = rows.take() else { return }
        if !exchange(&hasSampled, with: true) {
            for index in 0..<logits.count / rows.yieldingRowCount {
                figures.logitSum &+= logits[index].bitPattern
            }
        }
        generation.accept(rows, logits: logits, at: now) { constraints?.read($0) ?? true }
    }

    func takeProgress(isLast: Bool, addedTime: Interval = .zero) -> StageResult {
        var progress = GenerationProgress(position: position, isLast: isLast)
        progress.tokens = Array(generation.ids[exchange(&knownCount, with: tokenCount)...])
        figures.microseconds += addedTime.microseconds
        figures.draftedCount = generation.draftedCount
        figures.acceptedCount = generation.heldDraftCount
        figures.plainMicroseconds = Int(generation.plainStepTime.microseconds)
        (progress.figures, progress.isFinished) = (figures, isFinished)
        progress.isUnsuitable = matcher?.isExhausted == true
        return .generated(request, seat: seat, progress)
    }
}

extension GenerationSettings {
    /// Sizes a response's steps for stages whose tokens have so many floats each.
    package mutating func fitSteps(toHiddenSize hiddenSize: Int) {
        let rowLimit = Step.rowCountMaximum(hiddenSize: hiddenSize)
        prefillRowCount = min(prefillRowCount, Limits.promptStepRowCount, rowLimit)
        lastStepRowCount = Limits.promptLastStepRowCount
        draftCountMaximum = min(draftCountMaximum, rowLimit - 1)
    }
}
