import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// A Hadamard transform that is folded into a model's matrices, as in Ternary Bonsai 2, so that
    /// their inputs need the same transform. It spreads outliers, which ternary weights can't hold.
    ///
    /// It covers every matrix of every layer, except those of a Gated DeltaNet's rates.
    public struct Folding: Hashable, Sendable {
        public var blockSize: Int
        /// For each of `foldedWidths`, a bit for each input that is set if its sign is negative.
        public var signs: [[UInt8]]
        public var coversHead = false
        /// Whether the embedding's rows are stored transformed, and need the inverse.
        public var coversEmbedding = false
        /// Whether a Gated DeltaNet's results are grouped by key head before their transform.
        public var groupsValueHeads = false

        public init(blockSize: Int, signs: [[UInt8]]) {
            (self.blockSize, self.signs) = (blockSize, signs)
        }
    }

    public var folding: Folding? { parts.folding }

    func validateFolding() throws(ModelError) {
        guard let folding else { return }
        let widths = parts.foldedWidths
        try require(
            (8...Limits.layerWidth).contains(folding.blockSize)
                && folding.blockSize.nonzeroBitCount == 1
                && widths.allSatisfy { $0 % folding.blockSize == 0 }, "Hadamard block size")
        try require(folding.signs.map { 8 * $0.count } == widths, "Hadamard signs")
        try require(
            generatesText && pooling == nil && !isParallel && feedForward.experts.count == 0
                && rowSize == hiddenSize && attention.indexer == nil
                && (0..<layerCount).allSatisfy { layer in
                    switch mixer(ofLayer: layer) {
                    case .attention: true
                    case .deltaNet(let net): net.decayBound == nil
                    case .latentAttention, .convolution, .mamba, .compressedAttention,
                        .relativeAttention:
                        false
                    }
                }, "a Hadamard transform outside a dense model of attention and Gated DeltaNet")
        try require(
            (!head.isTied || folding.coversHead == folding.coversEmbedding)
                && (!folding.groupsValueHeads || recurrence != nil), "Hadamard options")
        try require(encoded.count <= Limits.shapeByteCount, "too many Hadamard signs")
    }
}

extension UncheckedShape {
    /// The input widths of a dense model's matrices, in ascending order.
    var foldedWidths: [Int] {
        let queries = [attention.headSize, attention.windowedHeads?.size ?? attention.headSize]
        let inner = feedForward.sizes.isEmpty ? [feedForward.size] : feedForward.sizes
        let values = recurrence?.deltaNet.map { [$0.valueHeadCount &* $0.headSize] } ?? []
        return Set([hiddenSize] + queries.map { attention.headCount &* $0 } + inner + values)
            .sorted()
    }
}

/// A model's Hadamard transforms, one for each width. Empty for a model with plain weights.
struct Transforms: Sendable {
    private let all: [HadamardTransform]

    init(_ shape: ModelShape) {
        all = (shape.folding?.signs ?? []).map { bits in
            HadamardTransform(
                blockSize: shape.folding?.blockSize ?? 0,
                isNegative: bits.flatMap { byte in (0..<8).map { byte >> $0 & 1 == 1 } })
        }
    }

    subscript(width width: Int) -> HadamardTransform? { all.first { $0.width == width } }
}

// MARK: encoding

extension ByteWriter {
    mutating func write(_ folding: ModelShape.Folding) {
        writeVarint(folding.blockSize)
        write(layers: [folding.coversHead, folding.coversEmbedding, folding.groupsValueHeads])
        writeVarint(folding.signs.count)
        for bits in folding.signs { writeBlob(bits) }
    }
}

extension ModelShape.Folding {
    init(from reader: inout ByteReader) throws(WireError) {
        self.init(blockSize: try reader.readCount(limit: Limits.layerWidth), signs: [])
        let flags = try reader.readLayers(3)
        (coversHead, coversEmbedding, groupsValueHeads) = (flags[0], flags[1], flags[2])
        for _ in 0..<(try reader.readCount(limit: Limits.layerCount)) {
            signs.append(try reader.readBlob(limit: Limits.shapeByteCount))
        }
    }
}

// MARK: reading checkpoints

extension Checkpoint {
    fileprivate static let foldingPrefix = "prism.hadamard."

    /// The names of the matrices that have a Hadamard transform folded in.
    var foldedNames: Set<String> {
        Set(((try? metadata.strings(Self.foldingPrefix + "weight_names")) ?? nil) ?? [])
    }
}

extension ShapeReader {
    /// Reads the `prism.hadamard` keys. Throws for any other key, value or choice of matrices.
    mutating func readFolding() throws(CheckpointError) {
        guard checkpoint.metadata.keys.contains(where: { $0.hasPrefix(Checkpoint.foldingPrefix) })
        else { return }
        let keys = MetadataReader(checkpoint, prefix: Checkpoint.foldingPrefix)
        _ = try keys.size("version", most: 2)
        for (key, only) in [
            ("transform", "normalized-sylvester-walsh-hadamard"), ("axis", "input-last-dimension"),
        ] {
            let found = try keys.string(key) ?? "no such key"
            guard found == only else { throw keys.wrong(key, only, found) }
        }
        var folding = ModelShape.Folding(
            blockSize: try keys.size("block_size"), signs: try readSigns(keys))
        guard case .strings(let names) = keys["weight_names"] else {
            throw keys.wrong("weight_names", "a list of tensors", "none")
        }
        try requireFoldedLayers(Set(names), keys)
        let inverse = keys["inverse_weight_names"] ?? .strings([])
        guard [.strings([]), .strings(["token_embd.weight"])].contains(inverse) else {
            throw keys.wrong("inverse_weight_names", "only token_embd.weight", inverse.kind)
        }
        folding.coversEmbedding = inverse != .strings([])
        folding.coversHead = try keys.bool("tied_output") == true || names.contains("output.weight")
        folding.groupsValueHeads = try keys.bool("gdn_v_grouped") == true && shape.recurrence != nil
        if let key = keys.unreadKeys.first {
            throw .unused(file: keys.file, what: "key", name: Checkpoint.foldingPrefix + key)
        }
        shape.folding = folding
    }

    private func readSigns(_ keys: MetadataReader) throws(CheckpointError) -> [[UInt8]] {
        let (widths, mode) = (try keys.integers("sign_widths") ?? [], try keys.string("sign_mode"))
        var values = (try keys.integers("sign_values") ?? [])[...]
        guard mode == "identity" || mode == "explicit" else {
            throw keys.wrong("sign_mode", "identity or explicit", mode ?? "no such key")
        }
        guard values.allSatisfy({ $0 == 1 || $0 == -1 }),
            widths.allSatisfy((1...Limits.layerWidth).contains), widths.reduce(0, +) == values.count
        else { throw keys.wrong("sign_values", "1 or -1 for each input of each width", "others") }
        var given: [Int: [Bool]] = [:]
        for width in widths {
            given[width] = values.prefix(width).map { $0 < 0 }
            values = values.dropFirst(width)
        }
        var signs: [[UInt8]] = []
        for width in shape.foldedWidths {
            let plain = [Bool](repeating: false, count: min(width, Limits.layerWidth))
            guard let own = mode == "identity" ? plain : given[width] else {
                throw keys.wrong("sign_widths", "a list with \(width)", "\(widths.prefix(8))")
            }
            var bits = ByteWriter()
            bits.write(layers: own)
            signs.append(bits.bytes)
        }
        return signs
    }

    /// Throws unless the layers' folded matrices are exactly those that the forward pass expects.
    private func requireFoldedLayers(_ names: Set<String>, _ keys: MetadataReader)
        throws(CheckpointError)
    {
        let folded =
            ["attn_q", "attn_k", "attn_v", "attn_qkv", "attn_gate", "attn_output"]
            + ["ffn_gate", "ffn_up", "ffn_down", "ssm_out"]
        for tensor in checkpoint.tensors where tensor.name != "output.weight" {
            let place = tensor.nameInLayer
            guard place?.layer ?? 0 < shape.layerCount else { continue }
            let isExpected = folded.contains { $0 + ".weight" == place?.name }
            guard names.contains(tensor.name) != isExpected else { continue }
            throw keys.wrong(
                "weight_names", "all projections of all layers, and no other matrix",
                "a list \(isExpected ? "without" : "with") \(tensor.name)")
        }
    }
}
