package import Pipelines
public import Primitives
public import Tensors
public import Transformers

/// Runs a model's embedding and output head for all responses on one thread. Buffers are allocated
/// once, and logits are batched across responses, because reading the output matrix dominates the
/// time.
public struct HeadBuffers: ~Copyable {
    private let ends: EmbeddingAndHead
    private let kernels: Kernels
    /// A scratch buffer for token embeddings on their way to a chain, or for final hidden states on
    /// their way into the output head.
    private var hidden: FloatBuffer
    private var scratch: HeadScratch

    /// Allocates the buffers for running a model's embedding and output head.
    ///
    /// - Parameter rowCountMaximum: the most tokens per batch of logits; at least
    ///   `Limits.shortStepRowCount`.
    public init(
        _ ends: EmbeddingAndHead, kernels: Kernels, rowCountMaximum: Int = Limits.shortStepRowCount
    ) {
        precondition(rowCountMaximum >= Limits.shortStepRowCount)
        self.ends = ends
        self.kernels = kernels
        hidden = FloatBuffer(
            count: max(Limits.promptStepRowCount, rowCountMaximum) * ends.shape.rowSize)
        scratch = HeadScratch(shape: ends.shape, rowCountMaximum: rowCountMaximum)
    }

    /// Embeds the tokens that follow the tokens `earlier`, and returns the first layer's input in
    /// wire format.
    package mutating func embed(_ ids: [Int], after earlier: ArraySlice<Int>, images: ImageTokens?)
        -> [UInt8]
    {
        let (start, count) = (earlier.count, ids.count * ends.shape.rowSize)
        if hidden.count < count { hidden = FloatBuffer(count: count) }
        ends.embed(
            ids[...], after: earlier, images: images, start: start, into: &hidden, kernels: kernels)
        let values = images?.values(at: start..<start + ids.count)
        return values?.joined(to: hidden, 0..<count) ?? hidden.littleEndianBytes(numberCount: count)
    }

    /// Returns tokens' embeddings in the model's storage format, for sending to the first stage;
    /// empty if that format is unavailable.
    package func packedEmbeddings(of ids: [Int], images: ImageTokens?, in step: Step) -> [PackedRow]
    {
        let (rows, shape) = (step.rows, ends.shape)
        let width = rows.count / ids.count
        var packed: [PackedRow] = []
        for (index, id) in ids.enumerated() {
            guard let stored = ends.storedEmbedding(of: id) else { return [] }
            let row = rows.span.extracting(index * width..<(index + 1) * width)
            if images?.contains(step.position + index) == true {
                packed.append(PackedRow(row, roundedTo: .f32))
            } else if width > 4 * shape.rowSize {
                packed.append(
                    PackedRow(trimming: row, keptCount: shape.hiddenSize) {
                        PackedRow($0, embedding: stored, scale: shape.embeddingScale)
                    })
            } else {
                packed.append(PackedRow(row, embedding: stored, scale: shape.embeddingScale))
            }
        }
        return packed
    }

    /// Runs the output head on the hidden states of several steps, given in wire format, and passes
    /// each step's index and logits to a callback, in parallel if the pool has several threads.
    public mutating func computeLogits(
        of returned: [[UInt8]], pool: some ParallelFor,
        body: @Sendable (Int, Span<Float>) -> Void
    ) {
        let counts = returned.map { $0.count / (4 * ends.shape.rowSize) }
        var first = 0
        while first < returned.count {
            var (end, rowCount) = (first, 0)
            while end < returned.count, rowCount + counts[end] <= scratch.rowCountMaximum {
                hidden.write(
                    littleEndian: returned[end][...], at: rowCount * ends.shape.rowSize)
                rowCount += counts[end]
                end += 1
            }
            precondition(end > first, "one step's rows fit")
            computeLogits(rowCount: rowCount, pool: pool)
            let width = ends.shape.vocabularySize
            var firstRows = [0]
            for place in first..<end {
                firstRows.append(firstRows[place - first] + counts[place])
            }
            scratch.logits.withSpan { [first, firstRows] logits in
                pool.run(partCount: firstRows.count - 1, work: rowCount * width, isLocal: false) {
                    let rows = firstRows[$0]..<firstRows[$0 + 1]
                    body(
                        first + $0,
                        logits.extracting(rows.lowerBound * width..<rows.upperBound * width))
                }
            }
            first = end
        }
    }

    /// Runs the output head on the first `rowCount` buffered hidden states to compute their logits.
    private mutating func computeLogits(rowCount: Int, pool: some ParallelFor) {
        hidden.withSpan { span in
            ends.computeLogits(
                of: span.extracting(0..<rowCount * ends.shape.rowSize), scratch: &scratch,
                kernels: kernels, pool: pool)
        }
    }
}

extension Limits {
    /// The maximum number of tokens per batch in a model's output head. With a vocabulary of
    /// 150,000, their logits take 19 MB.
    public static let endsBatchRowCount = 32
}
