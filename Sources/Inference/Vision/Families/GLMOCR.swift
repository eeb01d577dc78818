import Checkpoints
import Images
import Tensors

/// The vision encoder of GLM-OCR. It sizes images, stores its input projections and applies RoPE as
/// Qwen3-VL does, but has no position embeddings.
struct GLMOCR: VisionFamily {
    static let name = "GLM-OCR"
    static let modelTypes = ["glm_ocr"]
    static let projectorType = "glm4v"
    static let architectures = ["glm4"]
    static let marker = "<|image|>"
    static let spelling = "<|begin_of_image|>\(marker)<|end_of_image|>"
    static let traits = LayerTraits(
        hasBiases: true, keepsRMSNorm: true, isGated: true, normsHeads: true)
    static let names = VisionNames(
        layerPrefix: "visual.blocks.",
        layer: [
            "ln1": "norm1", "ln2": "norm2", "attn_qkv": "attn.qkv", "attn_out": "attn.proj",
            "attn_q_norm": "attn.q_norm", "attn_k_norm": "attn.k_norm", "ffn_gate": "mlp.gate_proj",
            "ffn_up": "mlp.up_proj", "ffn_down": "mlp.down_proj",
        ],
        others: [
            "v.patch_embd": "visual.patch_embed.proj", "v.post_ln": "visual.post_layernorm",
            "mm.patch_merger": "visual.downsample", "mm.model.fc": "visual.merger.proj",
            "mm.post_norm": "visual.merger.post_projection_norm", "mm.up": "visual.merger.up_proj",
            "mm.gate": "visual.merger.gate_proj", "mm.down": "visual.merger.down_proj",
        ])

    let shape: VisionShape

    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        // Its files have the same projector type.
        guard files.dimensions(of: "v.position_embd.weight") == nil else {
            throw .unsupported(
                file: files.fileName, what: "vision encoder", found: "GLM-4.1V", supported: [name])
        }
        var shape = VisionShape(
            kind: .glmOCR, layerCount: 24, hiddenSize: 1_024, headCount: 16, feedForwardSize: 4_096,
            patchSize: 14, projectorEpsilon: 1e-5, means: [0.48145466, 0.4578275, 0.40821073],
            deviations: [0.26862954, 0.26130258, 0.27577711], imageToken: marker)
        try files.readCommon(into: &shape)
        shape.mergeSize = try files.count(
            "spatial_merge_size", gguf: "spatial_merge_size", or: 2, range: VisionShape.mergeSizes)
        shape.activation = try files.activation("hidden_act", or: .silu)
        (shape.epsilon, shape.ropeBase) = (
            try files.epsilon("rms_norm_eps", or: 1e-5), files.ropeBase(or: 10_000)
        )
        // The processor counts an image as two video frames. mmproj files omit its settings.
        let area = 2 * shape.tokenSide * shape.tokenSide
        shape.sizeMinimum = try files.count("size.shortest_edge", in: .processor, or: 8 * area) / 2
        shape.sizeMaximum =
            try files.count("size.longest_edge", in: .processor, or: 6_144 * area) / 2
        return shape
    }

    var isValid: Bool {
        shape.options.isEmpty && shape.headSize % 4 == 0 && shape.sizeMinimum > 0
            && shape.sizeMaximum > 0
    }

    var positionRowCount: Int { 0 }
    var gatedProjectorSize: Int { 3 * shape.outputSize }

    var projectorSections: [VisionSection] {
        let (output, inner) = (shape.outputSize, gatedProjectorSize)
        return [
            VisionSection.norm("v.post_ln", shape.hiddenSize),
            VisionSection.linear("mm.patch_merger", output, shape.mergedSize, hasBias: true),
            VisionSection.linear("mm.model.fc", output, output),
            VisionSection.norm("mm.post_norm", output, hasBias: true),
            VisionSection.linear("mm.gate", inner, output),
            VisionSection.linear("mm.up", inner, output),
            VisionSection.linear("mm.down", output, inner),
        ].flatMap(\.self)
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        guard section.name == "mm.patch_merger.weight" else {
            return Qwen3VL(shape: shape).source(of: section, usual: usual, in: files)
        }
        var source = usual
        source.dimensions = [shape.outputSize, shape.hiddenSize, shape.mergeSize, shape.mergeSize]
        source.orderByPatch(shape)
        return source
    }

    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        // An image is first enlarged until both sides hold a token.
        let factor = max(1, Double(shape.tokenSide) / Double(min(size.width, size.height)))
        let enlarged = ImageSize(
            width: Int(Double(size.width) * factor), height: Int(Double(size.height) * factor))
        return Qwen3VL(shape: shape).plan(for: enlarged, tokenLimit: tokenLimit)
    }

    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)] { [] }

    var frequencies: (row: [Double], column: [Double])? { Qwen3VL(shape: shape).frequencies }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        let count = batch.tokenCount
        pass.norm("v.post_ln", batch.state, into: pass.second, rowCount: batch.count)
        pass.linear("mm.patch_merger", pass.second, into: pass.first, rowCount: count)
        pass.linear("mm.model.fc", pass.first, into: pass.second, rowCount: count)
        pass.norm(
            "mm.post_norm", pass.second, into: pass.first, rowCount: count,
            epsilon: shape.projectorEpsilon)
        pass.activate(.geluErf, pass.first, into: pass.second, count: count * shape.outputSize)
        pass.gate("mm.gate", "mm.up", rowCount: count)
        pass.linear("mm.down", pass.second, into: pass.first, rowCount: count)
        return pass.first
    }
}
