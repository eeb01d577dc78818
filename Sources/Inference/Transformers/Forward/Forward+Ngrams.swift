import Primitives
import Tensors

/// The table of n-gram embeddings. A token's rows travel with its activations as far as the layer
/// that adds them.
struct NgramTable: Sendable {
    private let ngrams: ModelShape.Ngrams
    private let table: PanelMatrix
    private let tokenMap: FloatVector?

    init?(_ view: PieceView, shape: ModelShape) {
        guard let ngrams = shape.ngrams else { return nil }
        self.ngrams = ngrams
        (table, tokenMap) = (view.matrix(.ngramTable), view.optionalVector(.tokenMap))
    }

    /// Writes the n-gram embedding of each token in `ids`, which follow the tokens `earlier`.
    func write(
        _ ids: ArraySlice<Int>, after earlier: ArraySlice<Int>, into rows: inout FloatBuffer,
        _ layout: RowLayout, kernels: Kernels
    ) {
        let (length, layerCount) = (ngrams.length, ngrams.layers.count)
        let headCount = ngrams.rowCounts.count / layerCount / (length - 1)
        let all = Array(earlier.suffix(length - 1) + ids)
        for (row, end) in (all.count - ids.count..<all.count).enumerated() {
            var (head, firstRow) = (0, 0)
            for first in stride(from: 0, to: layerCount * length, by: length) {
                var (hash, isCut) = (hashed(all[end]) &* ngrams.multipliers[first], false)
                for distance in 1..<length {
                    isCut =
                        isCut || distance > end
                        || tokenMap == nil && all[end - distance] == ngrams.boundaryID
                    let id = isCut ? ngrams.boundaryID : all[end - distance]
                    hash ^= hashed(id) &* ngrams.multipliers[first + distance]
                    for _ in 0..<headCount {
                        kernels.copyRow(
                            firstRow + Int(hash % UInt64(ngrams.rowCounts[head])), of: table,
                            into: &rows,
                            at: layout.advanced(by: row).offset + head * ngrams.headSize)
                        (head, firstRow) = (head + 1, firstRow + ngrams.rowCounts[head])
                    }
                }
            }
        }
    }

    /// The number that stands for a token in a hash.
    private func hashed(_ id: Int) -> UInt64 {
        guard let tokenMap else { return UInt64(truncatingIfNeeded: id) }
        return UInt64(exactly: tokenMap[id]) ?? 0
    }
}

extension Forward {
    /// Adds each token's n-gram embedding to its residual streams. A stream admits the embedding as
    /// far as it resembles a key, and any causal convolution adds what recent tokens admitted.
    func addNgrams(
        _ weights: NgramWeights, to hidden: inout FloatBuffer, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (rowCount, width) = (batch.rowCount, shape.residualSize)
        let (all, embeddings) = (RowLayout(stride: width), weights.rows)
        // gates = the keys, normed = the queries, branch = the value.
        kernels.multiply(
            weights.key, by: scratch.rows, inputLayout: embeddings, rowCount: rowCount,
            into: &scratch.streams.normed, scratch: &scratch.streams.product, pool: pool)
        scratch.streams.norm(weights.keyNorms, rowCount, kernels, pool)
        swap(&scratch.streams.normed, &scratch.streams.gates)
        scratch.streams.normed.copy(hidden, count: rowCount * width)
        scratch.streams.norm(weights.queryNorms, rowCount, kernels, pool)
        kernels.multiply(
            weights.value, by: scratch.rows, inputLayout: embeddings, rowCount: rowCount,
            into: &scratch.branch, scratch: &scratch.streams.product, pool: pool)
        // The embeddings reveal the tokens, and no later layer needs them.
        scratch.rows.clearRows(embeddings, rowCount: rowCount, width: weights.key.inputCount)
        admit(rowCount, &scratch, pool)
        guard let convolution = weights.convolution else {
            return kernels.add(
                scratch.streams.gates, count: rowCount * width, into: &hidden, pool: pool)
        }
        scratch.streams.normed.copy(scratch.streams.gates, count: rowCount * width)
        scratch.streams.norm(weights.convolutionNorms, rowCount, kernels, pool)
        for part in batch.parts where part.rowCount > 0 {
            part.cache.withStates { states in
                guard let place = states.layout.ngrams else { return }
                let rows = all.advanced(by: part.firstRow)
                if part.rowCount <= RecurrentState.noteRowCount {
                    states.notes.copyRows(
                        of: scratch.streams.normed, rows, to: place.notes, rowCount: part.rowCount,
                        width: width)
                }
                kernels.convolve(
                    &scratch.streams.normed, layout: rows, rowCount: part.rowCount, width: width,
                    weights: convolution, before: states.current, after: &states.previous,
                    offset: place.offset, pool: pool)
            }
        }
        kernels.activate(
            .silu, rows: &scratch.streams.normed, layout: all, rowCount: rowCount, width: width,
            pool: pool)
        kernels.add(
            scratch.streams.normed, count: rowCount * width, into: &scratch.streams.gates,
            pool: pool)
        kernels.add(scratch.streams.gates, count: rowCount * width, into: &hidden, pool: pool)
    }

    /// Replaces each stream's key with the value, weighted by how well key and query agree.
    private func admit(_ rowCount: Int, _ scratch: inout ForwardScratch, _ pool: some ParallelFor) {
        let (count, size, weights) = (shape.streamCount, shape.hiddenSize, scratch.streams.weights)
        for index in 0..<rowCount * count {
            let score =
                kernels.dot(
                    scratch.streams.gates, scratch.streams.normed, index * size..<(index + 1) * size
                )
                / Float(size).squareRoot()
            let root = (score.magnitude > 1e-6 ? score.magnitude : 1e-6).squareRoot()
            scratch.streams.narrow[weights.advanced(by: index / count).offset + index % count] =
                score > 0 ? root : score < 0 ? -root : 0
        }
        kernels.activate(
            .sigmoid, rows: &scratch.streams.narrow, layout: weights, rowCount: rowCount,
            width: count)
        scratch.streams.gates.clear(count: rowCount * count * size)
        kernels.add(
            scratch.branch, times: scratch.streams.narrow, weights,
            toStreams: &scratch.streams.gates, streamCount: count, width: size, rowCount: rowCount,
            pool: pool)
    }

    /// Rebuilds the state of the n-gram convolution from the logged inputs of `rowCount` tokens.
    func replay(
        _ weights: NgramWeights, _ states: RecurrentState, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let place = states.layout.ngrams, let convolution = weights.convolution else {
            return
        }
        let all = RowLayout(stride: shape.residualSize)
        scratch.streams.normed.copyRows(
            of: states.notes, place.notes, to: all, rowCount: rowCount, width: all.stride)
        kernels.convolve(
            &scratch.streams.normed, layout: all, rowCount: rowCount, width: all.stride,
            weights: convolution, before: states.previous, after: &states.current,
            offset: place.offset, pool: pool)
    }
}
