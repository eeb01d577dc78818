import Checkpoints
import Primitives

extension ShapeReader {
    /// Reads how a model's layers treat image tokens, if its import includes a vision encoder.
    mutating func readImageParts() throws(CheckpointError) {
        guard checkpoint.includesVision else { return }
        shape.images.axes = try readAxes()
        shape.images.featureLayerCount = try metadata.integer("n_deepstack_layers") ?? 0
        switch traits.imageAttention {
        case .causal: break
        case .allLayers: shape.images.attention = .allLayers
        case .windowedLayers:
            // GGUF files don't say. Only the models with per-layer embeddings are causal.
            let isAsked =
                try metadata.bool("attention.within_images") ?? (shape.layerInputSize == 0)
            if isAsked, shape.attention.window != nil { shape.images.attention = .windowedLayers }
        }
    }

    /// Reads the sections of multi-axis RoPE, or returns nil if a checkpoint has none.
    private func readAxes() throws(CheckpointError) -> ModelShape.Axes? {
        let key = "rope.dimension_sections"
        guard let sections = try metadata.integers(key) else { return nil }
        guard shape.architecture != .qwen2 else {
            throw metadata.unsupported("multi-axis RoPE", "consecutive sections", ["interleaved"])
        }
        guard sections.count >= 3, sections.allSatisfy((0...Limits.headSize).contains) else {
            throw metadata.wrong(key, "three numbers of dimension pairs", "\(sections)")
        }
        var axes = ModelShape.Axes(heightPairCount: sections[1], widthPairCount: sections[2])
        if traits.hasConsecutiveAxes { axes.timePairCount = sections[0] }
        return axes
    }
}
