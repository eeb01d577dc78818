import Checkpoints
import Images
import Tensors

/// A family of vision encoders whose transformer is SigLIP (Zhai et al. 2023), which takes square
/// tiles of `sizeMinimum` pixels on a side and has a learned embedding for each position.
protocol SigLIP: VisionFamily {}

extension SigLIP {
    static var traits: LayerTraits { LayerTraits(hasBiases: true) }

    /// Returns the Hugging Face names of a SigLIP transformer under `prefix`, and of a projector.
    static func towerNames(under prefix: String, projector: [String: String]) -> VisionNames {
        let tower = [
            "v.patch_embd": prefix + "embeddings.patch_embedding",
            "v.position_embd": prefix + "embeddings.position_embedding",
            "v.post_ln": prefix + "post_layernorm",
        ]
        return VisionNames(
            layerPrefix: prefix + "encoder.layers.",
            layer: [
                "ln1": "layer_norm1", "ln2": "layer_norm2", "attn_q": "self_attn.q_proj",
                "attn_k": "self_attn.k_proj", "attn_v": "self_attn.v_proj",
                "attn_out": "self_attn.out_proj", "ffn_up": "mlp.fc1", "ffn_down": "mlp.fc2",
            ], others: tower.merging(projector) { $1 })
    }

    /// Reads the settings of a SigLIP transformer, over a family's defaults.
    static func readTransformer(_ files: VisionFiles, into shape: inout VisionShape)
        throws(CheckpointError)
    {
        try files.readCommon(into: &shape)
        shape.sizeMinimum = try files.count("image_size", gguf: "image_size", or: 224)
        shape.positionCount = shape.sizeMinimum / shape.patchSize
        shape.activation = try files.activation("hidden_act", or: .geluTanh)
        shape.epsilon = try files.epsilon("layer_norm_eps")
        shape.projectorEpsilon = shape.epsilon
    }

    /// The size of a SigLIP tile. Any pixels to the right of and below its last patch are ignored.
    var tile: ImageSize { ImageSize(width: shape.sizeMinimum, height: shape.sizeMinimum) }

    /// The number of image tokens along each side of a SigLIP tile.
    var tokensPerSide: Int { shape.positionCount / shape.mergeSize }

    /// Whether a SigLIP tile consists of a valid number of whole image tokens.
    var hasValidTiles: Bool {
        shape.positionCount == shape.sizeMinimum / shape.patchSize
            && shape.positionCount % shape.mergeSize == 0
            && (1...shape.tileTokenLimit).contains(tokensPerSide * tokensPerSide)
    }

    var positionRowCount: Int { shape.positionCount * shape.positionCount }

    var finalNormSections: [VisionSection] {
        VisionSection.norm("v.post_ln", shape.hiddenSize, hasBias: true)
    }

    /// Corrects the source of a SigLIP weight for mmproj files from before May 2025, in which the
    /// names of the MLP's two layers are swapped.
    func unswapped(_ source: WeightSource, in files: VisionFiles) -> WeightSource {
        let up = [shape.feedForwardSize, shape.hiddenSize]
        guard up[0] != up[1], files.dimensions(of: "v.blk.0.ffn_down.weight") == up else {
            return source
        }
        var source = source
        source.names = source.names.map { name in
            let other = ["ffn_up": "ffn_down", "ffn_down": "ffn_up"]
            return name.split(separator: ".").map { other[String($0)] ?? String($0) }
                .joined(separator: ".")
        }
        return source
    }

    func accepts(tile size: ImageSize) -> Bool { size == tile }

    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)] {
        [(patch.row * shape.positionCount + patch.column, 1)]
    }
}
