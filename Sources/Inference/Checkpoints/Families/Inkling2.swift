import JSON

/// Inkling 2: attention with relative positions and over the depth, short convolutions, and experts
/// in every layer. Inkling-2-Mini runs its middle layers three times. Checkpoints keep the tensor
/// names of the makers' own code, and stack the experts with interleaved gate and up rows.
struct Inkling2: ModelFamily {
    static let members = [
        Inkling2(architecture: "inkling2"), Inkling2(architecture: "inkling2_loop"),
    ]
    static let traits = [
        "inkling2": ArchitectureTraits { ($0.isRotated, $0.routesWithSigmoid) = (false, true) },
        "inkling2_loop": ArchitectureTraits { $0.sameAs = "inkling2" },
    ]

    let architecture: String
    var type: String { architecture + "_text" }
    var seeingTypes: [String] { [architecture] }
    let isRotated = false
    let synonyms = [
        ("sliding_window", "sliding_window_size"), ("num_local_experts", "n_routed_experts"),
        ("sconv_kernel_size", "conv_kernel_size"), ("model_max_length", "max_position_embeddings"),
        ("intermediate_size", "moe_intermediate_size"), ("routed_scaling_factor", "route_scale"),
    ].map { (own: $0, usual: $1) }
    let fixedFields: ConfigurationFields = [
        "q_bias": false, "o_bias": false, "n_shared_experts": 0, "use_value_norm_no_gamma": true,
        "attn_res_normalize_values": true, "use_gate_bias": true, "scoring_func": "sigmoid",
    ]
    let defaults: ConfigurationFields = [
        "vocab_size": 201_024, "unpadded_vocab_size": 200_058, "hidden_size": 2_304,
        "num_hidden_layers": 24, "num_attention_heads": 24, "num_key_value_heads": 8,
        "head_dim": 128, "sliding_window_size": 1_024, "d_rel": 16, "rel_extent": 1_024,
        "log_scaling_n_floor": 8_192, "log_scaling_alpha": 0.1, "rms_norm_eps": 1e-6,
        "max_position_embeddings": 1_048_576, "conv_kernel_size": 4, "moe_intermediate_size": 1_152,
        "n_routed_experts": 128, "num_experts_per_tok": 8, "route_scale": 8,
        "qk_l2_clip_threshold": 22.627416997969522, "rel_l2_clip_threshold": 8,
        "n_layers_per_attn_res_block": 6, "mlp_gate_softcap": 4, "mlp_up_softcap": 25,
        "final_logit_softcapping": 30, "loop_layer_index_start": 6, "loop_layer_index_end": 18,
        "loop_num_passes": 3, "loop_gate_rank": 64, "eos_token_id": 200_006,
    ]

    var names: [String: String] { Self.ownNames }

    private static let ownNames: [String: String] = {
        var names = [
            "embed.weight": "token_embd.weight", "embed_norm.weight": "token_embd_norm.weight",
            "unembed.weight": "output.weight", "attn_res.output_query": "output_res_query.weight",
            "middle_cycle_cross_pass_queries": messageQueries[0].name,
            "middle_cycle_cross_pass_kv_queries": messageQueries[1].name,
            "attn_query": "attn_res_query.weight", "mlp_query": "ffn_res_query.weight",
            "attn.wq_du": "attn_q", "attn.wk_dv": "attn_k", "attn.wv_dv": "attn_v",
            "attn.wo_ud": "attn_output", "attn.gate_attn": "attn_gate", "attn.wr_du": "attn_rel",
            "attn.attn_sink_proj": "attn_sink_proj", "attn.q_l2_clip.scale": "attn_q_clip.weight",
            "attn.rel_l2_clip.scale": "attn_rel_clip.weight",
            "attn.rel_logits_proj.proj": "attn_rel_bias.transposed", "attn_norm": "attn_norm",
            "mlp_norm": "ffn_norm", "attn_sconv": "attn_post_conv", "mlp_sconv": "ffn_post_conv",
            "mlp.gate.bias": "exp_probs_b.bias", "mlp.experts.w2_weight": "ffn_down_exps.weight",
            "mlp.experts.w13_weight": "ffn_gate_up_exps.weight",
        ]
        for input in ["q", "k", "v"] { names[input + "_input_norm"] = "attn_\(input)_inp_norm" }
        for input in ["k", "v"] {
            names["attn.\(input)_sconv"] = "attn_\(input)_conv"
            names["attn.\(input)_sconv.weight_proj"] = "attn_\(input)_conv_proj.weight"
        }
        for (own, input) in [("attn", "q"), ("k", "k"), ("v", "v"), ("mlp", "ffn")] {
            for part in ["down", "gain", "forget"] {
                names["controllers.\(own).\(part)_weight"] = "loop_\(input)_ctrl_\(part).weight"
            }
        }
        return names
    }()

    /// The two tensors with the loop's message queries, which have two rows for each layer.
    private static let messageQueries = [
        (name: "loop_queries", inputs: ["q", "ffn"]),
        (name: "loop_kv_queries", inputs: ["k", "v"]),
    ]

    /// Moves the queries over the depth into their layers, and drops the parts for drafts.
    func plainName(_ name: String, layerCount: Int) -> String? {
        if ["mtp.", "markov_head"].contains(where: name.contains) { return nil }
        let plain = name.without("model.").without("llm.")
        // The first layer has no query for attention.
        for (kind, first) in [("attn", 1), ("mlp", 0)] {
            guard let index = UInt16(plain.without("attn_res.\(kind)_queries.")) else { continue }
            return "layers.\(Int(index) + first).\(kind)_query"
        }
        return plain
    }

    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {
        let json = configuration.json
        for (field, key) in [
            ("unpadded_vocab_size", "vocab_size_unpadded"), ("d_rel", "attention.relative_length"),
            ("sliding_window_size", "attention.sliding_window"),
            ("rel_extent", "attention.relative_extent"), ("conv_kernel_size", "shortconv.l_cache"),
            ("log_scaling_n_floor", "attention.log_scale_floor"),
            ("n_layers_per_attn_res_block", "attn_res.block_size"),
            ("swa_head_dim", "attention.key_length_swa"),
        ] { configuration.add(try configuration.integer(field), for: key) }
        for (field, key) in [
            ("log_scaling_alpha", "attention.log_scale_alpha"),
            ("qk_l2_clip_threshold", "attention.qk_clip"), ("route_scale", "expert_weights_scale"),
            ("rel_l2_clip_threshold", "attention.relative_clip"),
            ("mlp_gate_softcap", "activation.situ_beta"),
            ("mlp_up_softcap", "activation.situ_linear_beta"),
            ("final_logit_softcapping", "final_logit_softcapping"),
        ] { configuration.add(json[field]?.number, for: key) }
        for (field, key) in [
            ("num_attention_heads", "head_count"), ("num_key_value_heads", "head_count_kv"),
        ] {
            let counts = [try configuration.size(field), try configuration.integer("swa_" + field)]
            configuration.add(counts.compactMap { $0 }, for: "attention." + key)
        }
        let windowed = json["local_layer_ids"]?.array?.compactMap(\.integer)
        try configuration.addLayers(
            "attention.sliding_window_pattern", of: "hybrid_sliding",
            absent: { windowed?.contains($0) ?? ($0 % 6 != 5) })
        try configuration.readExperts()
        guard architecture.hasSuffix("_loop") else { return }
        for (grouped, field, key) in [
            ("core_start", "layer_index_start", "start"), ("core_end", "layer_index_end", "end"),
            ("num_passes", "num_passes", "count"), ("gate_rank", "gate_rank", "gate_rank"),
        ] {
            let plain = try configuration.integer("loop_" + field)
            configuration.add(json["loop_config"]?[grouped]?.integer ?? plain, for: "loop." + key)
        }
    }

    /// Attaches the scales of experts in MXFP8 or NVFP4. In the latter, an expert's own scale is
    /// its largest magnitude, divided by a constant.
    func joinScales(_ tensors: inout FolderTensors) throws(CheckpointError) {
        let byName = Dictionary(tensors.entries.map { ($0.name, $0) }) { first, _ in first }
        let ends = ["_scale", "_amax", "_outer_scale_denominator"]
        var joined: Set<String> = []
        for (index, stack) in tensors.entries.enumerated() where stack.shape.count == 3 {
            guard let groups = byName[stack.name + ends[0]] else { continue }
            joined.formUnion(ends.prefix(stack.type == .f8e4m3 ? 1 : 3).map { stack.name + $0 })
            guard stack.type != .f8e4m3 else {
                try tensors.joinMXFP8(at: index, scales: groups)
                continue
            }
            guard let largest = byName[stack.name + ends[1]],
                let divisor = byName[stack.name + ends[2]],
                [stack, groups, largest, divisor].map(\.type) == [.u8, .f8e4m3, .f32, .f32],
                groups.shape == [stack.shape[0], stack.shape[1], stack.columnCount / 8],
                largest.shape == [stack.shape[0]], divisor.shape == [1], stack.rowCount > 0
            else {
                throw tensors.wrong(stack, "NVFP4 weights with " + ends.joined(separator: ", "))
            }
            var entry = stack
            (entry.type, entry.shape[2]) = (.nvfp4, 2 * stack.columnCount)
            entry.scales = StoredScales(fileIndex: groups.fileIndex, byteRange: groups.byteRange)
            entry.matrixScales = MatrixScales(largest)
            entry.matrixScales?.divisor = .init(
                fileIndex: divisor.fileIndex, byteRange: divisor.byteRange)
            tensors.entries[index] = entry
        }
        tensors.entries.removeAll { joined.contains($0.name) }
    }

    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {
        var arranged: [TensorEntry] = []
        for var entry in tensors.entries {
            if entry.name.hasSuffix("_conv.weight") { entry.dropMiddleDimension() }
            if entry.name.hasSuffix("_gate_up_exps.weight") {
                arranged += try tensors.splitInterleaved(entry)
            } else if let own = Self.messageQueries.first(where: { $0.name == entry.name }) {
                arranged += try split(entry, inputs: own.inputs, tensors)
            } else if entry.name.hasSuffix(".transposed") || entry.name.hasSuffix(".static_w") {
                guard entry.shape.count == 2 else { throw tensors.wrong(entry, "2 dimensions") }
                arranged.append(transposed(entry))
            } else {
                arranged.append(entry)
            }
        }
        tensors.entries = arranged
    }

    /// Transposes a table of biases, or a convolution, whose newest tap then has to come last.
    private func transposed(_ stored: TensorEntry) -> TensorEntry {
        var entry = stored
        let isReversed = stored.name.hasSuffix(".static_w")
        entry.name = stored.name.replacingEnd(isReversed ? "static_w" : "transposed", by: "weight")
        entry.shape.reverse()
        entry.arrangement = Arrangement(
            rows: Places(),
            columns: Places(
                unit: stored.columnCount, start: isReversed ? stored.rowCount - 1 : 0,
                digits: [.init(step: isReversed ? -1 : 1)]))
        return entry
    }

    /// Makes each message query a tensor of its layer.
    private func split(
        _ all: TensorEntry, inputs: [String], _ tensors: FolderTensors
    ) throws(CheckpointError) -> [TensorEntry] {
        let metadata = tensors.configuration.metadata
        let start = try metadata.integer(architecture + ".loop.start") ?? 0
        let end = try metadata.integer(architecture + ".loop.end") ?? 0
        guard all.shape.count == 2, all.rowCount == 2 &* (end &- start), all.rowCount <= 1 << 12
        else {
            throw tensors.wrong(all, "two rows for each layer of the loop")
        }
        return (0..<all.rowCount).map { row in
            var query = all
            let first = all.byteRange.lowerBound + row * all.rowByteCount
            query.name = "blk.\(start + row / 2).loop_\(inputs[row % 2])_query.weight"
            (query.shape, query.byteRange) = ([all.columnCount], first..<first + all.rowByteCount)
            return query
        }
    }
}
