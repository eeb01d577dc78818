import Tensors
import Transformers

/// Turns a sequence's projections into the queries, keys and values that attention reads, by way of
/// their norms and RoPE, and turns the gradient of those back.
struct AttentionHeads {
    private let weights: DenseWeights
    private let operations: MatrixOperations
    private let tables: [RotaryTable?]
    private let heads: FloatMatrix
    /// The keys and values of each layer that shares them with later layers (Gemma 4 E), and the
    /// sum of the gradients from those.
    private var shared: [Int: (heads: FloatMatrix, gradient: FloatMatrix)] = [:]

    init(_ weights: DenseWeights, _ operations: MatrixOperations, rowCount: Int, width: Int) {
        (self.weights, self.operations) = (weights, operations)
        tables = weights.rotaryTables(positionCount: rowCount)
        heads = FloatMatrix(rowCount, width)
        for layer in weights.shape.lendingLayers {
            let width = 2 * shape.heads(ofLayer: layer).cachedSize
            shared[layer] = (FloatMatrix(rowCount, width), FloatMatrix(rowCount, width))
        }
    }

    private var shape: ModelShape.Attention { weights.shape.attention }
    private var epsilon: Float { weights.shape.norms.epsilon }

    /// Starts a backward pass.
    func clearSharedGradients() {
        for layer in weights.shape.lendingLayers { shared[layer]?.gradient.clear() }
    }

    /// Returns the heads of the sequence that has `rows` of a pass. They are valid until the next
    /// call.
    func prepare(_ projected: FloatMatrix, rows: Range<Int>, layer: Int) -> FloatMatrix {
        let (own, sizes) = (weights.layers[layer], shape.heads(ofLayer: layer))
        let heads = heads.rows(rows).columns(0..<sizes.width)
        let (x, y) = (inputs(projected.rows(rows), layer: layer), sizes.split(heads))
        func norm(_ x: FloatMatrix, _ weight: FloatVector?, into y: FloatMatrix) {
            guard let weight else { return y.copy(x) }
            operations.norm(x, weight, epsilon: epsilon, into: y)
        }
        norm(x.queries, own.queryNorm, into: y.queries)
        rotate(y.queries, layer: layer, by: tables[layer])
        grow(y.queries)
        if let lender = weights.shape.lender(ofLayer: layer), let lent = shared[lender] {
            sizes.keysAndValues(heads).copy(lent.heads.rows(rows))
            return heads
        }
        norm(x.keys, own.keyNorm, into: y.keys)
        norm(x.values, own.valueNorm, into: y.values)
        rotate(y.keys, layer: layer, by: tables[layer])
        shared[layer]?.heads.rows(rows).copy(sizes.keysAndValues(heads))
        return heads
    }

    /// Turns the gradient of `prepare`'s output into that of its input.
    func prepareBack(
        _ projected: FloatMatrix, rows: Range<Int>, layer: Int, _ gradient: FloatMatrix
    ) {
        let (own, sizes) = (weights.layers[layer], shape.heads(ofLayer: layer))
        let (x, dy) = (inputs(projected.rows(rows), layer: layer), sizes.split(gradient))
        let (both, inverse) = (
            sizes.keysAndValues(gradient), tables[layer]?.inverse(positionCount: rows.count)
        )
        func normBack(_ x: FloatMatrix, _ weight: FloatVector?, _ dy: FloatMatrix) {
            if let weight { operations.normBack(x, weight, epsilon: epsilon, dy) }
        }
        grow(dy.queries)
        rotate(dy.queries, layer: layer, by: inverse)
        normBack(x.queries, own.queryNorm, dy.queries)
        if let lender = weights.shape.lender(ofLayer: layer), let sum = shared[lender]?.gradient {
            return operations.add(sum.rows(rows), both, into: sum.rows(rows))
        }
        if let sum = shared[layer]?.gradient { operations.add(sum.rows(rows), both, into: both) }
        rotate(dy.keys, layer: layer, by: inverse)
        normBack(x.keys, own.keyNorm, dy.keys)
        normBack(x.values, own.valueNorm, dy.values)
        if shape.takesValuesFromKeys(layer: layer) {
            operations.add(dy.keys, dy.values, into: dy.keys)
        }
    }

    private func inputs(_ projected: FloatMatrix, layer: Int) -> ModelShape.Heads.Parts {
        var parts = shape.heads(ofLayer: layer).split(projected)
        if shape.takesValuesFromKeys(layer: layer) { parts.values = parts.keys }
        return parts
    }

    private func rotate(_ x: FloatMatrix, layer: Int, by table: RotaryTable?) {
        guard let table else { return }
        operations.rotate(x, headSize: shape.heads(ofLayer: layer).size, by: table)
    }

    private func grow(_ queries: FloatMatrix) {
        guard shape.growth != nil else { return }
        for row in 0..<queries.rowCount {
            operations.scale(queries.rows(row..<row + 1), by: weights.queryFactor(at: row))
        }
    }
}

/// A row of heads holds a token's queries, then its keys and then its values.
extension ModelShape.Heads {
    typealias Parts = (queries: FloatMatrix, keys: FloatMatrix, values: FloatMatrix)

    var width: Int { querySize + 2 * cachedSize }

    func keysAndValues(_ heads: FloatMatrix) -> FloatMatrix { heads.columns(querySize..<width) }

    func split(_ heads: FloatMatrix) -> Parts {
        let others = keysAndValues(heads)
        return (
            heads.columns(0..<querySize), others.part(0, width: cachedSize),
            others.part(1, width: cachedSize)
        )
    }
}
