import Checkpoints
public import Primitives

// The shape and the first piece of a draft head (`DraftHead`), and their source in a checkpoint.

extension ModelShape {
    public var targetHiddenSize: Int { parts.targetHiddenSize }
    /// Whether the model only drafts for a target model, whose KV cache it attends to.
    public var isDraftHead: Bool { targetHiddenSize != 0 }

    /// Whether a draft head of this shape can read the hidden states and the KV cache of `target`.
    public func isDraftHead(of target: ModelShape) -> Bool {
        guard targetHiddenSize == target.hiddenSize, architecture == target.architecture,
            target.generatesText, vocabularySize == target.vocabularySize,
            termCount == target.termCount, target.attention.indexer == nil,
            target.hyperConnections == nil
        else { return false }
        return (0..<layerCount).allSatisfy { layer in
            guard let source = sourceLayer(ofLayer: layer, in: target) else { return false }
            return target.mixer(ofLayer: source) == .attention
                && cachedHeads(ofLayer: layer) == target.cachedHeads(ofLayer: source)
        }
    }

    /// Whether a stage with these layers of `target` has all keys and values that this draft head
    /// attends to.
    public func findsKeys(in layers: LayerRange, of target: ModelShape) -> Bool {
        (0..<layerCount).allSatisfy {
            sourceLayer(ofLayer: $0, in: target).map(layers.range.contains) ?? false
        }
    }

    /// The layer of `target` whose keys and values a layer of this draft head attends to: the last
    /// one that has a sliding window too, or has none either.
    func sourceLayer(ofLayer layer: Int, in target: ModelShape) -> Int? {
        (0..<target.layerCount).last {
            target.attention.hasWindow(layer: $0) == attention.hasWindow(layer: layer)
        }
    }

    func validateDraftHead() throws(ModelError) {
        guard isDraftHead else { return }
        try require(targetHiddenSize, in: 1...Limits.hiddenSize, "target hidden size")
        try require(
            FourthVersionParts(self) == .draftHead && rowSize == hiddenSize && pooling == nil
                && recurrence == nil && attention.latent == nil && !attention.hasInputBias
                && !attention.normsRows && attention.growth == nil && images == ImageParts()
                && rotation.longDivisors.isEmpty, "draft head options")
    }
}

extension Architecture {
    /// Whether a search of the store for a draft head could find one.
    public var hasDraftHeads: Bool { self == .gemma4 }
}

extension ShapeReader {
    /// The hidden size of the model that a draft head drafts for, or 0 in any other checkpoint.
    var targetHiddenSize: Int {
        (checkpoint.tensor("nextn.pre_projection.weight")?.columnCount ?? 0) / 2
    }
}

extension PieceLayout {
    mutating func addDraftProjections(_ shape: ModelShape) {
        addPanels(.draftInput, rows: shape.hiddenSize, columns: 2 * shape.targetHiddenSize)
        addPanels(.draftOutput, rows: shape.targetHiddenSize, columns: shape.hiddenSize)
    }
}
