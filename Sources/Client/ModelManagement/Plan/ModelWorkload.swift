import Primitives
import Store
import Tensors
import Transformers

/// The memory, memory traffic and arithmetic that a model needs after import, from which its
/// placement and speed are estimated.
public struct ModelWorkload: Hashable, Sendable {
    /// The size and per-token cost of one of a model's layers.
    public struct Layer: Hashable, Sendable {
        public var byteCount: Int
        /// The bytes of a layer's weights that one generated token reads. A mixture-of-experts
        /// layer reads only the selected experts.
        public var decodeByteCount: Double
        /// The bytes of a layer's weights that are read per prompt token, when a batch of tokens
        /// shares one pass over them.
        public var prefillByteCount: Double
        /// A layer's multiply-adds per prompt token, including attention.
        public var multiplyCount: Double
        /// The share of a layer's experts that one token uses, and that one batch of a prompt uses.
        var tokenShare = 1.0
        var batchShare = 1.0
        /// The bytes that come from disk for a generated token, and per prompt token.
        public private(set) var decodeDiskByteCount = 0.0
        public private(set) var prefillDiskByteCount = 0.0

        /// The bytes that a step of several generated tokens reads, each with its own experts.
        func decodeByteCount(rowCount: Int) -> Double {
            let unused = (1..<rowCount).reduce(1.0) { unused, _ in unused * (1 - tokenShare) }
            return decodeByteCount + max(0, Double(byteCount) - decodeByteCount) * (1 - unused)
        }

        /// Leaves the experts beyond `residentByteCount` on disk. Routing is taken to be uniform,
        /// which is the worst case.
        public mutating func keepResident(_ residentByteCount: Int) {
            let absent = Double(byteCount - residentByteCount)
            decodeDiskByteCount = absent * tokenShare
            prefillDiskByteCount = absent * batchShare / Double(Limits.promptStepRowCount)
            byteCount = residentByteCount
        }

        public init(
            byteCount: Int, decodeByteCount: Double, prefillByteCount: Double, multiplyCount: Double
        ) {
            self.byteCount = byteCount
            self.decodeByteCount = decodeByteCount
            self.prefillByteCount = prefillByteCount
            self.multiplyCount = multiplyCount
        }
    }

    /// The length in tokens of the prompt that prompt speeds are estimated for.
    public static let promptTokenCount = 512

    public var layers: [Layer]
    /// The size of a model's output head, which the client reads for every generated token.
    public var headByteCount: Int
    /// The size of one token's activations, which each pipeline stage sends to the next.
    public var activationByteCount: Int

    public init(layers: [Layer], headByteCount: Int, activationByteCount: Int) {
        self.layers = layers
        self.headByteCount = headByteCount
        self.activationByteCount = activationByteCount
    }

    /// The total size of a range of the model's layers.
    public func byteCount(of range: Range<Int>) -> Int {
        layers[range].reduce(0) { $0 + $1.byteCount }
    }
}

extension ModelWorkload {
    /// Derives a model's workload from its tensor layout.
    ///
    /// - Parameter pieceByteCounts: the size of each piece, starting with the embedding and head.
    init(_ outline: ModelOutline, pieceByteCounts: [Int]) {
        let (shape, ends) = (outline.shape, outline.layouts[0])
        let head = ends.section(.head) ?? ends.section(.embedding)
        let scale = Double(pieceByteCounts[0]) / Double(ends.byteCount)
        self.init(
            layers: (0..<shape.layerCount).map { index in
                Layer(
                    index, of: shape, outline.layouts[1 + index],
                    byteCount: pieceByteCounts[1 + index])
            }, headByteCount: Int(Double(head?.byteCount ?? 0) * scale),
            activationByteCount: 4 * shape.rowSize)
    }
}

extension ModelWorkload.Layer {
    /// Derives a layer's cost from its tensor layout, scaled to the layer's actual size because a
    /// layer that is not on this computer has an assumed weight format.
    init(_ index: Int, of shape: ModelShape, _ layout: PieceLayout, byteCount: Int) {
        let expertCount = shape.feedForward.expertCount(ofLayer: index)
        let used =
            expertCount > 0 ? Double(shape.feedForward.experts.usedCount) / Double(expertCount) : 1
        let batchSize = Limits.promptStepRowCount
        let usedByBatch = 1 - (0..<batchSize).reduce(1.0) { unused, _ in unused * (1 - used) }
        let scale = Double(byteCount) / Double(layout.byteCount)
        self.init(byteCount: byteCount, decodeByteCount: 0, prefillByteCount: 0, multiplyCount: 0)
        (tokenShare, batchShare) = (used, usedByBatch)
        for section in layout.sections where section.format.weightFormat != nil {
            let isExpert = [.gate, .up, .down].contains(section.role)
            let bytes = Double(section.byteCount) * scale
            decodeByteCount += bytes * (isExpert ? used : 1)
            prefillByteCount += bytes * (isExpert ? usedByBatch : 1) / Double(batchSize)
            multiplyCount += Double(section.rowCount * section.columnCount) * (isExpert ? used : 1)
        }
        if case .attention = shape.mixer(ofLayer: index) {
            // On average, a token attends to the keys and values of half of the prompt.
            let querySize = shape.attention.heads(ofLayer: index).querySize
            multiplyCount += Double(querySize * ModelWorkload.promptTokenCount)
        }
    }
}
