public import Primitives
public import Tensors

/// A drafter that uses the model's own multi-token prediction (MTP) layer.
///
/// The layer only sees the sequence from the last prompt position on, because a mesh does not
/// return earlier hidden states. This lowers the acceptance rate slightly.
public final class MTPDrafter<Members: ParallelFor>: Drafter {
    private let pool: Members
    private let promptCount: Int
    private let lookup = PromptLookup()
    private var sampler: Sampler
    private var run: MTPRun
    /// The position in the full sequence at which the multi-token prediction layer's KV cache
    /// starts.
    private var firstPosition = 0
    /// The main model's hidden states that the multi-token prediction layer has not consumed yet.
    private var rows: [Float] = []

    /// Creates a drafter for speculative decoding that runs a model's multi-token prediction layer.
    ///
    /// - Parameter sampling: the response's settings, so that drafts use the same random numbers.
    public init(
        _ layer: MTPLayer, sampling: SamplingSettings, promptCount: Int, kernels: Kernels,
        pool: Members
    ) {
        self.pool = pool
        self.promptCount = promptCount
        sampler = Sampler(sampling)
        run = MTPRun(layer, kernels: kernels)
    }

    private var width: Int { run.layer.ends.shape.rowSize }
    /// The first position in the full sequence that the multi-token prediction layer has not
    /// consumed.
    private var runEnd: Int { firstPosition + run.positionCount }

    public func read(_ newRows: [Float], start: Int) {
        if (firstPosition..<runEnd).contains(start) {
            run.truncate(to: start - firstPosition)
            rows = []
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
        firstPosition = position
        self.rows = rows
    }

    public func draft(after ids: [Int], count: Int) -> [Int] {
        let found = lookup.draft(after: ids, count: count)
        // The last token's hidden state has not been computed yet.
        let rowCount = ids.count - 1 - runEnd
        guard count > 0, rowCount > 0, rowCount * width <= rows.count else { return found }
        if run.positionCount + rowCount + count > run.positionCountMaximum {
            restart(at: ids.count - 1 - rowCount, rows: rows)
        }
        run.append(Array(rows[..<(rowCount * width)]), with: ids.suffix(rowCount), pool: pool)
        rows = []
        var guess = [nextID(behind: ids)]
        // Prefer a prompt lookup match that agrees, since it is often longer than what the layer
        // can predict.
        if found.first == guess[0] { return found }
        let knownCount = run.positionCount
        while guess.count < count {
            run.append(id: guess[guess.count - 1], pool: pool)
            guess.append(nextID(behind: ids + guess))
        }
        run.truncate(to: knownCount)
        return guess
    }

    private func nextID(behind ids: [Int]) -> Int {
        run.withLogits {
            sampler.draw($0, position: ids.count, ids: ids, promptCount: promptCount)
        }
    }
}
