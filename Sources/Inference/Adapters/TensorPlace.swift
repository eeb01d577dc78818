import Transformers

/// The rows of a tensor in an adapter's base model that make up one section of a stored piece. For
/// a vector, each element counts as a row.
struct SectionRows: Sendable {
    let role: PieceLayout.Role
    let count: Int
    var start = 0
    /// Where the tensor has each of the section's rows, counted from `start`, and each of its
    /// columns. Nil if they are in order.
    var rowOrder: (@Sendable (Int) -> Int)?
    var columnOrder: (@Sendable (Int) -> Int)?

    /// Returns the row of the tensor that the section has at `row`, before any RoPE permutation.
    func tensorRow(_ row: Int) -> Int { start + (rowOrder?(row) ?? row) }
}

/// Where a model's pieces store a tensor that has a GGUF name. A fused projection is split into
/// several sections.
struct TensorPlace {
    let piece: Int
    let sections: [SectionRows]
    /// The dimensions that the tensor must have.
    let dimensions: [Int]

    /// Locates a tensor. Returns nil if the model lacks it, or if it is one that adapters can't
    /// change: an expert, part of a Mamba or latent attention layer, or a layer of Inkling.
    ///
    /// - Parameters:
    ///   - rowCount: the first dimension in the adapter, which reveals a fused projection.
    ///   - isGGUF: whether the adapter has GGUF's order of rows, rather than Hugging Face's.
    init?(_ name: String, rowCount: Int, isGGUF: Bool, shape: ModelShape, layouts: [PieceLayout]) {
        var words = name.split(separator: ".").map { String($0) }
        var piece = 0
        if words.count >= 4, words[0] == "blk", let layer = Int(words[1]) {
            guard (0..<shape.layerCount).contains(layer), shape.depthAttention == nil else {
                return nil
            }
            piece = layer + 1
            words = [words.dropFirst(2).dropLast().joined(separator: "."), words[words.count - 1]]
        }
        guard words.count == 2, words[1] == "weight" || words[1] == "bias" else { return nil }
        let layout = layouts[piece]
        let weights =
            piece == 0
            ? Self.endRoles[words[0]].map { [$0] } ?? []
            : Self.roles(of: words[0], layer: piece - 1, rowCount: rowCount, shape, layout)
        let roles = words[1] == "bias" ? weights.compactMap { Self.biases[$0] } : weights
        let found = roles.compactMap { layout.source(of: $0) }
        guard let first = found.first, found.count == weights.count else { return nil }
        let isVector = first.format == .vector
        var sections: [SectionRows] = []
        var end = 0
        for (role, section) in zip(roles, found) {
            let count = isVector ? section.columnCount : section.rowCount
            sections.append(SectionRows(role: role, count: count, start: end))
            end += count
        }
        if roles == [.query, .attentionGate] {
            let size = shape.attention.headSize
            for index in 0...1 {
                sections[index].start = index * size
                sections[index].rowOrder = { $0 / size * 2 * size + $0 % size }
            }
        }
        if !isGGUF, piece > 0, case .deltaNet(let net) = shape.mixer(ofLayer: piece - 1) {
            let last = sections.count - 1
            switch sections[last].role {
            case .value, .attentionGate:
                sections[last].rowOrder = shape.huggingFaceValueOrder(size: net.headSize)
            case .decayInput, .rate: sections[last].rowOrder = shape.huggingFaceValueOrder(size: 1)
            case .output:
                sections[last].columnOrder = shape.huggingFaceValueOrder(size: net.headSize)
            default: break
            }
        }
        (self.piece, self.sections) = (piece, sections)
        dimensions = isVector ? [end] : [end, first.columnCount]
    }

    /// The sections that a module of a layer is stored as, in the order of its rows.
    private static func roles(
        of module: String, layer: Int, rowCount: Int, _ shape: ModelShape, _ layout: PieceLayout
    ) -> [PieceLayout.Role] {
        func isDouble(_ role: PieceLayout.Role) -> Bool {
            layout.section(role).map { rowCount == 2 * $0.rowCount } ?? false
        }
        if module == "post_attention_norm" {
            return [shape.norms.hasPostNorms ? .postAttentionNorm : .feedForwardNorm]
        }
        if let role = otherRoles[module] { return [role] }
        switch shape.mixer(ofLayer: layer) {
        case .attention:
            let hasGate = module == "attn_q" && shape.attention.isGated && isDouble(.query)
            if let roles = attentionRoles[module] {
                return hasGate ? [.query, .attentionGate] : roles
            }
        case .deltaNet(let net) where net.decayBound == nil:
            if let roles = deltaNetRoles[module] { return roles }
        case .convolution: if let role = convolutionRoles[module] { return [role] }
        default: break
        }
        guard let role = denseRoles[module], shape.feedForward.expertCount(ofLayer: layer) == 0
        else { return [] }
        return role == .up && shape.feedForward.isGated && isDouble(.up) ? [.gate, .up] : [role]
    }

    private static let endRoles: [String: PieceLayout.Role] = [
        "token_embd": .embedding, "output": .head, "output_norm": .finalNorm,
    ]
    private static let attentionRoles: [String: [PieceLayout.Role]] = [
        "attn_q": [.query], "attn_k": [.key], "attn_v": [.value], "attn_output": [.output],
        "attn_qkv": [.query, .key, .value], "attn_gate": [.attentionGate],
        "attn_q_norm": [.queryNorm], "attn_k_norm": [.keyNorm],
    ]
    private static let deltaNetRoles: [String: [PieceLayout.Role]] = [
        "attn_qkv": [.query, .key, .value], "attn_gate": [.attentionGate],
        "ssm_alpha": [.decayInput], "ssm_beta": [.rate], "ssm_out": [.output],
    ]
    private static let convolutionRoles: [String: PieceLayout.Role] = [
        "shortconv.in_proj": .query, "shortconv.out_proj": .output,
    ]
    private static let denseRoles: [String: PieceLayout.Role] = [
        "ffn_gate": .gate, "ffn_up": .up, "ffn_down": .down,
    ]
    private static let otherRoles: [String: PieceLayout.Role] = [
        "attn_norm": .attentionNorm, "ffn_norm": .feedForwardNorm,
        "post_ffw_norm": .postFeedForwardNorm, "ffn_gate_shexp": .sharedGate,
        "ffn_up_shexp": .sharedUp, "ffn_down_shexp": .sharedDown,
    ]
    private static let biases: [PieceLayout.Role: PieceLayout.Role] = [
        .query: .queryBias, .key: .keyBias, .value: .valueBias, .output: .outputBias,
        .gate: .gateBias, .up: .upBias, .down: .downBias, .head: .headBias,
        .attentionNorm: .attentionNormBias, .feedForwardNorm: .feedForwardNormBias,
        .queryNorm: .queryNormBias, .keyNorm: .keyNormBias, .finalNorm: .finalNormBias,
    ]
}

extension PieceLayout {
    /// The section that holds the weights of a role. For a tied output head, that is the embedding.
    func source(of role: Role) -> Section? {
        section(role) ?? (role == .head ? section(.embedding) : nil)
    }
}
