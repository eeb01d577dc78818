import Tensors
import Transformers

/// Causal attention over one whole sequence, and its gradient. The attention weights are computed a
/// few rows at a time, and again in the backward pass, so memory is linear in the sequence length.
struct CausalAttention {
    private static let blockRowCount = 48

    private let weights: DenseWeights
    private let operations: MatrixOperations
    private let rules: [AttentionRule]
    /// One head's keys and values, transposed.
    private let keyColumns: FloatMatrix
    private let valueColumns: FloatMatrix
    /// The attention weights of a block of rows, and their gradient.
    private let scores: FloatMatrix
    private let scoreGradient: FloatMatrix
    /// The scores of a block of rows after their soft cap.
    private let cappedScores: FloatMatrix

    init(_ weights: DenseWeights, _ operations: MatrixOperations, positionCount: Int) {
        self.weights = weights
        self.operations = operations
        rules = weights.attentionRules
        let (size, width) = (Self.largestHeadSize(weights.shape), Self.padded(positionCount) + 16)
        (keyColumns, valueColumns) = (FloatMatrix(size, width), FloatMatrix(size, width))
        scores = FloatMatrix(Self.blockRowCount, width)
        scoreGradient = FloatMatrix(Self.blockRowCount, width)
        cappedScores = FloatMatrix(Self.blockRowCount, width)
    }

    private static func largestHeadSize(_ shape: ModelShape) -> Int {
        max(shape.attention.headSize, shape.attention.windowedHeads?.size ?? 0)
    }

    /// The floats that attention and its heads take for each position, including RoPE tables.
    static func floatsPerPosition(_ shape: ModelShape) -> Int {
        let shared = shape.lendingLayers.map { shape.attention.heads(ofLayer: $0).cachedSize }
        return 4 * largestHeadSize(shape) + 3 * blockRowCount + 4 * shared.reduce(0, +)
    }

    /// Rounds a number of columns up to whole vectors, which the matmul is fastest at.
    private static func padded(_ count: Int) -> Int { (count + 15) / 16 * 16 }

    private var shape: ModelShape.Attention { weights.shape.attention }

    func attend(_ heads: FloatMatrix, layer: Int, into output: FloatMatrix) {
        let values = shape.heads(ofLayer: layer).split(heads).values
        forEachBlock(of: heads, layer: layer, transposesValues: false) { block in
            operations.multiply(
                block.weights, block.keyRows(of: values), into: block.queryRows(of: output))
        }
    }

    /// Computes the gradient of `attend`'s input from that of its output.
    func attendBack(_ heads: FloatMatrix, layer: Int, _ dy: FloatMatrix, into dx: FloatMatrix) {
        let (sizes, rule) = (shape.heads(ofLayer: layer), rules[layer])
        let ((queries, keys, _), (dq, dk, dv)) = (sizes.split(heads), sizes.split(dx))
        dx.clear()
        forEachBlock(of: heads, layer: layer, transposesValues: true) { block in
            let own = block.queryRows(of: dy)
            operations.multiply(
                block.weights, isTransposed: true, own, into: block.keyRows(of: dv),
                accumulates: true)
            let ds = dotProducts(own, valueColumns, at: block.seen, into: scoreGradient)
            for (row, position) in block.positions.enumerated() {
                let seen = Self.columns(seenFrom: position, rule, first: block.seen.lowerBound)
                operations.softmaxBack(block.weights, row: row, over: seen, scale: rule.scale, ds)
                guard let cap = rule.cap else { continue }
                operations.softCapBack(
                    cappedScores.row(row, columns: seen), at: cap, ds.row(row, columns: seen))
            }
            operations.multiply(ds, block.keyRows(of: keys), into: block.queryRows(of: dq))
            operations.multiply(
                ds, isTransposed: true, block.queryRows(of: queries), into: block.keyRows(of: dk),
                accumulates: true)
        }
    }

    /// One query head's attention weights for a few consecutive positions.
    private struct Block {
        let positions: Range<Int>
        /// The positions that any of a block's rows attend to, which are the weights' columns.
        let seen: Range<Int>
        let head: (query: Int, key: Int, size: Int)
        let weights: FloatMatrix

        func queryRows(of x: FloatMatrix) -> FloatMatrix {
            x.rows(positions).part(head.query, width: head.size)
        }

        func keyRows(of x: FloatMatrix) -> FloatMatrix {
            x.rows(seen).part(head.key, width: head.size)
        }
    }

    /// Computes the attention weights in the order of query heads and then of positions, which is
    /// the order in which the gradients of keys and values are summed.
    private func forEachBlock(
        of heads: FloatMatrix, layer: Int, transposesValues: Bool, _ body: (Block) -> Void
    ) {
        let sizes = shape.heads(ofLayer: layer)
        let (queries, keys, values) = sizes.split(heads)
        let (rule, size, all) = (rules[layer], sizes.size, 0..<heads.rowCount)
        let (keyColumns, valueColumns) = (keyColumns.rows(0..<size), valueColumns.rows(0..<size))
        let groupSize = sizes.queryCount / sizes.cachedCount
        for head in 0..<shape.headCount {
            let key = head / groupSize
            if head % groupSize == 0 {
                operations.transpose(keys.part(key, width: size), into: keyColumns.columns(all))
            }
            if head % groupSize == 0, transposesValues {
                operations.transpose(values.part(key, width: size), into: valueColumns.columns(all))
            }
            for positions in all.parts(of: Self.blockRowCount) where operations.mayGoOn() {
                let first = Self.columns(seenFrom: positions.lowerBound, rule, first: 0).lowerBound
                let seen = first..<positions.upperBound
                let own = queries.rows(positions).part(head, width: size)
                let weights = dotProducts(own, keyColumns, at: seen, into: scores)
                for (row, position) in positions.enumerated() {
                    let columns = Self.columns(seenFrom: position, rule, first: first)
                    softmax(weights, row: row, over: columns, rule)
                }
                body(
                    Block(
                        positions: positions, seen: seen, head: (head, key, size), weights: weights)
                )
            }
        }
    }

    private func softmax(
        _ scores: FloatMatrix, row: Int, over columns: Range<Int>, _ rule: AttentionRule
    ) {
        if let cap = rule.cap {
            let own = scores.row(row, columns: columns)
            operations.scale(own, by: rule.scale)
            operations.softCap(own, at: cap)
            cappedScores.row(row, columns: columns).copy(own)
        }
        operations.softmax(scores, row: row, over: columns, scale: rule.cap == nil ? rule.scale : 1)
    }

    /// The positions that one position attends to, counted from `first`.
    private static func columns(seenFrom position: Int, _ rule: AttentionRule, first: Int)
        -> Range<Int>
    {
        max(0, position + 1 - (rule.window ?? .max)) - first..<position + 1 - first
    }

    /// Multiplies rows by some of the columns of transposed keys or values.
    private func dotProducts(
        _ x: FloatMatrix, _ columns: FloatMatrix, at seen: Range<Int>, into scratch: FloatMatrix
    ) -> FloatMatrix {
        let (width, y) = (Self.padded(seen.count), scratch.rows(0..<x.rowCount))
        operations.multiply(
            x, columns.rows(0..<x.columnCount).columns(seen.lowerBound..<seen.lowerBound + width),
            into: y.columns(0..<width))
        return y.columns(0..<seen.count)
    }
}
