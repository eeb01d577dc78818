public import Primitives
public import Tensors

/// A drafter that uses the model's own multi-token prediction (MTP) layer.
///
/// The layer only sees the sequence from the last prompt position on, because a mesh does not
/// return earlier hidden states. This lowers the acceptance rate slightly. Beyond the confirmed
/// tokens, it runs on the hidden states that it predicts itself.
public final class MTPDrafter<Members: ParallelFor>: Drafter {
    public let name = "MTP layer"
    private let pool: Members
    private let lookup = PromptLookup()
    private var sampler: DraftSampler
    private var run: MTPRun
    /// The position in the full sequence at which the layer's KV cache starts.
    private var firstPosition = 0
    /// The draft tokens at the end of the layer's KV cache.
    private var drafts: [Int] = []
    /// The main model's hidden states that the layer has not consumed yet.
    private var rows: [Float] = []

    /// - Parameter sampling: the response's settings, so that drafts use the same random numbers.
    public init(
        _ layer: MTPLayer, sampling: SamplingSettings, promptCount: Int, kernels: Kernels,
        pool: Members
    ) {
        self.pool = pool
        sampler = DraftSampler(sampling, promptCount: promptCount)
        run = MTPRun(layer, kernels: kernels)
    }

    private var width: Int { run.layer.ends.shape.rowSize }
    /// The first position in the full sequence whose hidden state the layer has not consumed.
    private var runEnd: Int { firstPosition + run.confirmedCount }

    public func read(_ newRows: [Float], start: Int) {
        if (firstPosition..<runEnd).contains(start), run.truncate(to: start - firstPosition) {
            (rows, drafts) = ([], [])
        }
        let keptCount = start - runEnd
        if keptCount >= 0, keptCount * width <= rows.count {
            rows.removeLast(rows.count - keptCount * width)
            rows += newRows
        } else {
            restart(at: start, rows: newRows)
        }
        // After a stretch without drafting, the oldest hidden states are not worth keeping.
        let surplusCount = rows.count / width - MTPRun.rowCountMaximum
        if surplusCount > 0 {
            restart(at: runEnd + surplusCount, rows: Array(rows[(surplusCount * width)...]))
        }
    }

    private func restart(at position: Int, rows: [Float]) {
        run.truncate(to: 0)
        (firstPosition, self.rows, drafts) = (position, rows, [])
    }

    public func draft(_ request: DraftRequest) -> DraftOutcome {
        let match = lookup.match(request)
        guard match?.isLong != true, advance(to: request) else {
            return match.map { .token($0.id, confidence: $0.confidence) } ?? .nothing
        }
        return run.withLogits(pool: pool) { sampler.draft($0, after: request.ids, match: match) }
    }

    /// Runs the layer up to the request's last token. Returns false if it lacks the hidden states.
    private func advance(to request: DraftRequest) -> Bool {
        let (ids, wanted) = (request.ids, request.ids[request.confirmedCount...])
        // The last confirmed token's hidden state has not been computed yet.
        let rowCount = request.confirmedCount - 1 - runEnd
        if rowCount > 0 {
            guard rowCount * width <= rows.count else { return false }
            run.truncate(to: run.confirmedCount)
            drafts = []
            if run.positionCount + rowCount + Limits.shortStepRowCount > run.positionCountMaximum {
                restart(at: runEnd, rows: rows)
            }
            run.append(
                Array(rows[..<(rowCount * width)]),
                with: ids[..<request.confirmedCount].suffix(rowCount), pool: pool)
            rows = []
        } else if rowCount < 0 || run.positionCount == 0 || !wanted.starts(with: drafts) {
            return false
        }
        for id in wanted.dropFirst(drafts.count) {
            guard run.positionCount < run.positionCountMaximum else { return false }
            run.append(id: id, pool: pool)
            drafts.append(id)
        }
        return true
    }
}
