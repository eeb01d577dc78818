import Checkpoints
import Images
import JSON
import Primitives
import Tensors

/// The vision encoder of Qwen3-VL and of Qwen 3.5 to 4. An image keeps its size if it has between
/// `sizeMinimum` and `sizeMaximum` pixels, and the position embeddings are interpolated to fit it.
struct Qwen3VL: VisionFamily {
    static let name = "Qwen3-VL"
    static let modelTypes = [
        "qwen3_vl", "qwen3_vl_moe", "qwen3_5", "qwen3_5_moe", "qwen4", "qwen4_moe", "qwen4_exp",
    ]
    static let projectorType = "qwen3vl_merger"
    static let architectures = [
        "qwen3vl", "qwen3vlmoe", "qwen35", "qwen35moe", "qwen4", "qwen4exp",
    ]
    static let marker = "<|image_pad|>"
    static let spelling = "<|vision_start|>\(marker)<|vision_end|>"
    static let traits = LayerTraits(hasBiases: true)
    static let names = VisionNames(
        layerPrefix: "visual.blocks.",
        layer: [
            "ln1": "norm1", "ln2": "norm2", "attn_qkv": "attn.qkv", "attn_out": "attn.proj",
            "ffn_up": "mlp.linear_fc1", "ffn_down": "mlp.linear_fc2",
        ],
        others: [
            "v.patch_embd": "visual.patch_embed.proj", "v.position_embd": "visual.pos_embed",
            "v.post_ln": "visual.merger.norm", "mm.0": "visual.merger.linear_fc1",
            "mm.2": "visual.merger.linear_fc2",
        ])

    let shape: VisionShape
}

// MARK: import

extension Qwen3VL {
    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        var shape = VisionShape(
            kind: .qwen3VL, layerCount: 27, hiddenSize: 1_152, headCount: 16,
            feedForwardSize: 4_304, patchSize: 16, imageToken: marker)
        try files.readCommon(into: &shape)
        shape.mergeSize = try files.count(
            "spatial_merge_size", gguf: "spatial_merge_size", or: 2, range: VisionShape.mergeSizes)
        shape.activation = try files.activation("hidden_act", or: .geluTanh)
        shape.ropeBase = files.ropeBase(or: 10_000)
        let rowCount = try files.count(
            "num_position_embeddings",
            or: files.dimensions(of: "v.position_embd.weight")?[0] ?? 2_304)
        shape.positionCount = Int(Double(rowCount).squareRoot())
        // The defaults are the settings of all published models, which mmproj files omit.
        let area = shape.tokenSide * shape.tokenSide
        shape.sizeMinimum = try files.count(
            "min_pixels", in: .processor, gguf: "image_min_pixels",
            or: files.count("size.shortest_edge", in: .processor, or: 64 * area))
        shape.sizeMaximum = try files.count(
            "max_pixels", in: .processor, gguf: "image_max_pixels",
            or: files.count("size.longest_edge", in: .processor, or: 16_384 * area))
        shape.deepStackLayers = try deepStackLayers(files, layerCount: shape.layerCount)
        return shape
    }

    private static func deepStackLayers(_ files: VisionFiles, layerCount: Int)
        throws(CheckpointError) -> [Int]
    {
        guard files.isGGUF else {
            // Qwen 3.5 has no DeepStack, whatever its configuration says.
            guard files.value("model_type", in: .model)?.string?.hasPrefix("qwen3_vl") == true
            else { return [] }
            return files.value("deepstack_visual_indexes")?.array?.map { $0.integer ?? -1 }
                ?? [8, 16, 24]
        }
        let layers = (0..<layerCount).filter {
            files.dimensions(of: "v.deepstack.\($0).fc1.weight") != nil
        }
        let key = files.text.architecture + ".n_deepstack_layers"
        guard try files.text.metadata.integer(key) ?? 0 == layers.count else {
            throw files.mismatch("a model with \(layers.count) DeepStack layers")
        }
        return layers
    }

    var isValid: Bool {
        shape.options.isEmpty && shape.headSize % 4 == 0 && shape.positionCount > 0
            && shape.sizeMinimum > 0 && shape.sizeMaximum > 0
    }

    var positionRowCount: Int { shape.positionCount * shape.positionCount }

    var projectorSections: [VisionSection] {
        let merged = shape.mergedSize
        func merger(_ norm: String, _ width: Int, _ inner: String, _ outer: String)
            -> [VisionSection]
        {
            VisionSection.norm(norm, width, hasBias: true)
                + VisionSection.linear(inner, merged, merged, hasBias: true)
                + VisionSection.linear(outer, shape.outputSize, merged, hasBias: true)
        }
        return merger("v.post_ln", shape.hiddenSize, "mm.0", "mm.2")
            + shape.deepStackLayers.map { "v.deepstack.\($0)." }.flatMap {
                merger($0 + "norm", merged, $0 + "fc1", $0 + "fc2")
            }
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        var source = usual
        let parts = section.name.split(separator: ".")
        if section.name == "v.patch_embd.weight" {
            // The convolution spans two video frames. An image is both, so their weights add up.
            if files.isGGUF {
                source.names.append(section.name + ".1")
            } else {
                let area = shape.patchSize * shape.patchSize
                source.dimensions.insert(2, at: 2)
                source.elements = { row, column in
                    let first = 2 * area * (3 * row + column / area) + column % area
                    return [first, first + area]
                }
            }
        } else if parts[1] == "blk",
            let third = ["attn_q", "attn_k", "attn_v"].firstIndex(of: parts[3])
        {
            let name = "v.blk.\(parts[2]).attn_qkv.\(parts[4])"
            let offset = third * shape.attentionSize
            source.names = [files.isGGUF ? name : shape.kind.family.names.translated(name)]
            source.dimensions[0] *= 3
            source.row = { offset + $0 }
        } else if parts[1] == "deepstack", !files.isGGUF,
            let index = shape.deepStackLayers.firstIndex(where: { $0 == Int(parts[2]) })
        {
            let module = parts[3] == "norm" ? "norm" : "linear_\(parts[3])"
            source.names = ["visual.deepstack_merger_list.\(index).\(module).\(parts[4])"]
        }
        return source
    }
}

// MARK: encoding

extension Qwen3VL {
    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        let (side, area) = (Double(shape.tokenSide), shape.tokenSide * shape.tokenSide)
        let wanted = min(tokenLimit ?? Limits.imageTokenCountDefault, shape.tileTokenLimit)
        let most = min(max(shape.sizeMaximum, area), wanted * area)
        let (least, limit) = (min(shape.sizeMinimum, most), most / area)
        let (width, height) = (Double(size.width), Double(size.height))
        var across = Int((width / side).rounded(.toNearestOrEven))
        var down = Int((height / side).rounded(.toNearestOrEven))
        if across * down * area < least {
            let factor = (Double(least) / (width * height)).squareRoot()
            across = Int((width * factor / side).rounded(.up))
            down = Int((height * factor / side).rounded(.up))
        }
        if across * down > limit {
            let divisor = (width * height / Double(most)).squareRoot()
            // One side of a very thin image cannot shrink any further.
            down = min(max(Int(height / divisor / side), 1), limit)
            across = min(max(Int(width / divisor / side), 1), limit / down)
        }
        return ImagePlan(
            columnCount: across, rowCount: down, of: shape, text: shape.imageTokens(across * down))
    }

    /// Interpolates Qwen's position embeddings bilinearly, with the corners of the tile and of the
    /// table aligned.
    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)] {
        let count = shape.positionCount
        func neighbors(_ index: Int, of length: Int) -> [(Int, Float)] {
            let steps = max(length - 1, 1)
            let (before, rest) = (index * (count - 1)).quotientAndRemainder(dividingBy: steps)
            let share = Float(rest) / Float(steps)
            return [(before, 1 - share), (min(before + 1, count - 1), share)]
        }
        return neighbors(patch.row, of: grid.rowCount).flatMap { row, vertical in
            neighbors(patch.column, of: grid.columnCount).map { column, horizontal in
                (row * count + column, vertical * horizontal)
            }
        }
    }

    var frequencies: (row: [Double], column: [Double])? {
        let all = RotaryTable.frequencies(
            headSize: shape.headSize / 2, base: Double(shape.ropeBase))
        return (all, all)
    }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        pass.norm("v.post_ln", batch.state, into: pass.first, rowCount: batch.count)
        return pass.perceptron("mm.0", "mm.2", tokenCount: batch.tokenCount)
    }

    func projectDeepStack(_ index: Int, of batch: PatchBatch, in pass: VisionPass) -> Activations? {
        let prefix = "v.deepstack.\(shape.deepStackLayers[index])."
        pass.norm(prefix + "norm", batch.state, into: pass.first, rowCount: batch.tokenCount)
        return pass.perceptron(prefix + "fc1", prefix + "fc2", tokenCount: batch.tokenCount)
    }
}
