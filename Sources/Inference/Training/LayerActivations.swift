import Adapters
import Tensors
import Transformers

/// What a layer's backward pass needs from its forward pass, besides the layer's input. A matrix
/// that the model has no use for has no columns.
struct LayerActivations {
    /// The queries, keys and values before their norms and RoPE.
    let projected: FloatMatrix
    let attended: FloatMatrix
    /// The residual stream between attention and the feed-forward network.
    let middle: FloatMatrix
    let gateAndUp: FloatMatrix
    let lows: FloatMatrix
    /// The inputs of the post-norms.
    let attentionBranch: FloatMatrix
    let feedForwardBranch: FloatMatrix
    /// The per-layer embedding beside its gate, and their projection.
    let gateAndInput: FloatMatrix
    let inputBranch: FloatMatrix

    /// The widths of the matrices, in their order.
    static func widths(ofLayer layer: Int, _ shape: ModelShape, rank: Int) -> [Int] {
        let heads = shape.attention.heads(ofLayer: layer)
        let branch = shape.norms.hasPostNorms ? shape.hiddenSize : 0
        return [
            heads.width, heads.querySize, shape.hiddenSize,
            2 * shape.feedForward.size(ofLayer: layer), AdapterTarget.allCases.count * rank,
            branch, branch, 2 * shape.layerInputSize,
            shape.layerInputSize > 0 ? shape.hiddenSize : 0,
        ]
    }

    init(_ parts: [FloatMatrix]) {
        (projected, attended, middle) = (parts[0], parts[1], parts[2])
        (gateAndUp, lows) = (parts[3], parts[4])
        (attentionBranch, feedForwardBranch) = (parts[5], parts[6])
        (gateAndInput, inputBranch) = (parts[7], parts[8])
    }
}
