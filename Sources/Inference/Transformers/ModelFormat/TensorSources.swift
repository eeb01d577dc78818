import Checkpoints

/// The location in a checkpoint of one of a piece's vectors or matrices: a slice of a tensor,
/// identified by its GGUF name.
struct TensorSource {
    var name: String
    /// The dimensions that the checkpoint tensor must have.
    var shape: [Int]
    /// The row of the checkpoint tensor at which a matrix starts, with the outer dimensions
    /// flattened. For a vector, it is the first element.
    var start = 0
    /// For a matrix that is interleaved with another in one checkpoint tensor, the number of
    /// consecutive rows per group and the stride between groups.
    var group: (size: Int, stride: Int)?
    /// The number of consecutive rows of a matrix that copy each row of the checkpoint tensor.
    var repeatCount = 1
    /// The factor that an import multiplies a weight vector's elements by.
    var factor: Float = 1
    /// For a vector that is one row of a checkpoint matrix, that row, and any other row that is
    /// subtracted from it.
    var row: (index: Int, subtracted: Int?)?
    /// For a convolution, the distance in tokens between its taps.
    var dilation = 1
    /// For a section that is split over several tensors, those that hold the rows after this one's.
    var continuations: [TensorSource] = []
    /// For a matrix whose columns are split over two tensors of the same shape, the second one.
    var rightHalf: String?
    /// For a vector that is the product of two tensors of the same shape, the second one.
    var multiplier: String?

    /// The source of each of the section's tensors.
    var parts: [TensorSource] {
        let second = (rightHalf ?? multiplier).map { TensorSource(name: $0, shape: shape) }
        return [self] + continuations + (second.map { [$0] } ?? [])
    }

    /// Maps a range of an imported matrix's rows to contiguous row ranges of checkpoint tensors.
    func slices(of rows: Range<Int>) -> [(name: String, rows: Range<Int>)] {
        guard !continuations.isEmpty else { return runs(of: rows).map { (name, $0) } }
        var (slices, first) = ([(name: String, rows: Range<Int>)](), 0)
        for index in 0...continuations.count where first < rows.upperBound {
            let count = index == 0 ? shape[0] : continuations[index - 1].shape[0]
            let own = rows.clamped(to: first..<first + count)
            if !own.isEmpty {
                let name = index == 0 ? name : continuations[index - 1].name
                slices.append((name, own.lowerBound - first..<own.upperBound - first))
            }
            first += count
        }
        return slices
    }

    private func runs(of rows: Range<Int>) -> [Range<Int>] {
        if repeatCount > 1 { return rows.map { $0 / repeatCount..<$0 / repeatCount + 1 } }
        guard let group else { return [start + rows.lowerBound..<start + rows.upperBound] }
        var runs: [Range<Int>] = []
        var row = rows.lowerBound
        while row < rows.upperBound {
            let (index, inside) = row.quotientAndRemainder(dividingBy: group.size)
            let count = min(group.size - inside, rows.upperBound - row)
            let first = start + index * group.stride + inside
            runs.append(first..<first + count)
            row += count
        }
        return runs
    }
}

extension TensorSource {
    /// Locates a section that is a whole tensor.
    init(_ name: String, _ section: PieceLayout.Section) {
        let rows = section.format == .vector ? [] : [section.rowCount]
        self.init(name: name, shape: rows + [section.columnCount])
    }
}

/// Finds the checkpoint tensor for each vector and matrix of a model's pieces. Handles fused
/// matrices (QKV, or gate and up) and experts that are either stacked in one tensor or stored
/// separately.
struct TensorSources {
    let checkpoint: Checkpoint
    let shape: ModelShape
    /// The index of the first layer in the checkpoint's tensor names.
    var firstLayer = 0
    /// The token IDs of "yes" and "no", for a reranker whose score comes from its output head.
    var answerIDs: (yes: Int, no: Int)?
    /// Whether an import keeps MXFP4 weights in that format. Older nodes do not support MXFP4, so
    /// it is limited to models whose hyperparameters use version 2 encoding, which those nodes
    /// ignore.
    var keepsMXFP4: Bool { shape.textCodingVersion > 1 }

    func source(of section: PieceLayout.Section, piece: Int) -> TensorSource {
        let layer = shape.depthAttention?.depth(ofLayer: piece - 1) ?? firstLayer + piece - 1
        let prefix = piece == 0 ? "" : "blk.\(layer)."
        let isVector = section.format == .vector
        let plain = isVector ? [section.columnCount] : [section.rowCount, section.columnCount]
        if shape.isReranker, let own = rerankerSource(of: section) { return own }
        if let own = expertTableSource(of: section) { return own }
        if let own = depthSource(of: section, piece: piece, prefix) { return own }
        if let own = connectionSource(of: section, prefix) ?? ngramSource(of: section, prefix) {
            return own
        }
        if piece > 0, let own = mtpSource(of: section, prefix) { return own }
        if piece > 0, let own = ownSource(of: section, layer: piece - 1, prefix) { return own }
        if piece > 0, shape.feedForward.expertCount(ofLayer: piece - 1) > 0,
            let stacked = expertSource(of: section, prefix)
        {
            return stacked
        }
        let name = prefix + ownName(of: section.role, isInEnds: piece == 0)
        if has(name) { return adjusted(TensorSource(name: name, shape: plain), of: section) }
        if let fused = fusedSource(of: section, layer: piece - 1, prefix, isVector) { return fused }
        return TensorSource(name: name, shape: plain)
    }

    func has(_ name: String) -> Bool { checkpoint.tensor(name) != nil }

    /// Locates a section in a tensor that holds `count` such sections, which either have a
    /// dimension of their own or simply follow each other.
    func part(_ section: PieceLayout.Section, of name: String, count: Int) -> TensorSource {
        var source = TensorSource(name, section)
        source.start = section.expert * source.shape[0]
        if checkpoint.tensor(name)?.shape.count == source.shape.count + 1 {
            source.shape.insert(count, at: 0)
        } else {
            source.shape[0] *= count
        }
        return source
    }

    private func expertSource(of section: PieceLayout.Section, _ prefix: String) -> TensorSource? {
        guard let stem = Self.expertNames[section.role] else { return nil }
        let (rows, columns) = (section.rowCount, section.columnCount)
        let count = shape.feedForward.experts.count
        if section.format == .vector {
            return TensorSource(
                name: "\(prefix)\(stem)_exps.bias", shape: [count, columns],
                start: section.expert * columns)
        }
        let apart = "\(prefix)\(stem).\(section.expert).weight"
        if has(apart) { return TensorSource(name: apart, shape: [rows, columns]) }
        let both = prefix + "ffn_gate_up_exps.weight"
        if section.role != .down, has(both) {
            let start = section.expert * 2 * rows + (section.role == .up ? rows : 0)
            return TensorSource(name: both, shape: [count, 2 * rows, columns], start: start)
        }
        return TensorSource(
            name: "\(prefix)\(stem)_exps.weight", shape: [count, rows, columns],
            start: section.expert * rows)
    }

    private static let expertNames: [PieceLayout.Role: String] = [
        .gate: "ffn_gate", .up: "ffn_up", .down: "ffn_down", .gateBias: "ffn_gate",
        .upBias: "ffn_up", .downBias: "ffn_down",
    ]

    /// Locates a projection's weights or bias within a fused checkpoint tensor, such as `attn_qkv`.
    private func fusedSource(
        of section: PieceLayout.Section, layer: Int, _ prefix: String, _ isVector: Bool
    ) -> TensorSource? {
        guard layer >= 0 else { return nil }
        let inner = isVector ? section.columnCount : section.rowCount
        let heads = shape.attention.heads(ofLayer: layer)
        var (query, key, value) = (heads.querySize, heads.cachedSize, heads.cachedSize)
        if case .deltaNet(let net) = shape.mixer(ofLayer: layer) {
            (query, key, value) = (net.keySize, net.keySize, net.valueSize)
        }
        let (stem, start, count): (String, Int, Int)
        switch section.role {
        case .query, .queryBias: (stem, start, count) = ("attn_qkv", 0, query + key + value)
        case .key, .keyBias: (stem, start, count) = ("attn_qkv", query, query + key + value)
        case .value, .valueBias:
            (stem, start, count) = ("attn_qkv", query + key, query + key + value)
        case .gate, .gateBias: (stem, start, count) = ("ffn_up", 0, 2 * inner)
        default: return nil
        }
        let name = prefix + stem + (isVector ? ".bias" : ".weight")
        guard has(name) else { return nil }
        return TensorSource(
            name: name, shape: isVector ? [count] : [count, section.columnCount], start: start)
    }

    /// Locates a feed-forward up projection in the second half of its checkpoint tensor, if that
    /// tensor fuses the gate and up projections.
    private func adjusted(_ source: TensorSource, of section: PieceLayout.Section) -> TensorSource {
        guard [.up, .upBias].contains(section.role), shape.feedForward.isGated,
            source.shape.count < 3, let tensor = checkpoint.tensor(source.name),
            tensor.shape.first == 2 * source.shape[0]
        else { return source }
        var both = source
        both.shape[0] *= 2
        both.start = source.shape[0]
        return both
    }
}

// MARK: models from 2025 on

extension TensorSources {
    /// Locates a checkpoint tensor that models from 2025 on name or arrange in their own way.
    /// Returns nil if the usual GGUF name applies.
    private func ownSource(
        of section: PieceLayout.Section, layer: Int, _ prefix: String
    ) -> TensorSource? {
        let columns = section.columnCount
        switch section.role {
        case .feedForwardNorm where !has(prefix + "ffn_norm.weight") && !shape.normsSums:
            return TensorSource(name: prefix + "post_attention_norm.weight", shape: [columns])
        case .sharedGate, .sharedUp, .sharedDown:
            let name = ownName(of: section.role)
            return TensorSource(
                name: prefix
                    + (shape.feedForward.experts.haveOwnNorms
                        ? name.replacing("_shexp", with: "") : name),
                shape: [section.rowCount, columns])
        case .positionBias:
            return TensorSource(
                name: "attn_rel_b.weight",
                shape: [PositionBias.bucketCount, shape.attention.headCount])
        case .indexerBias:
            let size = shape.attention.indexer?.groupSize ?? 1
            return TensorSource(
                name: prefix + "indexer_compressor_ape.weight", shape: [size, columns / size])
        case .routerNorm:
            return TensorSource(
                name: prefix + "ffn_gate_inp.scale", shape: [columns],
                factor: 1 / Float(shape.hiddenSize).squareRoot())
        default: break
        }
        return switch shape.mixer(ofLayer: layer) {
        case .attention: gatedSource(of: section, prefix)
        case .latentAttention: latentSource(of: section, prefix)
        case .compressedAttention(let own): compressedSource(of: section, own, layer: layer, prefix)
        case .relativeAttention(let own): relativeSource(of: section, own, prefix)
        case .mamba(let space): mambaSource(of: section, space, prefix)
        case .deltaNet(let net) where net.decayBound != nil:
            kimiDeltaSource(of: section, net, prefix)
        case .deltaNet(let net): deltaNetSource(of: section, net, prefix)
        case .convolution: convolutionSource(of: section, prefix)
        }
    }

    /// Locates gated attention's query or gate projection in a checkpoint whose `attn_q` tensor
    /// interleaves each head's query with its output gate, or that has one gate for a whole head.
    private func gatedSource(of section: PieceLayout.Section, _ prefix: String) -> TensorSource? {
        let isGate = section.role == .attentionGate
        guard shape.attention.isGated, isGate || section.role == .query else { return nil }
        let size = shape.attention.headSize
        if let own = checkpoint.tensor(prefix + "attn_gate.weight") {
            guard isGate, own.rowCount == shape.attention.headCount else { return nil }
            return TensorSource(
                name: own.name, shape: [own.rowCount, section.columnCount],
                repeatCount: section.rowCount / own.rowCount)
        }
        return TensorSource(
            name: prefix + "attn_q.weight", shape: [2 * section.rowCount, section.columnCount],
            start: isGate ? size : 0, group: (size, 2 * size))
    }

    private func latentSource(of section: PieceLayout.Section, _ prefix: String) -> TensorSource? {
        let (rows, columns) = (section.rowCount, section.columnCount)
        func matrix(_ name: String) -> TensorSource {
            TensorSource(name: prefix + name + ".weight", shape: [rows, columns])
        }
        func head(_ name: String) -> TensorSource {
            TensorSource(
                name: prefix + name + ".weight",
                shape: [shape.attention.headCount, rows, columns], start: section.expert * rows)
        }
        switch section.role {
        case .queryNorm:
            return TensorSource(name: prefix + "attn_q_a_norm.weight", shape: [columns])
        case .keyNorm: return TensorSource(name: prefix + "attn_kv_a_norm.weight", shape: [columns])
        case .queryDown: return matrix("attn_q_a")
        case .query:
            return matrix(shape.attention.latent?.queryRank ?? 0 > 0 ? "attn_q_b" : "attn_q")
        case .key: return matrix("attn_kv_a_mqa")
        case .keyUp: return head("attn_k_b")
        case .valueUp: return head("attn_v_b")
        default: return nil
        }
    }

    private func deltaNetSource(
        of section: PieceLayout.Section, _ net: ModelShape.Recurrence.DeltaNet, _ prefix: String
    ) -> TensorSource? {
        let (rows, columns) = (section.rowCount, section.columnCount)
        switch section.role {
        case .convolution:
            return TensorSource(
                name: prefix + "ssm_conv1d.weight",
                shape: [net.mixedSize, shape.recurrence?.rowCount ?? 0])
        case .decay: return TensorSource(name: prefix + "ssm_a", shape: [columns])
        case .decayBias: return TensorSource(name: prefix + "ssm_dt.bias", shape: [columns])
        case .resultNorm: return TensorSource(name: prefix + "ssm_norm.weight", shape: [columns])
        case .output: return TensorSource(name: prefix + "ssm_out.weight", shape: [rows, columns])
        case .decayInput, .rate: return ratesSource(of: section, net, prefix)
        case .query, .key, .value, .attentionGate:
            // Some checkpoints fuse all four into one tensor.
            let all = prefix + "attn_qkv_gate.weight"
            guard has(all) else { return nil }
            let starts: [PieceLayout.Role: Int] = [
                .query: 0, .key: net.keySize, .value: 2 * net.keySize,
                .attentionGate: net.mixedSize,
            ]
            return TensorSource(
                name: all, shape: [net.mixedSize + net.valueSize, columns],
                start: starts[section.role] ?? 0)
        default: return nil
        }
    }

    /// Locates Gated DeltaNet's decay (alpha) and update strength (beta) projections in a
    /// checkpoint. They are separate, concatenated with beta first, or interleaved by key head.
    private func ratesSource(
        of section: PieceLayout.Section, _ net: ModelShape.Recurrence.DeltaNet, _ prefix: String
    ) -> TensorSource {
        let (rows, columns) = (section.rowCount, section.columnCount)
        let isDecay = section.role == .decayInput
        if has(prefix + "ssm_beta_alpha.weight") {
            return TensorSource(
                name: prefix + "ssm_beta_alpha.weight", shape: [2 * rows, columns],
                start: isDecay ? rows : 0)
        }
        if has(prefix + "ssm_ba.weight") {
            let size = net.valueHeadCount / net.keyHeadCount
            return TensorSource(
                name: prefix + "ssm_ba.weight", shape: [2 * rows, columns],
                start: isDecay ? size : 0, group: (size, 2 * size))
        }
        return TensorSource(
            name: prefix + (isDecay ? "ssm_alpha.weight" : "ssm_beta.weight"),
            shape: [rows, columns])
    }

    private func convolutionSource(
        of section: PieceLayout.Section, _ prefix: String
    ) -> TensorSource? {
        let plain = [section.rowCount, section.columnCount]
        return switch section.role {
        case .query: TensorSource(name: prefix + "shortconv.in_proj.weight", shape: plain)
        case .output: TensorSource(name: prefix + "shortconv.out_proj.weight", shape: plain)
        case .convolution:
            TensorSource(
                name: prefix + "shortconv.conv.weight",
                shape: [shape.hiddenSize, shape.recurrence?.rowCount ?? 0])
        default: nil
        }
    }
}

// MARK: names

extension TensorSources {
    private func ownName(of role: PieceLayout.Role, isInEnds: Bool = false) -> String {
        let normsSums = shape.normsSums
        switch role {
        case .layerInputNorm: return isInEnds ? "per_layer_proj_norm.weight" : "post_norm.weight"
        case .layerInputGate: return isInEnds ? "per_layer_model_proj.weight" : "inp_gate.weight"
        case .layerInputOutput: return "proj.weight"
        case .attentionNorm: return normsSums ? "attn_output_norm.weight" : "attn_norm.weight"
        case .attentionNormBias: return normsSums ? "attn_output_norm.bias" : "attn_norm.bias"
        case .feedForwardNorm: return normsSums ? "layer_output_norm.weight" : "ffn_norm.weight"
        case .feedForwardNormBias: return normsSums ? "layer_output_norm.bias" : "ffn_norm.bias"
        // LFM 2 stores its final norm under the name that other models use for the embedding norm.
        case .finalNorm where !has("output_norm.weight") && has("token_embd_norm.weight"):
            return "token_embd_norm.weight"
        default: return Self.names[role] ?? indexerName(of: role) ?? role.rawValue
        }
    }

    private static let names: [PieceLayout.Role: String] = [
        .postAttentionNorm: "post_attention_norm.weight",
        .postFeedForwardNorm: "post_ffw_norm.weight",
        .queryNorm: "attn_q_norm.weight", .queryNormBias: "attn_q_norm.bias",
        .keyNorm: "attn_k_norm.weight", .keyNormBias: "attn_k_norm.bias",
        .query: "attn_q.weight", .key: "attn_k.weight", .value: "attn_v.weight",
        .output: "attn_output.weight",
        .queryBias: "attn_q.bias", .keyBias: "attn_k.bias", .valueBias: "attn_v.bias",
        .outputBias: "attn_output.bias",
        .router: "ffn_gate_inp.weight",
        .gate: "ffn_gate.weight", .up: "ffn_up.weight", .down: "ffn_down.weight",
        .gateBias: "ffn_gate.bias", .upBias: "ffn_up.bias", .downBias: "ffn_down.bias",
        .finalNorm: "output_norm.weight", .finalNormBias: "output_norm.bias",
        .headBias: "output.bias", .embedding: "token_embd.weight", .head: "output.weight",
        .embeddingNorm: "token_embd_norm.weight", .embeddingNormBias: "token_embd_norm.bias",
        .firstDense: "dense_2.weight", .secondDense: "dense_3.weight",
        .segment: "token_types.weight", .position: "position_embd.weight",
        .sinks: "attn_sinks.weight", .layerScale: "layer_output_scale.weight",
        .attentionGate: "attn_gate.weight",
        .routerBias: "ffn_gate_inp.bias", .selectionBias: "exp_probs_b.bias",
        .expertNorm: "pre_ffw_norm_2.weight", .expertPostNorm: "post_ffw_norm_2.weight",
        .sharedPostNorm: "post_ffw_norm_1.weight", .expertScales: "ffn_down_exps.scale",
        .sharedRouter: "ffn_gate_inp_shexp.weight", .sharedGate: "ffn_gate_shexp.weight",
        .sharedUp: "ffn_up_shexp.weight", .sharedDown: "ffn_down_shexp.weight",
        .latentDown: "ffn_latent_down.weight", .latentUp: "ffn_latent_up.weight",
        .layerEmbedding: "per_layer_token_embd.weight",
        .draftInput: "nextn.pre_projection.weight", .draftOutput: "nextn.post_projection.weight",
    ]
}
