public import Tensors

/// Proposes what a model's own MTP layer foretells.
///
/// It sees the text from the last position of the prompt on: rows before it don't come back from a
/// mesh. Drafts hold a little less often for it.
public final class MTPDrafter<Members: ParallelFor>: Drafter {
    private let pool: Members
    private let promptCount: Int
    private let lookup = PromptLookup()
    private var sampler: Sampler
    private var run: MTPRun
    /// The text's position that is the run's first.
    private var firstPosition = 0
    /// The model's rows for the positions behind those of the run.
    private var rows: [Float] = []

    /// - Parameter sampling: that of the answer: it draws with the same random numbers.
    public init(
        _ layer: MTPLayer, sampling: SamplingSettings, promptCount: Int, kernels: Kernels,
        pool: Members
    ) {
        self.pool = pool
        self.promptCount = promptCount
        sampler = Sampler(sampling)
        run = MTPRun(layer, kernels: kernels)
    }

    private var width: Int { run.layer.shape.hiddenSize }
    /// Behind the last position of the run.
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
        // Where nothing was drafted for a while, the oldest are not worth their memory.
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
        // The last id's own row is still to come.
        let rowCount = ids.count - 1 - runEnd
        guard count > 0, rowCount > 0, rowCount * width <= rows.count else { return found }
        if run.positionCount + rowCount + count > run.positionCountMaximum {
            restart(at: ids.count - 1 - rowCount, rows: rows)
        }
        run.append(Array(rows[..<(rowCount * width)]), with: ids.suffix(rowCount), pool: pool)
        rows = []
        var guess = [nextID(behind: ids)]
        // What stood behind the same words before is often longer than what the layer foretells.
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
