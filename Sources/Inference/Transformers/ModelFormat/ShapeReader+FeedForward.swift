import Checkpoints
import Primitives
import Tensors

extension ShapeReader {
    mutating func readFeedForward() throws(CheckpointError) {
        let experts = try readExperts()
        let own = "expert_feed_forward_length"
        let key = experts.count > 0 && metadata.has(own) ? own : "feed_forward_length"
        let sizes = try metadata.integers(key) ?? []
        shape.feedForward = ModelShape.FeedForward(
            size: try sizes.count > 1 ? sizes[0] : metadata.size(key))
        if Set(sizes).count > 1 { shape.feedForward.sizes = sizes }
        shape.feedForward.experts = experts
        shape.feedForward.activation = try readActivation()
        shape.feedForward.hasBias =
            firstLayerHas("ffn_up.bias") || firstLayerHas("ffn_up_exps.bias")
        // The gate and up projections may be fused into one tensor.
        let isFused =
            checkpoint.tensor("blk.0.ffn_up.weight")?.shape.first == 2 * shape.feedForward.size
        shape.feedForward.isGated =
            traits.activation != .squaredRelu
            && (experts.count > 0 || firstLayerHas("ffn_gate.weight") || isFused)
        shape.feedForward.limit = try readGateLimit()
        if metadata.has("activation.situ_beta") {
            shape.feedForward.softCaps = .init(
                gate: Float(try metadata.number("activation.situ_beta", in: 0...1e6)),
                up: Float(try metadata.number("activation.situ_linear_beta", in: 0...1e6)))
        }
        guard traits.hasSingleBlocks else { return }
        let absent = (0..<shape.layerCount).map { !has("blk.\($0).ffn_norm.weight") }
        if absent.contains(true) { shape.feedForward.absentLayers = absent }
    }

    /// Reads the limit on a gated activation's inputs, which GGUF lists for each layer, and
    /// separately for shared experts.
    private func readGateLimit() throws(CheckpointError) -> Float? {
        var limits: [Double] = []
        for key in ["swiglu_clamp_exp", "swiglu_clamp_shexp"] where metadata.has(key) {
            if case .doubles(let all) = metadata[key] {
                limits += all.prefix(max(0, shape.layerCount))
            } else {
                limits.append(try metadata.number(key, in: 0...1e6))
            }
            guard Set(limits).count <= 1 else {
                throw metadata.wrong(key, "one limit for all layers", "several")
            }
        }
        return limits.first.flatMap { $0 == 0 ? nil : Float($0) }
    }

    /// Reads a checkpoint's feed-forward activation function. `config.json` names it, while GGUF
    /// mostly implies it by the architecture.
    private func readActivation() throws(CheckpointError) -> Activation {
        let key = checkpoint.format == .gguf ? "hidden_activation" : "activation"
        if let name = try metadata.string(key) {
            let known: [String: Activation] = [
                "silu": .silu, "swish": .silu, "gelu": .geluErf, "gelu_python": .geluErf,
                "gelu_new": .geluTanh, "gelu_fast": .geluTanh, "gelu_accurate": .geluTanh,
                "gelu_pytorch_tanh": .geluTanh, "swiglu": .silu,
            ]
            guard let activation = known[name] else {
                throw metadata.unsupported("activation", name, known.keys.sorted())
            }
            return activation
        }
        switch traits.activation {
        case .silu: return .silu
        case .geluTanh: return .geluTanh
        case .geluErf: return .geluErf
        case .clampedSilu: return .clampedSilu
        case .squaredRelu: return .squaredRelu
        }
    }

    /// Reads the mixture-of-experts parameters. Routing weights are normalized unless the metadata
    /// says otherwise, as Qwen's can. Mixtral's GGUF, whose architecture is llama, relies on this
    /// default.
    private func readExperts() throws(CheckpointError) -> ModelShape.Experts {
        var experts = ModelShape.Experts()
        let count = try metadata.integer("expert_count") ?? 0
        // Some layers may be dense and have no router (Qwen's `mlp_only_layers` and
        // `decoder_sparse_step`). Detect them from their tensors.
        let dense = (0..<shape.layerCount).map { layer in
            !has("blk.\(layer).ffn_gate_inp.weight") && has("blk.\(layer).ffn_up.weight")
        }
        guard count != 0, dense.contains(false) else { return experts }
        // Files of dense Nemotron models may have an expert count, and layers with neither kind.
        let hasRouter = dense.indices.contains { has("blk.\($0).ffn_gate_inp.weight") }
        guard hasRouter || !traits.hasSingleBlocks else { return experts }
        guard (1...Limits.expertCount).contains(count) else {
            throw metadata.wrong(
                "expert_count", "an integer up to \(Limits.expertCount)", "\(count)")
        }
        experts.count = count
        experts.usedCount = try metadata.size("expert_used_count", most: count)
        experts.areNormalised = try metadata.bool("expert_weights_norm") ?? true
        if dense.contains(true) {
            experts.denseLayers = dense
            experts.denseSize = try metadata.size("feed_forward_length")
        }
        let layer = dense.indices.last { has("blk.\($0).ffn_gate_inp.weight") }
        let prefix = "blk.\(layer ?? shape.layerCount - 1)."
        try readRouter(&experts, prefix)
        try readSharedExpert(&experts, prefix)
        experts.latentSize = try metadata.integer("moe_latent_size") ?? 0
        experts.hashedLayerCount = min(
            shape.layerCount, try metadata.integer("hash_layer_count") ?? 0)
        return experts
    }

    /// Reads from a checkpoint how the mixture-of-experts router selects and weights experts.
    private func readRouter(_ experts: inout ModelShape.Experts, _ prefix: String)
        throws(CheckpointError)
    {
        experts.hasSelectionBias = has(prefix + "exp_probs_b.bias")
        // GGUF's gating function codes. Older files omit the key, and a selection bias then implies
        // sigmoid.
        let usual = experts.hasSelectionBias || traits.routesWithSigmoid ? 2 : 1
        switch try metadata.integer("expert_gating_func") ?? usual {
        case 0, 1: break
        case 2: experts.areIndependent = true
        // A softmax over only the selected experts equals normalizing their weights.
        case 3: experts.areNormalised = true
        case 4: (experts.areIndependent, experts.usesRootSoftplus) = (true, true)
        case let kind:
            throw metadata.wrong(
                "expert_gating_func", "1 to 4 (softmax, sigmoid or sqrtsoftplus)", "\(kind)")
        }
        let scale = try metadata.number("expert_weights_scale", in: 0...1e3, absent: 1)
        experts.scale = scale == 0 ? 1 : Float(scale)
        experts.groupCount = max(1, try metadata.integer("expert_group_count") ?? 1)
        experts.usedGroupCount = max(1, try metadata.integer("expert_group_used_count") ?? 1)
    }

    /// Reads from a checkpoint the size and gating of the shared expert, which every token uses in
    /// addition to its routed experts.
    private func readSharedExpert(_ experts: inout ModelShape.Experts, _ prefix: String)
        throws(CheckpointError)
    {
        if traits.expertsHaveNorms {
            experts.haveOwnNorms = true
            experts.sharedSize = try metadata.size("feed_forward_length")
            return
        }
        guard let up = checkpoint.tensor(prefix + "ffn_up_shexp.weight") else { return }
        experts.sharedSize = up.rowCount
        experts.isSharedGated = has(prefix + "ffn_gate_inp_shexp.weight")
    }
}
