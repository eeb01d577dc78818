import Primitives
public import Tensors

/// The byte layout of one piece of a model (docs/specs/model-format.md).
///
/// Piece 0 holds the embedding and output head, piece 1 + i holds layer i, and the MTP layer, if
/// any, comes last. A piece is a 64-byte header followed by its sections in a fixed order, each
/// aligned to 64 bytes with zero padding. Kernels can therefore use a piece directly once it is in
/// aligned memory.
public struct PieceLayout: Hashable, Sendable {
    /// The part of the model that a piece holds. `ends` is the embedding and output head.
    public enum Kind: UInt8, Sendable {
        case ends = 0
        case layer = 1
        case mtp = 2
    }

    /// The location and format of one vector, matrix or blob in a piece. `columnCount` is a
    /// matmul's inner dimension.
    public struct Section: Hashable, Sendable {
        public var role: Role
        /// The index of the expert, head or residual stream that a tensor belongs to, or 0.
        public var expert: Int
        public var format: Format
        public var rowCount: Int
        public var columnCount: Int
        public var offset: Int
        public var byteCount: Int
    }

    /// The encoding of a section of a model piece: a vector, a matrix or raw bytes.
    public enum Format: Hashable, Sendable {
        /// A weight vector, stored as `columnCount` Float32 values.
        case vector
        /// A weight matrix, stored in panels of 32 rows, with the last panel padded with zeros.
        case panels(WeightFormat)
        /// Raw bytes in a model piece, used for the serialized tokenizer.
        case bytes

        /// The weight format of a matrix in a model piece, or nil for a vector or raw bytes.
        public var weightFormat: WeightFormat? {
            if case .panels(let format) = self { format } else { nil }
        }
    }

    public let kind: Kind
    /// Whether the header lists the formats of the piece's own matrices, in order. Models with a
    /// shape of version 4 have too many kinds of matrix to give each a fixed place.
    private let listsOwnFormats: Bool
    /// The storage format, Float16 or quantized, of each matrix in the piece.
    public let formats: WeightFormats
    public private(set) var sections: [Section] = []
    public private(set) var byteCount = PieceLayout.headerByteCount

    public static let headerByteCount = 64
    /// The alignment of every tensor in a model piece, in bytes.
    public static let alignment = 64
    /// The number of matrix rows (outputs) per panel, the unit in which weights are packed for the
    /// matmul kernels.
    public static let panelRowCount = 32

    /// Returns the byte layout of a model's piece `index`. Piece 0 includes a tokenizer of
    /// `tokenizerByteCount` bytes. The MTP layer is described as a one-layer model, of which it is
    /// piece 2.
    public static func piece(
        _ index: Int, of shape: ModelShape, tokenizerByteCount: Int = 0,
        formats: WeightFormats = .float16
    ) -> PieceLayout {
        switch index {
        case 0: ends(shape, tokenizerByteCount: tokenizerByteCount, formats: formats)
        case ...shape.layerCount: layer(index - 1, of: shape, formats: formats)
        default: mtp(shape, formats: formats)
        }
    }

    /// Returns the byte layout of a layer's piece: vectors first, then matrices. Traps if a
    /// matrix's row length does not suit its quantization format.
    public static func layer(
        _ index: Int, of shape: ModelShape, formats: WeightFormats = .float16
    ) -> PieceLayout {
        var layout = PieceLayout(.layer, shape, formats)
        layout.addLayer(index, shape)
        return layout
    }

    public static func ends(
        _ shape: ModelShape, tokenizerByteCount: Int = 0, formats: WeightFormats = .float16
    ) -> PieceLayout {
        var layout = PieceLayout(.ends, shape, formats)
        let (hidden, vocabulary) = (shape.hiddenSize, shape.vocabularySize)
        if shape.isEncoder {
            layout.addEncoderTables(shape)
        } else {
            if shape.hyperConnections == nil {
                layout.addNorm(.finalNorm, .finalNormBias, shape.norms, hidden)
            } else {
                layout.addConnection(.head, shape)
            }
            if shape.depthAttention != nil {
                layout.addVector(.depthQuery, hidden)
                layout.addVector(.embeddingNorm, hidden)
            }
            if shape.head.hasBias { layout.addVector(.headBias, vocabulary) }
            layout.addPanels(.embedding, rows: vocabulary, columns: hidden)
            if !shape.head.isTied { layout.addPanels(.head, rows: vocabulary, columns: hidden) }
            if shape.layerInputSize > 0 {
                let all = shape.layerCount * shape.layerInputSize
                layout.addVector(.layerInputNorm, shape.layerInputSize)
                layout.addPanels(.layerEmbedding, rows: vocabulary, columns: all)
                layout.addPanels(.layerInputGate, rows: all, columns: hidden)
            }
            if let ngrams = shape.ngrams {
                layout.addPanels(.ngramTable, rows: ngrams.tableRowCount, columns: ngrams.headSize)
                if ngrams.isEngram { layout.addVector(.tokenMap, vocabulary) }
            }
        }
        let experts = shape.feedForward.experts
        for layer in 0..<experts.hashedLayerCount {
            layout.addVector(.expertTable, vocabulary * experts.usedCount, expert: layer)
        }
        if shape.isReranker { layout.addClassifier(shape) }
        if shape.isDraftHead { layout.addDraftProjections(shape) }
        layout.add(.tokenizer, .bytes, rows: 1, columns: tokenizerByteCount, tokenizerByteCount)
        return layout
    }

    private mutating func addEncoderTables(_ shape: ModelShape) {
        let (hidden, encoder) = (shape.hiddenSize, shape.encoder)
        if encoder.normsFirst { addNorm(.finalNorm, .finalNormBias, shape.norms, hidden) }
        if !encoder.hasPlainEmbedding {
            addNorm(.embeddingNorm, .embeddingNormBias, shape.norms, hidden)
        }
        if !encoder.normsFirst { addVector(.segment, hidden) }
        addPanels(.embedding, rows: shape.vocabularySize, columns: hidden)
        if !encoder.isRotated { addPanels(.position, rows: shape.contextLength, columns: hidden) }
        guard encoder.denseSize > 0 else { return }
        addPanels(.firstDense, rows: encoder.denseSize, columns: hidden)
        addPanels(.secondDense, rows: hidden, columns: encoder.denseSize)
    }

    /// Adds a reranker's classifier to its first piece. A cross-encoder also has a second token
    /// type embedding and a pooler, which takes the place of an embedding model's dense layers.
    private mutating func addClassifier(_ shape: ModelShape) {
        let hidden = shape.hiddenSize
        if shape.isEncoder {
            addVector(.secondSegment, hidden)
            addPanels(.firstDense, rows: hidden, columns: hidden)
            addVector(.poolerBias, hidden)
        }
        addVector(.classifier, hidden)
        addVector(.classifierBias, 1)
    }

    init(_ kind: Kind, _ shape: ModelShape, _ formats: WeightFormats) {
        self.kind = kind
        listsOwnFormats = shape.textCodingVersion >= 4
        self.formats = formats
    }

    public func section(_ role: Role, expert: Int = 0) -> Section? {
        sections.first { $0.role == role && $0.expert == expert }
    }

    mutating func addNorm(
        _ role: Role, _ bias: Role, _ norms: ModelShape.Norms, _ count: Int
    ) {
        addVector(role, count)
        if norms.isLayerNorm { addVector(bias, count) }
    }

    mutating func addVector(_ role: Role, _ count: Int, expert: Int = 0) {
        add(role, .vector, rows: 1, columns: count, expert: expert, 4 * count)
    }

    mutating func addPanels(_ role: Role, rows: Int, columns: Int, expert: Int = 0) {
        let format = formats[role]
        let byteCount = PanelMatrix.byteCount(
            outputCount: rows, inputCount: columns, format: format)
        add(role, .panels(format), rows: rows, columns: columns, expert: expert, byteCount)
    }

    private mutating func add(
        _ role: Role, _ format: Format, rows: Int, columns: Int, expert: Int = 0,
        _ sectionByteCount: Int
    ) {
        let mask = PieceLayout.alignment - 1
        let offset = (byteCount + mask) & ~mask
        sections.append(
            Section(
                role: role, expert: expert, format: format, rowCount: rows, columnCount: columns,
                offset: offset, byteCount: sectionByteCount))
        byteCount = offset + sectionByteCount
    }
}

// MARK: section roles

extension PieceLayout {
    /// Identifies a tensor in a model piece by its function, such as the query projection. The raw
    /// value appears only in messages.
    public enum Role: String, Hashable, Sendable {
        case attentionNorm, attentionNormBias, feedForwardNorm, feedForwardNormBias
        case postAttentionNorm, postFeedForwardNorm
        case queryNorm, queryNormBias, keyNorm, keyNormBias
        case queryBias, keyBias, valueBias, outputBias, gateBias, upBias, downBias
        case query, key, value, output, router, gate, up, down
        case finalNorm, finalNormBias, headBias, embedding, head
        case embeddingNorm, embeddingNormBias, segment, position
        case tokenizer
        // Used by models from 2025 on.
        case sinks, layerScale, attentionGate
        case layerInputNorm, layerInputGate, layerInputOutput, layerEmbedding
        case queryDown, keyUp, valueUp
        case convolution, decay, decayBias, resultNorm, decayInput, rate
        case routerBias, selectionBias, routerNorm, expertNorm, expertPostNorm, expertScales
        case sharedRouter, sharedGate, sharedUp, sharedDown, sharedPostNorm
        case mtpEmbeddingNorm, mtpRowNorm, mtpFinalNorm, mtpInput, draftInput, draftOutput
        // The dense layers after an encoder's pooling.
        case firstDense, secondDense
        // Used by rerankers and by MPNet.
        case secondSegment, poolerBias, classifier, classifierBias, positionBias
        // Hyper-connections, sparse attention and n-gram embeddings.
        case attentionStreamDown, attentionStreamUp, attentionInject, headStreamDown, headStreamUp
        case feedForwardStreamDown, feedForwardStreamUp, feedForwardInject
        case indexerKeyNorm, indexerKeyNormBias, indexerQueryNorm
        case indexerQuery, indexerKey, indexerWeights
        case ngramKeyNorm, ngramQueryNorm, ngramConvolutionNorm, ngramConvolution
        case ngramKey, ngramValue, ngramTable
        case attentionStreamBias, attentionStreamScale, headStreamBias, headStreamScale
        case feedForwardStreamBias, feedForwardStreamScale, indexerBias, indexerGate
        // Mamba-2, Kimi Delta Attention, compressed attention, and latent and hash-routed experts.
        case convolutionBias, skip, gateInput, decayUp, entryBias, entryNorm, outputDown
        case latentDown, latentUp, expertTable, tokenMap
        // Attention with relative positions, and over the depth.
        case coefficients, coefficientScale, distanceTable, sinkInput, keyTaps, valueTaps
        case depthQuery, feedForwardQuery, messageQuery, messageDown, messageGain, messageForget
    }
}

/// The storage format of each matrix in a piece. All experts use the same formats.
public struct WeightFormats: Hashable, Sendable {
    /// The kinds of weight matrix whose format bytes have fixed places in a header, in order.
    static let placedRoles: [PieceLayout.Role] = [
        .query, .key, .value, .output, .router, .gate, .up, .down, .embedding, .head, .position,
        .attentionGate, .queryDown, .keyUp, .valueUp, .decayInput, .rate, .sharedRouter,
        .sharedGate, .sharedUp, .sharedDown, .layerInputGate, .layerInputOutput,
        .layerEmbedding, .mtpInput, .firstDense, .secondDense,
    ]
    private static let roles =
        placedRoles + [
            .attentionStreamDown, .attentionStreamUp, .attentionInject, .headStreamDown,
            .headStreamUp, .feedForwardStreamDown, .feedForwardStreamUp, .feedForwardInject,
            .indexerQuery, .indexerKey, .indexerWeights, .ngramKey, .ngramValue, .ngramTable,
            .indexerGate, .gateInput, .decayUp, .outputDown, .latentDown, .latentUp, .draftInput,
            .draftOutput, .coefficients, .sinkInput, .keyTaps, .valueTaps, .messageDown,
            .messageGain,
            .messageForget,
        ]
    /// Small, precision-sensitive matrices that stay in Float16 when the rest are quantized.
    private static let precise: Set<PieceLayout.Role> = [
        .router, .position, .decayInput, .rate, .sharedRouter, .keyUp, .valueUp,
        .attentionInject, .feedForwardInject, .indexerWeights, .gateInput, .decayUp, .sinkInput,
        .keyTaps, .valueTaps, .messageDown, .messageGain, .messageForget,
    ]

    private var formats = [WeightFormat](repeating: .float16, count: WeightFormats.roles.count)

    public static let float16 = WeightFormats()

    public init() {}

    /// Assigns `format` to every weight matrix except small ones such as the expert router, which
    /// stay in Float16.
    public init(all format: WeightFormat) {
        for role in WeightFormats.roles where !WeightFormats.precise.contains(role) {
            self[role] = format
        }
    }

    /// The storage format of one of a piece's weight matrices. Traps if `role` is not a matrix.
    public subscript(role: PieceLayout.Role) -> WeightFormat {
        get { formats[WeightFormats.index(of: role)] }
        set { formats[WeightFormats.index(of: role)] = newValue }
    }

    private static func index(of role: PieceLayout.Role) -> Int {
        guard let index = roles.firstIndex(of: role) else {
            preconditionFailure("\(role.rawValue) is not a matrix")
        }
        return index
    }
}

// MARK: header

/// A piece's 64-byte header, which is fully determined by the layout. A reader takes only the
/// matrix formats from it, plus the tokenizer's length in piece 0.
extension PieceLayout {
    static let magic = Array("bored-pc".utf8)
    /// The offset of the matrix formats in a piece's header. Each is one byte, or 0 if the piece
    /// lacks that matrix.
    static let formatsOffset = 32

    /// The matrices whose formats the header lists, in order.
    private var listedRoles: [Role] {
        guard listsOwnFormats else { return WeightFormats.placedRoles }
        return sections.filter { $0.format.weightFormat != nil && $0.expert == 0 }.map(\.role)
    }

    public var header: [UInt8] {
        var writer = ByteWriter(reserving: PieceLayout.headerByteCount)
        writer.write(PieceLayout.magic)
        writer.write(UInt16(listsOwnFormats ? 2 : 1))
        writer.write(kind.rawValue)
        writer.write(UInt8(0))
        writer.write(UInt32(sections.count))
        writer.write(UInt64(byteCount))
        writer.write(UInt64(section(.tokenizer)?.byteCount ?? 0))
        for role in listedRoles {
            writer.write(section(role)?.format.weightFormat?.rawValue ?? 0)
        }
        writer.write([UInt8](repeating: 0, count: PieceLayout.headerByteCount - writer.count))
        return writer.bytes
    }

    /// Reconstructs the byte layout of a model's piece `index` from its header. Throws if the
    /// header does not match the model's shape.
    public static func piece(_ index: Int, of shape: ModelShape, header: [UInt8])
        throws(ModelError) -> PieceLayout
    {
        guard header.count == headerByteCount else { throw .wrongPieceHeader }
        var reader = ByteReader(header[24..<32])
        guard let count = try? reader.readUInt64(), count <= UInt64(Limits.tokenizerByteCount)
        else { throw .wrongPieceHeader }
        let plain = piece(index, of: shape)
        var formats = WeightFormats.float16
        for (position, role) in plain.listedRoles.enumerated() {
            guard let section = plain.section(role) else { continue }
            guard let format = WeightFormat(rawValue: header[formatsOffset + position]),
                format.holds(inputCount: section.columnCount)
            else { throw .wrongPieceHeader }
            formats[role] = format
        }
        let layout = piece(
            index, of: shape, tokenizerByteCount: Int(count), formats: formats)
        guard layout.header == header else { throw .wrongPieceHeader }
        return layout
    }
}

// MARK: layers

/// The order of the tensors in a layer's piece (see model-format.md). Optional tensors have
/// fixed positions and never change the order of the others.
extension PieceLayout {
    mutating func addLayer(_ index: Int, _ shape: ModelShape) {
        addNorms(index, shape)
        addMixerVectors(index, shape)
        addFeedForwardVectors(index, shape)
        if shape.scalesLayers { addVector(.layerScale, 1) }
        addMixerMatrices(index, shape)
        addFeedForwardMatrices(index, shape)
        addLayerInput(shape)
        addIndexer(index, shape)
        addNgrams(index, shape)
    }

    private mutating func addNorms(_ layer: Int, _ shape: ModelShape) {
        let (norms, hidden) = (shape.norms, shape.hiddenSize)
        if let own = shape.depthAttention {
            addDepthAttention(own, layer, shape)
        } else if shape.hyperConnections != nil {
            addConnection(.attention, shape)
            addConnection(.feedForward, shape)
        } else if !norms.hasOnlyPostNorms {
            if layer > 0 || !shape.encoder.skipsFirstNorm {
                addNorm(.attentionNorm, .attentionNormBias, norms, hidden)
            }
            if !shape.isParallel, !shape.feedForward.isAbsent(fromLayer: layer) {
                addNorm(.feedForwardNorm, .feedForwardNormBias, norms, hidden)
            }
        }
        if norms.hasPostNorms {
            addVector(.postAttentionNorm, hidden)
            addVector(.postFeedForwardNorm, hidden)
        }
    }

    private mutating func addMixerVectors(_ layer: Int, _ shape: ModelShape) {
        switch shape.mixer(ofLayer: layer) {
        case .attention: addAttentionVectors(layer, shape)
        case .latentAttention(let latent):
            if latent.queryRank > 0 { addVector(.queryNorm, latent.queryRank) }
            addVector(.keyNorm, latent.rank)
        case .deltaNet(let net):
            addVector(.convolution, (shape.recurrence?.rowCount ?? 0) * net.mixedSize)
            addVector(.decay, net.valueHeadCount)
            addVector(.decayBias, net.decayCount)
            addVector(.resultNorm, net.headSize)
        case .mamba(let space): addMambaVectors(space, shape)
        case .compressedAttention(let own): addVectors(of: own, layer, shape)
        case .relativeAttention(let own): addVectors(of: own, layer, shape)
        case .convolution:
            addVector(.convolution, (shape.recurrence?.rowCount ?? 0) * shape.hiddenSize)
        }
    }

    private mutating func addAttentionVectors(_ layer: Int, _ shape: ModelShape) {
        let attention = shape.attention
        let heads = attention.heads(ofLayer: layer)
        if attention.normsHeads {
            addNorm(.queryNorm, .queryNormBias, shape.norms, heads.size)
            if shape.computesKeys(inLayer: layer) {
                addNorm(.keyNorm, .keyNormBias, shape.norms, heads.size)
            }
        } else if attention.normsRows {
            addNorm(.queryNorm, .queryNormBias, shape.norms, heads.querySize)
            addNorm(.keyNorm, .keyNormBias, shape.norms, heads.cachedSize)
        }
        if attention.hasInputBias {
            addVector(.queryBias, heads.querySize)
            addVector(.keyBias, heads.cachedSize)
            addVector(.valueBias, heads.cachedSize)
        }
        if attention.hasOutputBias { addVector(.outputBias, shape.hiddenSize) }
        if attention.hasSinks { addVector(.sinks, heads.queryCount) }
        if shape.encoder.hasPositionBias {
            addVector(.positionBias, heads.queryCount * PositionBias.distances.count)
        }
    }

    private mutating func addFeedForwardVectors(_ layer: Int, _ shape: ModelShape) {
        let (feedForward, hidden) = (shape.feedForward, shape.hiddenSize)
        let (inner, experts) = (feedForward.size(ofLayer: layer), feedForward.experts)
        let expertCount = feedForward.expertCount(ofLayer: layer)
        if feedForward.hasBias {
            for expert in 0..<feedForward.networkCount(ofLayer: layer) {
                if feedForward.isGated { addVector(.gateBias, inner, expert: expert) }
                addVector(.upBias, inner, expert: expert)
                addVector(.downBias, hidden, expert: expert)
            }
            if expertCount > 0 { addVector(.routerBias, expertCount) }
        }
        guard expertCount > 0 else { return }
        if experts.hasSelectionBias, layer >= experts.hashedLayerCount {
            addVector(.selectionBias, expertCount)
        }
        if experts.haveOwnNorms {
            for role in [Role.routerNorm, .expertNorm, .expertPostNorm, .sharedPostNorm] {
                addVector(role, hidden)
            }
            addVector(.expertScales, expertCount)
        }
    }

    /// Adds a layer's attention or recurrence matrices to its piece's layout. Matrices that share
    /// an input are adjacent, so that they can be fused into one matmul.
    private mutating func addMixerMatrices(_ layer: Int, _ shape: ModelShape) {
        let (attention, hidden) = (shape.attention, shape.hiddenSize)
        switch shape.mixer(ofLayer: layer) {
        case .attention:
            let heads = attention.heads(ofLayer: layer)
            addPanels(.query, rows: heads.querySize, columns: hidden)
            if shape.computesKeys(inLayer: layer) {
                addPanels(.key, rows: heads.cachedSize, columns: hidden)
                if !attention.takesValuesFromKeys(layer: layer) {
                    addPanels(.value, rows: heads.cachedSize, columns: hidden)
                }
            }
            if attention.isGated {
                addPanels(.attentionGate, rows: heads.querySize, columns: hidden)
            }
            addPanels(.output, rows: hidden, columns: heads.querySize)
        case .latentAttention(let latent): addLatentMatrices(latent, shape)
        case .compressedAttention(let own): addMatrices(of: own, layer, shape)
        case .relativeAttention(let own): addMatrices(of: own, layer, shape)
        case .mamba(let space):
            addPanels(.query, rows: space.inputSize, columns: hidden)
            addPanels(.output, rows: hidden, columns: space.innerSize)
        case .deltaNet(let net) where net.decayBound != nil:
            addKimiDeltaMatrices(net, hidden: hidden)
        case .deltaNet(let net):
            addPanels(.query, rows: net.keySize, columns: hidden)
            addPanels(.key, rows: net.keySize, columns: hidden)
            addPanels(.value, rows: net.valueSize, columns: hidden)
            addPanels(.attentionGate, rows: net.valueSize, columns: hidden)
            addPanels(.decayInput, rows: net.valueHeadCount, columns: hidden)
            addPanels(.rate, rows: net.valueHeadCount, columns: hidden)
            addPanels(.output, rows: hidden, columns: net.valueSize)
        case .convolution:
            // The two gates and the convolution's input, concatenated.
            addPanels(.query, rows: 3 * hidden, columns: hidden)
            addPanels(.output, rows: hidden, columns: hidden)
        }
    }

    private mutating func addLatentMatrices(
        _ latent: ModelShape.Attention.Latent, _ shape: ModelShape
    ) {
        let (attention, hidden) = (shape.attention, shape.hiddenSize)
        if latent.queryRank > 0 {
            addPanels(.queryDown, rows: latent.queryRank, columns: hidden)
        }
        addPanels(.key, rows: latent.rank + shape.rotatedSize, columns: hidden)
        addPanels(
            .query, rows: attention.querySize,
            columns: latent.queryRank > 0 ? latent.queryRank : hidden)
        for head in 0..<attention.headCount {
            addPanels(
                .keyUp, rows: latent.rank, columns: attention.headSize - shape.rotatedSize,
                expert: head)
        }
        for head in 0..<attention.headCount {
            addPanels(.valueUp, rows: latent.valueSize, columns: latent.rank, expert: head)
        }
        addPanels(.output, rows: hidden, columns: attention.headCount * latent.valueSize)
    }

    private mutating func addFeedForwardMatrices(_ layer: Int, _ shape: ModelShape) {
        let (feedForward, hidden) = (shape.feedForward, shape.hiddenSize)
        let (inner, experts) = (feedForward.size(ofLayer: layer), feedForward.experts)
        let expertCount = feedForward.expertCount(ofLayer: layer)
        if expertCount > 0 { addPanels(.router, rows: expertCount, columns: hidden) }
        let isLatent = expertCount > 0 && experts.latentSize > 0
        let outer = isLatent ? experts.latentSize : hidden
        for expert in 0..<feedForward.networkCount(ofLayer: layer) {
            if feedForward.isGated { addPanels(.gate, rows: inner, columns: outer, expert: expert) }
            addPanels(.up, rows: inner, columns: outer, expert: expert)
            addPanels(.down, rows: outer, columns: inner, expert: expert)
        }
        if isLatent {
            addPanels(.latentDown, rows: outer, columns: hidden)
            addPanels(.latentUp, rows: hidden, columns: outer)
        }
        guard expertCount > 0, experts.sharedSize > 0 else { return }
        if experts.isSharedGated { addPanels(.sharedRouter, rows: 1, columns: hidden) }
        if feedForward.isGated { addPanels(.sharedGate, rows: experts.sharedSize, columns: hidden) }
        addPanels(.sharedUp, rows: experts.sharedSize, columns: hidden)
        addPanels(.sharedDown, rows: hidden, columns: experts.sharedSize)
    }

    /// Adds the tensors that apply a per-layer embedding (Gemma 4 E) to the layout of a layer's
    /// piece.
    private mutating func addLayerInput(_ shape: ModelShape) {
        guard shape.layerInputSize > 0 else { return }
        addVector(.layerInputNorm, shape.hiddenSize)
        addPanels(.layerInputGate, rows: shape.layerInputSize, columns: shape.hiddenSize)
        addPanels(.layerInputOutput, rows: shape.hiddenSize, columns: shape.layerInputSize)
    }
}
