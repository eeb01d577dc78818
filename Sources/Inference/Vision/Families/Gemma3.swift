import Checkpoints
import Images

/// The vision encoder of Gemma 3. Every image is stretched to one square tile, whose patches are
/// averaged into a fixed number of tokens.
struct Gemma3: SigLIP {
    static let name = "Gemma 3"
    static let modelTypes = ["gemma3"]
    static let projectorType = "gemma3"
    static let architectures = ["gemma3"]
    static let marker = "<start_of_image>"
    static let names = towerNames(
        under: "vision_tower.vision_model.",
        projector: [
            "mm.soft_emb_norm": "multi_modal_projector.mm_soft_emb_norm",
            "mm.input_projection.weight": "multi_modal_projector.mm_input_projection_weight",
        ])

    let shape: VisionShape

    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        var shape = VisionShape(
            kind: .gemma3, layerCount: 12, hiddenSize: 768, headCount: 12, feedForwardSize: 3_072,
            patchSize: 16, filterNumber: 2, imageToken: "<image_soft_token>")
        try readTransformer(files, into: &shape)
        let tokenCount = try files.count("mm_tokens_per_image", in: .model, or: 256)
        shape.mergeSize =
            files.isGGUF
            ? try files.count("", gguf: "projector.scale_factor", or: 4)
            : shape.positionCount / Int(Double(tokenCount).squareRoot())
        // The vocabulary of many GGUF files ends before this token. Any other can hold its place.
        if try files.lacks(token: shape.imageToken) { shape.imageToken = "<pad>" }
        return shape
    }

    var isValid: Bool { hasValidTiles && shape.options.isEmpty }

    var projectorSections: [VisionSection] {
        finalNormSections + VisionSection.norm("mm.soft_emb_norm", shape.hiddenSize)
            + VisionSection.linear("mm.input_projection", shape.outputSize, shape.hiddenSize)
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        var source = unswapped(usual, in: files)
        if files.dimensions(of: "vision_tower.post_layernorm.weight") != nil {
            // transformers 5 saves the tensors without the inner prefix.
            source.names = source.names.map { name in
                name.split(separator: ".").filter { $0 != "vision_model" }.joined(separator: ".")
            }
        }
        if section.name == "mm.soft_emb_norm.weight", !files.isGGUF { source.addend = 1 }
        if section.name == "mm.input_projection.weight" {
            let width = shape.outputSize
            source.dimensions.reverse()
            source.elements = { [$1 * width + $0] }
        }
        return source
    }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        let count = batch.tokenCount
        pass.norm("v.post_ln", batch.state, into: pass.first, rowCount: batch.count)
        pass.average(pass.first, into: pass.second, tokenCount: count)
        pass.norm(
            "mm.soft_emb_norm", pass.second, into: pass.first, rowCount: count,
            epsilon: shape.projectorEpsilon)
        pass.linear("mm.input_projection", pass.first, into: pass.second, rowCount: count)
        return pass.second
    }

    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        let count = tokensPerSide * tokensPerSide
        return ImagePlan(
            tileSize: tile, tileCount: 1, tokenCount: count,
            text: "\n\n\(Self.marker)\(shape.imageTokens(count))<end_of_image>\n\n", steps: [tile])
    }
}
