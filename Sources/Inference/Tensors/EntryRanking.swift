import CKernels
public import Primitives

/// The working memory in which one token ranks the entries of compressed attention. Selections are
/// lists of ascending indices, stored as floats so that they can travel with the activations.
@safe public struct EntryRanking: ~Copyable {
    private var scores = FloatBuffer(count: 0)
    private var blockScores = FloatBuffer(count: 0)
    private var entryCount = 0
    private let indices: OwnedMemory

    public init(selectedCountMaximum: Int) {
        indices = OwnedMemory(byteCount: 4 * selectedCountMaximum)
    }

    public mutating func reserve(entryCount: Int) {
        guard scores.count < entryCount else { return }
        scores = FloatBuffer(count: entryCount)
        blockScores = FloatBuffer(count: entryCount)
    }

    /// Scores the first `entryCount` entries for a token. If the work is canceled, the scores are
    /// arbitrary.
    ///
    /// - Parameters:
    ///   - queries: where `rows` has the token's `headCount` query heads.
    ///   - weights: where it has a weight for each.
    ///   - keys: has each entry's key at the last of its `groupSize` positions.
    public mutating func score(
        _ rows: borrowing FloatBuffer, queries: Int, weights: Int, headCount: Int, keys: CacheLayer,
        entryCount: Int, groupSize: Int, kernels: Kernels, pool: some ParallelFor
    ) {
        let keySize = keys.heads.valueSize
        precondition(keySize <= PositionSelection.keySizeMaximum && entryCount <= scores.count)
        precondition(entryCount * groupSize <= keys.pagedCount && min(queries, weights) >= 0)
        precondition(max(queries + headCount * keySize, weights + headCount) <= rows.count)
        self.entryCount = entryCount
        // The pointers outlive `run`, and parts write disjoint scores.
        nonisolated(unsafe) let whole = unsafe bored_indexer(
            keys: keys.rows(ofHead: 0), key_size: keySize, group_size: groupSize,
            queries: rows.base + queries, query_stride: 0, row_count: 1, head_count: headCount,
            weights: rows.base + weights, weight_stride: 0, scores: scores.base, score_stride: 0)
        let (partSize, partCount) = (256, (entryCount + 255) / 256)
        let work = partCount * partSize * headCount * keySize
        pool.run(partCount: partCount, work: work, isLocal: true) { part in
            var own = unsafe whole
            unsafe bored_score_groups(
                kernels.code, &own, part * partSize, min(entryCount, (part + 1) * partSize))
        }
    }

    /// Writes the indices of the `count` best entries to `list`, at `offset`.
    public func writeBest(_ count: Int, to list: inout FloatBuffer, at offset: Int) {
        write(best: count, of: scores, entryCount, to: &list, at: offset)
    }

    /// Writes the indices of the newest block of `size` entries and of the best others, `count` in
    /// all. A block scores as its best entry.
    public mutating func writeBestBlocks(
        _ count: Int, size: Int, to list: inout FloatBuffer, at offset: Int
    ) {
        let newest = (entryCount - 1) / size
        for block in 0..<newest {
            var best = -Float.infinity
            for entry in block * size..<(block + 1) * size where scores[entry] > best {
                best = scores[entry]
            }
            blockScores[block] = best
        }
        write(best: count - 1, of: blockScores, newest, to: &list, at: offset)
        list[offset + count - 1] = Float(newest)
    }

    /// Rules out the entries outside the `count` blocks in `list`. The list may come from a peer,
    /// so any bit pattern is accepted.
    public mutating func keepBlocks(
        _ count: Int, size: Int, in list: borrowing FloatBuffer, at offset: Int
    ) {
        var next = 0
        for block in 0...(entryCount - 1) / size {
            if next < count, list[offset + next] == Float(block) {
                next += 1
                continue
            }
            for entry in block * size..<min(entryCount, (block + 1) * size) {
                scores[entry] = -.infinity
            }
        }
    }

    private func write(
        best count: Int, of scores: borrowing FloatBuffer, _ scoreCount: Int,
        to list: inout FloatBuffer, at offset: Int
    ) {
        precondition((1...scoreCount).contains(count) && scoreCount <= scores.count)
        precondition(4 * count <= indices.byteCount)
        // In bounds: checked above.
        let best = unsafe indices.base.assumingMemoryBound(to: Int32.self)
        unsafe bored_select_positions(scores.base, scoreCount, count, 1, best)
        for index in 0..<count { list[offset + index] = Float(unsafe best[index]) }
    }
}
