public import Primitives
public import Tensors

/// A drafter that uses a draft head, and therefore needs the KV cache of the target's last layers.
public final class HeadDrafter<Members: ParallelFor>: Drafter {
    public var name: String { hasRun ? headName : lookup.name }
    private let headName: String
    private var hasRun = false
    private let pool: Members
    private let lookup = PromptLookup()
    private var sampler: DraftSampler
    private var run: DraftHeadRun
    private var withCache: CacheAccess = { _ in false }
    /// The target's hidden states from its latest step, and the position of the first.
    private var latest: (rows: [Float], start: Int) = ([], 0)
    /// The tokens that the head has read, and the position of the first, which is confirmed.
    private var read: (ids: [Int], start: Int) = ([], 0)

    /// Traps unless `head.shape.isDraftHead(of: target.shape)`.
    public init(
        _ head: DraftHead, name: String, for target: EmbeddingAndHead, sampling: SamplingSettings,
        promptCount: Int, kernels: Kernels, pool: Members
    ) {
        (headName, self.pool) = (name, pool)
        sampler = DraftSampler(sampling, promptCount: promptCount)
        run = DraftHeadRun(head, for: target, kernels: kernels)
    }

    public func read(_ rows: [Float], start: Int) { latest = (rows, start) }

    public func readCache(with access: @escaping CacheAccess) { withCache = access }

    public func draft(_ request: DraftRequest) -> DraftOutcome {
        let match = lookup.match(request)
        guard match?.isLong != true, advance(to: request) else {
            return match.map { .token($0.id, confidence: $0.confidence) } ?? .nothing
        }
        return run.withLogits(pool: pool) { sampler.draft($0, after: request.ids, match: match) }
    }

    /// Runs the head up to the request's last token. Returns false if it lacks the hidden state or
    /// the KV cache.
    private func advance(to request: DraftRequest) -> Bool {
        let start = request.confirmedCount - 1
        let wanted = request.ids[start...]
        if read.ids.isEmpty || read.start != start || !wanted.starts(with: read.ids) {
            let width = run.target.shape.rowSize
            let offset = (start - 1 - latest.start) * width
            guard latest.rows.indices.contains(offset) else { return false }
            run.begin(with: latest.rows[offset...], at: start - 1)
            read = ([], start)
        }
        for id in wanted.dropFirst(read.ids.count) {
            guard withCache({ run.append(id: id, cache: $0, pool: pool) }) else {
                return false
            }
            read.ids.append(id)
            hasRun = true
        }
        return true
    }
}
