public import Primitives
import Tensors

extension ModelShape {
    /// The multiply-adds per token of each of a model's layers, by which a stage's work is
    /// credited.
    public var layerWork: [LayerWork] { (0..<layerCount).map(work(ofLayer:)) }

    /// The multiply-adds of the matmuls that generate one token, including the output head's.
    public var tokenWork: UInt64 {
        layerWork.reduce(UInt64(vocabularySize * hiddenSize)) { $0 + $1.weightCount }
    }

    /// The multiply-adds that an embedding model or a reranker needs for one input of `tokenCount`
    /// tokens. A count beyond the limit for such inputs is treated as that limit.
    public func work(ofInputWith tokenCount: Int) -> UInt64 {
        let count = UInt64(min(max(tokenCount, 0), Limits.encodedTokenCount))
        return layerWork.reduce(0) { sum, layer in
            let seen = min(count, layer.window.map { UInt64($0) } ?? count)
            // In a causal model, the first tokens attend to fewer positions.
            let pairCount = isEncoder ? count * seen : count * seen - (seen * seen - seen) / 2
            return sum + layer.weightCount * count + layer.attentionCount * pairCount
        }
    }

    private func work(ofLayer layer: Int) -> LayerWork {
        let usedCount = max(1, feedForward.experts.usedCount)
        let matrices = PieceLayout.layer(layer, of: self).sections.filter {
            $0.format.weightFormat != nil && ($0.expert < usedCount || $0.role == .outputDown)
        }
        var work = LayerWork(
            weightCount: matrices.reduce(0) { $0 + UInt64($1.rowCount * $1.columnCount) })
        switch mixer(ofLayer: layer) {
        case .attention, .relativeAttention:
            work.attentionCount = UInt64(2 * attention.heads(ofLayer: layer).querySize)
            work.window = attention.hasWindow(layer: layer) ? attention.window : nil
        case .latentAttention(let latent):
            work.attentionCount = UInt64(attention.headCount * (2 * latent.rank + rotatedSize))
        case .deltaNet(let net):
            // Each token reads the state twice and updates it once.
            work.weightCount += UInt64(3 * net.valueSize * net.headSize)
        case .mamba(let space): work.weightCount += UInt64(2 * space.innerSize * space.stateSize)
        case .compressedAttention:
            // Credited as a window of what a token attends to in a long context.
            work.attentionCount = UInt64(2 * attention.querySize)
            work.window = compressedCount(positionCount: 1 << 15, layer: layer)
            return work
        case .convolution: break
        }
        if let indexer = attention.indexer, work.attentionCount > 0, !attendsFully(layer: layer) {
            work.window = indexer.budget
        }
        return work
    }
}
