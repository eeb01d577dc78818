import Tensors

/// The compute and memory traffic of a layer's weights, for benchmarks.
public struct LayerCost: Sendable {
    /// The multiply-adds that a layer needs per token to produce its keys and values, or to update
    /// its recurrent state.
    public let mixingWork: Int
    /// A layer's multiply-adds per token after attention or recurrence, mainly in the output
    /// projection and the feed-forward network.
    public let outputWork: Int
    /// A layer's number of experts, the number active per token, and the size of one in bytes. All
    /// are 0 in a dense layer.
    public let expertCount: Int
    public let usedExpertCount: Int
    public let expertByteCount: Int

    /// The expected number of expert bytes that a step of `rowCount` tokens does not read, assuming
    /// uniform routing.
    public func unreadByteCount(rowCount: Int) -> Double {
        guard expertCount > 0 else { return 0 }
        let unused = 1 - Double(usedExpertCount) / Double(expertCount)
        let share = (0..<rowCount).reduce(1.0) { share, _ in share * unused }
        return share * Double(expertCount * expertByteCount)
    }
}

extension LayerWeights {
    public func cost(shape: ModelShape) -> LayerCost {
        let (usedCount, expert) = (
            shape.feedForward.experts.usedCount, feedForwards.first?.matrices ?? []
        )
        var behind = [output]
        if let layerInput { behind += [layerInput.gate, layerInput.output] }
        var before = mixer.matrices
        if let own = attentionConnection { before += own.matrices }
        if let own = feedForwardConnection { behind += own.matrices }
        if let depth { before += depth.matrices }
        if let indexer { before += indexer.input + [indexer.query] }
        if let ngrams { before += [ngrams.key, ngrams.value] }
        if let experts {
            behind += [experts.router] + (experts.shared?.matrices ?? [])
            if let latent = experts.latent { behind += [latent.down, latent.up] }
            if let sharedRouter = experts.sharedRouter { behind.append(sharedRouter) }
        }
        return LayerCost(
            mixingWork: before.reduce(0) { $0 + $1.work },
            outputWork: behind.reduce(0) { $0 + $1.work }
                + (experts == nil ? 1 : usedCount) * expert.reduce(0) { $0 + $1.work },
            expertCount: experts == nil ? 0 : feedForwards.count,
            usedExpertCount: experts == nil ? 0 : usedCount,
            expertByteCount: experts == nil ? 0 : expert.reduce(0) { $0 + $1.byteCount })
    }
}

extension MixerWeights {
    fileprivate var matrices: [PanelMatrix] {
        switch self {
        case .attention(let own): own.input
        case .latentAttention(let own): own.input + [own.query] + own.keyUp + own.valueUp
        case .deltaNet(let own): own.input + own.rates + (own.lowRank.map { [$0, $1] } ?? [])
        case .mamba(let own): [own.input]
        case .compressedAttention(let own):
            own.input + [own.query] + own.outputDown + (own.shared?.matrices ?? [])
        case .relativeAttention(let own): own.inputs.flatMap { $0 }
        case .convolution(let own): [own.input]
        }
    }
}

extension FeedForwardWeights {
    fileprivate var matrices: [PanelMatrix] { input + [down] }
}

extension PanelMatrix {
    fileprivate var work: Int { inputCount * outputCount }
    fileprivate var byteCount: Int {
        Self.byteCount(outputCount: outputCount, inputCount: inputCount, format: format)
    }
}
