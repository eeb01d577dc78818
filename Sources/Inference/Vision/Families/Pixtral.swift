import Checkpoints
import Images
import JSON
import Primitives
import Tensors

/// The vision encoder of Mistral 3 and Ministral 3. An image keeps its size unless its longer side
/// exceeds `sizeMaximum` pixels, and a text token ends each line of image tokens.
struct Pixtral: VisionFamily {
    static let name = "Mistral 3"
    static let modelTypes = ["mistral3"]
    static let projectorType = "pixtral"
    static let architectures = ["llama", "mistral3"]
    static let marker = "[IMG]"
    static let traits = LayerTraits(isGated: true, normsEmbeddings: true)
    static let names = VisionNames(
        layerPrefix: "vision_tower.transformer.layers.",
        layer: [
            "ln1": "attention_norm", "ln2": "ffn_norm", "attn_q": "attention.q_proj",
            "attn_k": "attention.k_proj", "attn_v": "attention.v_proj",
            "attn_out": "attention.o_proj", "ffn_gate": "feed_forward.gate_proj",
            "ffn_up": "feed_forward.up_proj", "ffn_down": "feed_forward.down_proj",
        ],
        others: [
            "v.patch_embd": "vision_tower.patch_conv", "v.pre_ln": "vision_tower.ln_pre",
            "mm.input_norm": "multi_modal_projector.norm",
            "mm.patch_merger": "multi_modal_projector.patch_merger.merging_layer",
            "mm.1": "multi_modal_projector.linear_1", "mm.2": "multi_modal_projector.linear_2",
        ])

    let shape: VisionShape

    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        guard !files.isGGUF || files.dimensions(of: "mm.patch_merger.weight") != nil else {
            throw .unsupported(
                file: files.fileName, what: "vision encoder", found: "Pixtral 12B",
                supported: ["Mistral 3", "Ministral 3"])
        }
        var shape = VisionShape(
            kind: .pixtral, layerCount: 24, hiddenSize: 1_024, headCount: 16,
            feedForwardSize: 4_096, patchSize: 14, epsilon: 1e-5,
            means: [0.48145466, 0.4578275, 0.40821073],
            deviations: [0.26862954, 0.26130258, 0.27577711], imageToken: marker)
        try files.readCommon(into: &shape)
        shape.mergeSize = try files.count(
            "spatial_merge_size", in: .model, gguf: "spatial_merge_size", or: 2,
            range: VisionShape.mergeSizes)
        shape.sizeMaximum = try files.count(
            "size.longest_edge", in: .processor, gguf: "preproc_image_size",
            or: files.count("image_size", gguf: "image_size", or: 1_540))
        let isSiLU = try files.tensors.metadata.bool("clip.use_silu") == true
        shape.activation = try files.activation("hidden_act", or: isSiLU ? .silu : .geluErf)
        shape.ropeBase = files.ropeBase(or: 10_000)
        let key = files.text.architecture + ".attention.layer_norm_rms_epsilon"
        shape.projectorEpsilon = Float(try files.text.metadata.double(key) ?? 1e-5)
        guard try files.activation("projector_hidden_act", in: .model, or: .geluErf) == .geluErf
        else { throw files.wrong("projector_hidden_act", in: .model, expected: "gelu") }
        _ = try files.count("vision_feature_layer", in: .model, or: -1, range: -1 ... -1)
        if files.dimensions(of: files.isGGUF ? "mm.1.bias" : names.translated("mm.1.bias")) != nil {
            shape.options = .projectorBiases
        }
        return shape
    }

    var isValid: Bool {
        shape.options.isSubset(of: .projectorBiases) && shape.headSize % 4 == 0
            && (1...Limits.imageTokenCount * shape.tokenSide).contains(shape.sizeMaximum)
    }

    var positionRowCount: Int { 0 }

    var projectorSections: [VisionSection] {
        let (width, output) = (shape.hiddenSize, shape.outputSize)
        let hasBias = shape.options.contains(.projectorBiases)
        return VisionSection.norm("mm.input_norm", width)
            + VisionSection.linear("mm.patch_merger", width, shape.mergedSize)
            + VisionSection.linear("mm.1", output, width, hasBias: hasBias)
            + VisionSection.linear("mm.2", output, output, hasBias: hasBias)
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        var source = usual
        if section.name == "mm.patch_merger.weight" {
            source.orderByPatch(shape)
        } else if files.isGGUF,
            ["attn_q.weight", "attn_k.weight"].contains(where: section.name.hasSuffix)
        {
            // An mmproj file has these rows in the order of interleaved RoPE.
            let (size, half) = (shape.headSize, shape.headSize / 2)
            source.row = { row in row / size * size + 2 * (row % half) + row % size / half }
        }
        return source
    }

    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        let limit = min(tokenLimit ?? Limits.imageTokenCountDefault, shape.tileTokenLimit)
        let side = shape.tokenSide
        var longest = shape.sizeMaximum
        while true {
            let ratio = max(Double(max(size.width, size.height)) / Double(longest), 1)
            let across = (max(Int(Double(size.width) / ratio), 1) + side - 1) / side
            let down = (max(Int(Double(size.height) / ratio), 1) + side - 1) / side
            guard across * down <= limit else {
                longest = (longest - 1) / side * side
                continue
            }
            let lines = Array(repeating: shape.imageTokens(across), count: down)
            return ImagePlan(
                columnCount: across, rowCount: down, of: shape,
                text: lines.joined(separator: "[IMG_BREAK]") + "[IMG_END]")
        }
    }

    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)] { [] }

    var frequencies: (row: [Double], column: [Double])? {
        let all = RotaryTable.frequencies(headSize: shape.headSize, base: Double(shape.ropeBase))
        let even = stride(from: 0, to: all.count, by: 2)
        return (even.map { all[$0] }, even.map { all[$0 + 1] })
    }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        pass.norm(
            "mm.input_norm", batch.state, into: pass.second, rowCount: batch.count,
            epsilon: shape.projectorEpsilon)
        pass.linear("mm.patch_merger", pass.second, into: pass.first, rowCount: batch.tokenCount)
        return pass.perceptron("mm.1", "mm.2", tokenCount: batch.tokenCount)
    }
}
