public import Checkpoints

// The shape and piece of a multi-token prediction (MTP) layer, and their source in a checkpoint.

extension ModelShape {
    /// Returns the shape of the MTP layer alone: one attention layer, with experts if the model has
    /// any. Its context is short, so it needs no indexer. Throws if a model of this shape cannot
    /// have an MTP layer.
    public func mtpShape() throws(ModelError) -> ModelShape {
        guard textCodingVersion > 1, generatesText, layerInputSize == 0,
            attention.borrowingLayerCount == 0, depthAttention == nil, sharedEntries == nil,
            hyperConnections?.balancing?.isDelayed != true
        else {
            throw .unsupported("it has no MTP layer")
        }
        var own = parts
        own.layerCount = 1
        own.attention.indexer = nil
        own.attention.window = nil
        own.attention.windowedLayers = []
        own.attention.windowedHeads = nil
        own.attention.unrotatedLayers = []
        own.attention.compressed?.groupSizes = [0]
        own.feedForward.sizes = []
        own.feedForward.absentLayers = []
        own.feedForward.experts.denseLayers = []
        own.feedForward.experts.denseSize = 0
        own.feedForward.experts.hashedLayerCount = 0
        own.recurrence = nil
        own.ngrams = nil
        own.folding = nil
        own.scalesLayers = false
        own.pooling = nil
        own.images = ImageParts()
        // Where the output head reads the mean of the streams, so does the MTP layer (GLM-5.3).
        if hyperConnections?.balancing?.weighsHead == false { own.hyperConnections = nil }
        return try ModelShape(own)
    }

    /// The number of norms that an MTP layer of this shape has for the streams of a hidden state.
    /// The balanced form uses one for all.
    var mtpRowNormCount: Int { hyperConnections?.balancing == nil ? streamCount : 1 }
}

extension PieceLayout {
    /// Returns the byte layout of the MTP layer's piece: its extra norms and input projection,
    /// followed by an ordinary layer.
    ///
    /// - Parameter shape: the model's `mtpShape`.
    public static func mtp(
        _ shape: ModelShape, formats: WeightFormats = .float16
    ) -> PieceLayout {
        var layout = PieceLayout(.mtp, shape, formats)
        layout.addVector(.mtpEmbeddingNorm, shape.hiddenSize)
        for stream in 0..<shape.mtpRowNormCount {
            layout.addVector(.mtpRowNorm, shape.hiddenSize, expert: stream)
        }
        if shape.hyperConnections == nil {
            layout.addVector(.mtpFinalNorm, shape.hiddenSize)
        } else {
            layout.addConnection(.head, shape)
        }
        layout.addPanels(.mtpInput, rows: shape.hiddenSize, columns: 2 * shape.hiddenSize)
        layout.addLayer(0, shape)
        return layout
    }
}

extension TensorSources {
    /// Locates a section that an MTP layer has and other layers lack, or returns nil for any other.
    func mtpSource(of section: PieceLayout.Section, _ layerPrefix: String) -> TensorSource? {
        let prefix = layerPrefix + "nextn."
        switch section.role {
        case .mtpEmbeddingNorm: return TensorSource(prefix + "enorm.weight", section)
        case .mtpRowNorm:
            return part(section, of: prefix + "hnorm.weight", count: shape.mtpRowNormCount)
        case .mtpFinalNorm, .finalNorm:
            let name = prefix + "shared_head_norm.weight"
            return TensorSource(has(name) ? name : "output_norm.weight", section)
        case .mtpInput where has(prefix + "e_proj.weight"):
            var source = TensorSource(prefix + "e_proj.weight", section)
            source.shape[1] /= 2
            source.rightHalf = prefix + "h_proj.weight"
            return source
        case .mtpInput: return TensorSource(prefix + "eh_proj.weight", section)
        default: return nil
        }
    }
}

extension MTPLayer {
    /// Returns the tensor sources and layout of a checkpoint's first MTP layer, or nil if that
    /// layer is absent, incomplete or of an unsupported kind.
    static func sources(
        in checkpoint: Checkpoint, shape: ModelShape
    ) -> (sources: TensorSources, layout: PieceLayout)? {
        try? locate(in: checkpoint, shape: shape)
    }

    /// Why an import leaves out an MTP layer of which the checkpoint has tensors, if it does.
    public static func defect(in checkpoint: Checkpoint) -> CheckpointError? {
        guard let shape = try? ModelShape(checkpoint),
            checkpoint.tensors.contains(where: { $0.name.hasPrefix("blk.\(shape.layerCount).") })
        else { return nil }
        do { _ = try locate(in: checkpoint, shape: shape) } catch { return error }
        return nil
    }

    private static func locate(
        in checkpoint: Checkpoint, shape: ModelShape
    ) throws(CheckpointError) -> (sources: TensorSources, layout: PieceLayout)? {
        guard checkpoint.includesMTPLayer, let own = try? shape.mtpShape() else { return nil }
        if let name = checkpoint.foldedNames.filter({ $0.hasPrefix("blk.\(shape.layerCount).") })
            .min()
        {
            throw .tensor(
                file: checkpoint.fileName(of: name), name: name, expected: "plain weights",
                found: "a Hadamard transform")
        }
        let sources = TensorSources(
            checkpoint: checkpoint, shape: own, firstLayer: shape.layerCount)
        var used: Set<String> = []
        let formats = try sources.formats(of: .mtp(own), piece: 1, &used)
        return (sources, .mtp(own, formats: formats))
    }
}
