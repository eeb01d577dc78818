import Tensors
import Transformers

/// Causal attention over one whole sequence, and its gradient. The attention weights are computed a
/// few rows at a time, and again in the backward pass, so memory is linear in the sequence length.
///
/// A row of `heads` holds a token's queries, keys and values.
struct CausalAttention {
    private static let blockRowCount = 48

    private let weights: DenseWeights
    private let operations: MatrixOperations
    private let layers: [(rule: AttentionRule, table: RotaryTable?)]
    /// One head's keys and values, transposed.
    private let keyColumns: FloatMatrix
    private let valueColumns: FloatMatrix
    /// The attention weights of a block of rows, and their gradient.
    private let scores: FloatMatrix
    private let scoreGradient: FloatMatrix

    init(_ weights: DenseWeights, _ operations: MatrixOperations, positionCount: Int) {
        self.weights = weights
        self.operations = operations
        layers = weights.attention(positionCount: positionCount)
        let (size, width) = (weights.shape.attention.headSize, Self.padded(positionCount) + 16)
        (keyColumns, valueColumns) = (FloatMatrix(size, width), FloatMatrix(size, width))
        scores = FloatMatrix(Self.blockRowCount, width)
        scoreGradient = FloatMatrix(Self.blockRowCount, width)
    }

    /// The floats that attention allocates for each position, including its RoPE tables.
    static func floatsPerPosition(_ shape: ModelShape) -> Int {
        4 * shape.attention.headSize + 2 * blockRowCount
    }

    /// Rounds a number of columns up to whole vectors, which the matmul is fastest at.
    private static func padded(_ count: Int) -> Int { (count + 15) / 16 * 16 }

    private var shape: ModelShape.Attention { weights.shape.attention }

    private func split(_ heads: FloatMatrix) -> (FloatMatrix, FloatMatrix, FloatMatrix) {
        let others = heads.columns(shape.querySize..<heads.columnCount)
        return (
            heads.columns(0..<shape.querySize), others.part(0, width: shape.keyValueSize),
            others.part(1, width: shape.keyValueSize)
        )
    }

    // MARK: queries and keys

    /// Applies the QK norm and RoPE to a sequence's projections.
    func prepare(_ projected: FloatMatrix, layer: Int, into heads: FloatMatrix) {
        heads.copy(projected)
        let (queries, keys, _) = split(heads)
        let own = weights.layers[layer]
        for case (let weight?, let x) in [(own.queryNorm, queries), (own.keyNorm, keys)] {
            operations.norm(x, weight, epsilon: weights.shape.norms.epsilon, into: x)
        }
        rotate(heads, by: layers[layer].table)
        grow(queries)
    }

    /// Turns the gradient of `prepare`'s output into that of its input.
    func prepareBack(_ projected: FloatMatrix, layer: Int, _ gradient: FloatMatrix) {
        let ((queries, keys, _), (dq, dk, _)) = (split(projected), split(gradient))
        grow(dq)
        rotate(gradient, by: layers[layer].table?.inverse(positionCount: gradient.rowCount))
        let own = weights.layers[layer]
        for case (let weight?, let x, let dy) in [
            (own.queryNorm, queries, dq), (own.keyNorm, keys, dk),
        ] {
            operations.normBack(x, weight, epsilon: weights.shape.norms.epsilon, dy)
        }
    }

    private func rotate(_ heads: FloatMatrix, by table: RotaryTable?) {
        guard let table else { return }
        let rotated = heads.columns(0..<shape.querySize + shape.keyValueSize)
        operations.rotate(rotated, headSize: shape.headSize, by: table)
    }

    private func grow(_ queries: FloatMatrix) {
        guard shape.growth != nil else { return }
        for row in 0..<queries.rowCount {
            operations.scale(queries.rows(row..<row + 1), by: weights.queryFactor(at: row))
        }
    }

    // MARK: attention

    func attend(_ heads: FloatMatrix, layer: Int, into output: FloatMatrix) {
        let values = split(heads).2
        forEachBlock(of: heads, layer: layer, transposesValues: false) { block in
            operations.multiply(
                block.weights, block.keyRows(of: values), into: block.queryRows(of: output))
        }
    }

    /// Computes the gradient of `attend`'s input from that of its output.
    func attendBack(_ heads: FloatMatrix, layer: Int, _ dy: FloatMatrix, into dx: FloatMatrix) {
        let ((queries, keys, _), (dq, dk, dv)) = (split(heads), split(dx))
        let rule = layers[layer].rule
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
        let (queries, keys, values) = split(heads)
        let (rule, size, all) = (layers[layer].rule, shape.headSize, 0..<heads.rowCount)
        let groupSize = shape.headCount / shape.keyValueHeadCount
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
                    operations.softmax(weights, row: row, over: columns, scale: rule.scale)
                }
                body(
                    Block(
                        positions: positions, seen: seen, head: (head, key, size), weights: weights)
                )
            }
        }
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
            x, columns.columns(seen.lowerBound..<seen.lowerBound + width),
            into: y.columns(0..<width))
        return y.columns(0..<seen.count)
    }
}
