public import Primitives
public import Tensors

/// A drafter backed by a smaller model with the same vocabulary. It skips the model while the
/// response copies a long passage.
public final class ModelDrafter<Members: ParallelFor>: Drafter {
    /// The most tokens that the draft model keeps. It starts with at most half as many, so that a
    /// long prompt does not delay the first draft.
    private static var windowCount: Int { 4_096 }
    /// The most tokens that the draft model reads in one call.
    private static var rowCount: Int { 64 }

    public let name: String
    private let lookup = PromptLookup()
    private let pool: Members
    private let capacity: Int
    private var run: LocalRun
    private var sampler: DraftSampler
    /// The tokens in the draft model's KV cache, and the position of the first in the sequence.
    private var ids: [Int] = []
    private var firstPosition = 0

    public init(
        _ model: LocalModel, name: String = "draft model", sampling: SamplingSettings,
        promptCount: Int, kernels: Kernels,
        pool: Members
    ) {
        (self.name, self.pool) = (name, pool)
        capacity = min(Self.windowCount, model.shape.contextLength)
        run = LocalRun(
            model, kernels: kernels, positionCount: capacity, rowCountMaximum: Self.rowCount)
        sampler = DraftSampler(sampling, promptCount: promptCount)
    }

    public func draft(_ request: DraftRequest) -> DraftOutcome {
        let match = lookup.match(request)
        if let match, match.isLong { return .token(match.id, confidence: match.confidence) }
        let keptCount = ids.isEmpty ? capacity / 2 : capacity
        if !(1...max(1, keptCount)).contains(request.ids.count - firstPosition) {
            (firstPosition, ids) = (max(0, request.ids.count - max(1, capacity / 2)), [])
        }
        let wanted = request.ids[firstPosition...]
        // The last token is always run, because its logits are needed.
        let commonCount = zip(ids, wanted.dropLast()).prefix { $0 == $1 }.count { _ in true }
        ids.removeLast(ids.count - run.truncate(to: commonCount))
        let unread = wanted.dropFirst(ids.count)
        let isBehind = unread.count > 3
        let part = isBehind ? unread.dropLast().prefix(Self.rowCount) : unread
        // The draft model may lack the last tokens of the vocabulary.
        let known = part.map { [size = run.model.shape.vocabularySize] in $0 < size ? $0 : 0 }
        run.append(known[...], outputRowCount: isBehind ? 0 : 1, pool: pool)
        ids += part
        if isBehind { return .behind }
        let logits = run.logits(row: 0, pool: pool)
        return sampler.draft(logits.span, after: request.ids, match: match)
    }
}
