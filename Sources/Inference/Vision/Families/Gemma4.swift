import Checkpoints
import Images
import JSON
import Primitives
import Tensors

/// The vision encoder of Gemma 4. An image is scaled to fill a budget of tokens, `sizeMaximum` by
/// default, and each token is the average of its patches.
struct Gemma4: VisionFamily {
    static let name = "Gemma 4"
    static let modelTypes = ["gemma4"]
    static let projectorType = "gemma4v"
    static let architectures = ["gemma4"]
    static let marker = "<|image|>"
    static let traits = LayerTraits(isGated: true, normsHeads: true, hasExtraNorms: true)
    static let names = VisionNames(
        layerPrefix: "vision_tower.encoder.layers.", layer: layerNames,
        others: [
            "v.patch_embd": "vision_tower.patch_embedder.input_proj",
            "v.position_embd.weight": "vision_tower.patch_embedder.position_embedding_table",
            "v.std_bias": "vision_tower.std_bias", "v.std_scale": "vision_tower.std_scale",
            "mm.input_projection": "embed_vision.embedding_projection",
        ])

    /// The largest number of image tokens that Gemma 4 was trained with.
    private static let budgetMaximum = 1_120

    private static var layerNames: [String: String] {
        var names = [
            "ln1": "input_layernorm", "attn_post_norm": "post_attention_layernorm",
            "ln2": "pre_feedforward_layernorm", "ffn_post_norm": "post_feedforward_layernorm",
            "attn_q_norm": "self_attn.q_norm", "attn_k_norm": "self_attn.k_norm",
        ]
        for (name, module) in [
            ("attn_q", "self_attn.q_proj"), ("attn_k", "self_attn.k_proj"),
            ("attn_v", "self_attn.v_proj"), ("attn_out", "self_attn.o_proj"),
            ("ffn_gate", "mlp.gate_proj"), ("ffn_up", "mlp.up_proj"), ("ffn_down", "mlp.down_proj"),
        ] {
            names[name] = module
            names[name + ".weight"] = module + ".linear.weight"
        }
        return names
    }

    let shape: VisionShape
}

// MARK: import

extension Gemma4 {
    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        var shape = VisionShape(
            kind: .gemma4, layerCount: 16, hiddenSize: 768, headCount: 12, feedForwardSize: 3_072,
            patchSize: 16, means: [0, 0, 0], deviations: [1, 1, 1], imageToken: marker)
        try files.readCommon(into: &shape)
        // The model itself maps the processor's output from 0...1 to -1...1.
        shape.deviations = shape.deviations.map { $0 / 2 }
        shape.means = zip(shape.means, shape.deviations).map(+)
        shape.headSize = try files.count(
            "head_dim", or: files.dimensions(of: "v.blk.0.attn_q_norm.weight")?[0] ?? 64)
        shape.mergeSize = try files.count(
            "pooling_kernel_size", gguf: "projector.scale_factor", or: 3,
            range: VisionShape.mergeSizes)
        // A piece omits the positions that not even a single line of tokens reaches.
        shape.positionCount = min(storedPositionCount(files), budgetMaximum * shape.mergeSize)
        shape.sizeMaximum = try files.count("max_soft_tokens", in: .processor, or: 280)
        shape.activation = try files.activation("hidden_activation", or: .geluTanh)
        shape.epsilon = try files.epsilon("rms_norm_eps")
        shape.projectorEpsilon = shape.epsilon
        shape.ropeBase = files.ropeBase(or: 100)
        if files.value("use_clipped_linears")?.bool == true
            || files.dimensions(of: "v.blk.0.attn_q.input_min") != nil
        {
            shape.options.insert(.clampedLinears)
        }
        if files.value("standardize")?.bool == true || files.dimensions(of: "v.std_bias") != nil {
            shape.options.insert(.standardizes)
        }
        return shape
    }

    /// The number of position embeddings that a Gemma 4 checkpoint has for each axis.
    private static func storedPositionCount(_ files: VisionFiles) -> Int {
        let name = "v.position_embd.weight"
        let dimensions = files.dimensions(of: files.isGGUF ? name : names.translated(name)) ?? []
        return dimensions.count == 3 ? dimensions[1] : 10_240
    }

    var isValid: Bool {
        shape.options.isSubset(of: [.clampedLinears, .standardizes]) && shape.headSize % 4 == 0
            && shape.positionCount >= shape.mergeSize && shape.sizeMaximum > 0
    }

    var positionRowCount: Int { 2 * shape.positionCount }

    var projectorSections: [VisionSection] {
        let vectors = shape.options.contains(.standardizes) ? ["v.std_bias", "v.std_scale"] : []
        return vectors.map { VisionSection(name: $0, columnCount: shape.hiddenSize) }
            + VisionSection.linear("mm.input_projection", shape.outputSize, shape.hiddenSize)
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        var source = usual
        let rotated = ["attn_q", "attn_k", "attn_q_norm", "attn_k_norm"].map { $0 + ".weight" }
        if section.name == "v.patch_embd.weight", !files.isGGUF {
            // The checkpoint orders a patch's values by pixel first, and a piece by channel.
            let area = shape.patchSize * shape.patchSize
            source.dimensions = [shape.hiddenSize, 3 * area]
            source.elements = { row, column in [3 * (row * area + column % area) + column / area] }
        } else if section.name == "v.position_embd.weight" {
            let (stored, kept) = (Self.storedPositionCount(files), shape.positionCount)
            source.dimensions = [2, stored, shape.hiddenSize]
            source.row = { $0 / kept * stored + $0 % kept }
        } else if rotated.contains(where: section.name.hasSuffix) {
            // The checkpoint rotates the first half of a head by column and the second by row, each
            // split in halves again. Reordering the quarters gives half-split RoPE over the head.
            let (size, quarter) = (shape.headSize, shape.headSize / 4)
            source.row = { row in
                row / size * size + [2, 0, 3, 1][row % size / quarter] * quarter + row % quarter
            }
        }
        return source
    }
}

// MARK: encoding

extension Gemma4 {
    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        let budget = min(tokenLimit ?? shape.sizeMaximum, Self.budgetMaximum, shape.tileTokenLimit)
        let (width, height, side) = (Double(size.width), Double(size.height), shape.tokenSide)
        let factor = (Double(budget * side * side) / (width * height)).squareRoot()
        var across = Int(factor * width / Double(side))
        var down = Int(factor * height / Double(side))
        if across == 0 || down == 0 {
            (across, down) = (size.width / size.height, size.height / size.width)
        }
        let longest = shape.positionCount / shape.mergeSize
        down = min(max(down, 1), budget, longest)
        across = min(max(across, 1), budget / down, longest)
        return ImagePlan(
            columnCount: across, rowCount: down, of: shape,
            text: "<|image>\(shape.imageTokens(across * down))<image|>")
    }

    func accepts(tile size: ImageSize) -> Bool {
        hasWholeTokens(size)
            && max(size.width, size.height) <= shape.positionCount * shape.patchSize
    }

    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)] {
        [(patch.column, 1), (shape.positionCount + patch.row, 1)]
    }

    var frequencies: (row: [Double], column: [Double])? {
        let all = RotaryTable.frequencies(
            headSize: shape.headSize / 2, base: Double(shape.ropeBase))
        return (all, all)
    }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        let (count, width) = (batch.tokenCount, shape.hiddenSize)
        pass.average(batch.state, into: pass.second, tokenCount: count)
        let root = Float(width).squareRoot()
        var values = pass.second.buffer.array(0..<count * width).map { $0 * root }
        if shape.options.contains(.standardizes) {
            let (bias, scale) = (
                pass.weights.vector("v.std_bias"), pass.weights.vector("v.std_scale")
            )
            for index in values.indices {
                values[index] = (values[index] - bias[index % width]) * scale[index % width]
            }
        }
        pass.second.buffer.write(values)
        pass.norm(
            nil, pass.second, into: pass.first, rowCount: count, epsilon: shape.projectorEpsilon)
        pass.linear("mm.input_projection", pass.first, into: pass.second, rowCount: count)
        return pass.second
    }
}
