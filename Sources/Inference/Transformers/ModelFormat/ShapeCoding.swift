import Primitives
import Tensors

/// The canonical encoding of a model's hyperparameters (its shape), as carried in manifests (see
/// model-format.md on shapes). Equal shapes have equal bytes, and non-canonical input is rejected.
/// Absent values are encoded as 0.
extension ModelShape {
    /// The supported versions of the encoding of a model's hyperparameters. Version 2 adds the
    /// features of models from 2025 on. A model without them uses version 1, so that older nodes
    /// can read it; they ignore version 2 models. Newer architectures always use version 2, since
    /// no node that is limited to version 1 supports them. Version 3 adds what layers must know
    /// about image tokens, and version 4 the features of models from 2026 on.
    fileprivate static let codingVersions: ClosedRange<UInt8> = 1...4

    public var codingVersion: UInt8 { max(textCodingVersion, images == ImageParts() ? 1 : 3) }

    /// The version that would encode a model's hyperparameters without those about images. Weights
    /// are stored by this version, so that they are the same with and without a vision encoder.
    var textCodingVersion: UInt8 {
        if architecture.rawValue > Architecture.lastOfThirdVersion.rawValue
            || !FourthVersionParts(self).isEmpty
        {
            return 4
        }
        let isLate = architecture.rawValue > Architecture.lastOfFirstVersion.rawValue
        return isLate || !SecondVersionParts(self).isEmpty ? 2 : 1
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 64 + 4 * rotation.divisors.count)
        let parts = SecondVersionParts(self)
        writer.write(codingVersion)
        writer.write(architecture.rawValue)
        writer.write(ShapeOptions(self).rawValue)
        for count in [
            layerCount, hiddenSize, feedForward.size, attention.headCount,
            attention.keyValueHeadCount, attention.headSize, vocabularySize, contextLength,
        ] {
            writer.writeVarint(count)
        }
        writer.write(norms.epsilon.bitPattern)
        writer.write(rotation.base.bitPattern)
        writer.write(numbers: rotation.divisors)
        writer.writeVarint(rotation.size ?? 0)
        writer.write((rotation.localBase ?? 0).bitPattern)
        writer.write(rotation.scale.bitPattern)
        writer.write(numbers: rotation.longDivisors)
        writer.writeVarint(rotation.originalContextLength)
        writer.write((attention.scale ?? 0).bitPattern)
        writer.write((attention.softCap ?? 0).bitPattern)
        writer.write((head.softCap ?? 0).bitPattern)
        writer.write(embeddingScale.bitPattern)
        writer.writeVarint(attention.window ?? 0)
        writer.write(layers: attention.windowedLayers)
        let experts = feedForward.experts
        writer.writeVarint(experts.count)
        writer.writeVarint(experts.usedCount)
        if !experts.denseLayers.isEmpty {
            writer.writeVarint(experts.denseSize)
            writer.write(layers: experts.denseLayers)
        }
        if codingVersion > 1 { writer.write(parts, of: self) }
        if codingVersion > 2 { writer.write(images) }
        if codingVersion > 3 { writer.writeFourthVersion(of: self) }
        return writer.bytes
    }

    /// Decodes and validates a model's hyperparameters, which must occupy all of `bytes`.
    public convenience init(decoding bytes: [UInt8]) throws(ModelError) {
        guard bytes.count <= Limits.shapeByteCount else { throw .malformedShape(.overLimit) }
        let fields: ShapeFields
        do throws(WireError) {
            fields = try ShapeFields(bytes)
        } catch {
            throw .malformedShape(error)
        }
        try self.init(fields.shape)
        guard encoded == bytes else { throw .malformedShape(.invalid) }
    }
}

/// The feature flags in a model's encoded hyperparameters, such as tied embeddings or QK norm.
struct ShapeOptions: OptionSet {
    let rawValue: UInt32

    static let tiedHead = ShapeOptions(rawValue: 1 << 0)
    static let rotatedHalves = ShapeOptions(rawValue: 1 << 1)
    static let attentionBias = ShapeOptions(rawValue: 1 << 2)
    static let outputBias = ShapeOptions(rawValue: 1 << 3)
    static let feedForwardBias = ShapeOptions(rawValue: 1 << 4)
    static let headBias = ShapeOptions(rawValue: 1 << 5)
    static let queryKeyNorm = ShapeOptions(rawValue: 1 << 6)
    static let postNorms = ShapeOptions(rawValue: 1 << 7)
    static let layerNorm = ShapeOptions(rawValue: 1 << 8)
    static let parallel = ShapeOptions(rawValue: 1 << 9)
    static let ungated = ShapeOptions(rawValue: 1 << 10)
    static let geluTanh = ShapeOptions(rawValue: 1 << 11)
    static let geluErf = ShapeOptions(rawValue: 1 << 12)
    static let normalisedExperts = ShapeOptions(rawValue: 1 << 13)
    static let encoder = ShapeOptions(rawValue: 1 << 14)
    static let twoTerms = ShapeOptions(rawValue: 1 << 15)
    static let firstRow = ShapeOptions(rawValue: 1 << 16)
    static let denseLayers = ShapeOptions(rawValue: 1 << 17)
    static let lastRow = ShapeOptions(rawValue: 1 << 18)
    static let reranker = ShapeOptions(rawValue: 1 << 19)

    /// The mask of all model feature flags that this version of the program knows.
    static let known = ShapeOptions(rawValue: (1 << 20) - 1)

    /// Whether a model's feature flags are all known and mutually compatible. `ModelShape`
    /// validates the other hyperparameters.
    var areConsistent: Bool {
        isSubset(of: .known) && !isSuperset(of: [.geluTanh, .geluErf])
            && (contains(.encoder) ? !contains(.lastRow) : !contains(.firstRow))
    }
}

extension ShapeOptions {
    init(_ shape: ModelShape) {
        let (attention, feedForward) = (shape.attention, shape.feedForward)
        self = []
        if shape.head.isTied { insert(.tiedHead) }
        if shape.rotation.style == .halves { insert(.rotatedHalves) }
        if attention.hasInputBias { insert(.attentionBias) }
        if attention.hasOutputBias { insert(.outputBias) }
        if feedForward.hasBias { insert(.feedForwardBias) }
        if shape.head.hasBias { insert(.headBias) }
        if attention.normsHeads { insert(.queryKeyNorm) }
        if shape.norms.hasPostNorms { insert(.postNorms) }
        if shape.norms.isLayerNorm { insert(.layerNorm) }
        if shape.isParallel { insert(.parallel) }
        if !feedForward.isGated { insert(.ungated) }
        switch feedForward.activation {
        case .silu: break
        case .geluTanh: insert(.geluTanh)
        case .geluErf: insert(.geluErf)
        // Not among the version 1 flags.
        case .clampedSilu, .sigmoid, .squaredRelu: break
        }
        if feedForward.experts.areNormalised { insert(.normalisedExperts) }
        if shape.isEncoder { insert(.encoder) }
        if shape.usesTwoTerms { insert(.twoTerms) }
        if shape.pooling == .firstRow { insert(.firstRow) }
        if shape.pooling == .lastRow { insert(.lastRow) }
        if shape.isReranker { insert(.reranker) }
        if !feedForward.experts.denseLayers.isEmpty { insert(.denseLayers) }
    }
}

/// Parses a model's encoded hyperparameters in wire order, with a bound on each. Their combination
/// is validated afterward.
struct ShapeFields {
    var shape: UncheckedShape
    var options: ShapeOptions
    var parts: SecondVersionParts = []

    init(_ bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        let version = try reader.readUInt8()
        guard ModelShape.codingVersions.contains(version),
            let architecture = Architecture(rawValue: try reader.readUInt8())
        else { throw .invalid }
        shape = UncheckedShape(architecture: architecture)
        options = ShapeOptions(rawValue: try reader.readUInt32())
        guard options.areConsistent else { throw .invalid }
        var counts: [Int] = []
        for _ in 0..<8 { counts.append(try reader.readCount(limit: 1 << 32)) }
        (shape.layerCount, shape.hiddenSize, shape.vocabularySize, shape.contextLength) = (
            counts[0], counts[1], counts[6], counts[7]
        )
        shape.feedForward = ModelShape.FeedForward(size: counts[2])
        shape.attention = ModelShape.Attention(
            headCount: counts[3], keyValueHeadCount: counts[4], headSize: counts[5])
        shape.norms = ModelShape.Norms(epsilon: try reader.readFloat())
        shape.rotation = ModelShape.Rotation(base: try reader.readFloat())
        shape.rotation.divisors = try reader.readDivisors()
        shape.rotation.size = try reader.readCount(limit: Limits.headSize).nonzero
        shape.rotation.localBase = try reader.readOptionalFloat()
        shape.rotation.scale = try reader.readFloat()
        shape.rotation.longDivisors = try reader.readDivisors()
        shape.rotation.originalContextLength = try reader.readCount(limit: Limits.contextLength)
        shape.attention.scale = try reader.readOptionalFloat()
        shape.attention.softCap = try reader.readOptionalFloat()
        shape.head = ModelShape.OutputHead(isTied: options.contains(.tiedHead))
        shape.head.softCap = try reader.readOptionalFloat()
        shape.embeddingScale = try reader.readFloat()
        shape.attention.window = try reader.readCount(limit: Limits.contextLength).nonzero
        if shape.attention.window != nil {
            shape.attention.windowedLayers = try reader.readLayers(shape.layerCount)
        }
        shape.feedForward.experts.count = try reader.readCount(limit: Limits.expertCount)
        shape.feedForward.experts.usedCount = try reader.readCount(limit: Limits.expertCount)
        if options.contains(.denseLayers) {
            shape.feedForward.experts.denseSize = try reader.readCount(limit: Limits.layerWidth)
            shape.feedForward.experts.denseLayers = try reader.readLayers(shape.layerCount)
        }
        if version > 1 { try readParts(&reader) }
        if version > 2 { shape.images = try ModelShape.ImageParts(from: &reader) }
        if version > 3 { try readFourthVersion(&reader) }
        try reader.finish()
        applyOptions()
    }

    private mutating func applyOptions() {
        shape.isParallel = options.contains(.parallel)
        shape.usesTwoTerms = options.contains(.twoTerms)
        if options.contains(.encoder) {
            shape.pooling = options.contains(.firstRow) ? .firstRow : .mean
        } else if options.contains(.lastRow) {
            shape.pooling = .lastRow
        }
        shape.isReranker = options.contains(.reranker)
        shape.scalesLayers = parts.contains(.layerScale)
        shape.head.hasBias = options.contains(.headBias)
        shape.norms.hasPostNorms = options.contains(.postNorms)
        shape.norms.isLayerNorm = options.contains(.layerNorm)
        shape.rotation.style = options.contains(.rotatedHalves) ? .halves : .neighbouringPairs
        shape.attention.hasInputBias = options.contains(.attentionBias)
        shape.attention.hasOutputBias = options.contains(.outputBias)
        shape.attention.normsHeads = options.contains(.queryKeyNorm)
        shape.feedForward.hasBias = options.contains(.feedForwardBias)
        shape.feedForward.isGated = !options.contains(.ungated)
        if options.contains(.geluTanh) { shape.feedForward.activation = .geluTanh }
        if options.contains(.geluErf) { shape.feedForward.activation = .geluErf }
        if parts.contains(.clampedSilu) { shape.feedForward.activation = .clampedSilu }
        shape.feedForward.experts.areNormalised = options.contains(.normalisedExperts)
    }
}

extension ByteWriter {
    mutating func write(numbers: [Float]) {
        writeVarint(numbers.count)
        for number in numbers { write(number.bitPattern) }
    }

    /// Writes a Boolean for each model layer as a bitmap, starting at the least significant bit of
    /// the first byte.
    mutating func write(layers: [Bool]) {
        for first in stride(from: 0, to: layers.count, by: 8) {
            let bits = layers.indices.dropFirst(first).prefix(8).filter { layers[$0] }
            write(bits.reduce(UInt8(0)) { $0 | 1 << UInt8($1 - first) })
        }
    }
}

extension ByteReader {
    mutating func readFloat() throws(WireError) -> Float {
        Float(bitPattern: try readUInt32())
    }

    /// Reads an optional Float32 hyperparameter, for which positive zero means nil. Negative zero
    /// is not valid in any field.
    mutating func readOptionalFloat() throws(WireError) -> Float? {
        let bits = try readUInt32()
        return bits == 0 ? nil : Float(bitPattern: bits)
    }

    fileprivate mutating func readDivisors() throws(WireError) -> [Float] {
        var divisors: [Float] = []
        for _ in 0..<(try readCount(limit: Limits.headSize / 2)) {
            divisors.append(try readFloat())
        }
        return divisors
    }

    mutating func readLayers(_ layerCount: Int) throws(WireError) -> [Bool] {
        guard layerCount <= Limits.layerCount else { throw .overLimit }
        var layers: [Bool] = []
        for first in stride(from: 0, to: layerCount, by: 8) {
            let bits = try readUInt8()
            let count = min(8, layerCount - first)
            guard count == 8 || bits >> UInt8(count) == 0 else { throw .invalid }
            for bit in 0..<count { layers.append(bits >> UInt8(bit) & 1 == 1) }
        }
        return layers
    }
}

extension Int {
    var nonzero: Int? { self == 0 ? nil : self }
}

// MARK: version 2

/// The feature flags that version 2 adds to a model's encoded hyperparameters (see model-format.md
/// on shapes). The features' parameters follow the flags, in flag order.
struct SecondVersionParts: OptionSet {
    let rawValue: UInt32

    static let onlyPostNorms = SecondVersionParts(rawValue: 1 << 0)
    static let postEpsilon = SecondVersionParts(rawValue: 1 << 1)
    static let embeddingNorm = SecondVersionParts(rawValue: 1 << 2)
    static let rowNorms = SecondVersionParts(rawValue: 1 << 3)
    static let valueNorms = SecondVersionParts(rawValue: 1 << 4)
    static let valuesFromKeys = SecondVersionParts(rawValue: 1 << 5)
    static let sinks = SecondVersionParts(rawValue: 1 << 6)
    static let gatedAttention = SecondVersionParts(rawValue: 1 << 7)
    static let unrotatedLayers = SecondVersionParts(rawValue: 1 << 8)
    static let windowedHeads = SecondVersionParts(rawValue: 1 << 9)
    static let growth = SecondVersionParts(rawValue: 1 << 10)
    static let latent = SecondVersionParts(rawValue: 1 << 11)
    static let recurrence = SecondVersionParts(rawValue: 1 << 12)
    static let deltaNet = SecondVersionParts(rawValue: 1 << 13)
    static let keysInTurn = SecondVersionParts(rawValue: 1 << 14)
    static let sizesByLayer = SecondVersionParts(rawValue: 1 << 15)
    static let clampedSilu = SecondVersionParts(rawValue: 1 << 16)
    static let biasedExperts = SecondVersionParts(rawValue: 1 << 17)
    static let independentShares = SecondVersionParts(rawValue: 1 << 18)
    static let selectionBias = SecondVersionParts(rawValue: 1 << 19)
    static let expertScale = SecondVersionParts(rawValue: 1 << 20)
    static let expertGroups = SecondVersionParts(rawValue: 1 << 21)
    static let sharedExpert = SecondVersionParts(rawValue: 1 << 22)
    static let gatedSharedExpert = SecondVersionParts(rawValue: 1 << 23)
    static let ownNorms = SecondVersionParts(rawValue: 1 << 24)
    static let residualScale = SecondVersionParts(rawValue: 1 << 25)
    static let layerScale = SecondVersionParts(rawValue: 1 << 26)
    static let logitScale = SecondVersionParts(rawValue: 1 << 27)
    /// The model feature flag for a RoPE frequency divisor so large that its dimension pair does
    /// not rotate. It has no parameter.
    static let stillPairs = SecondVersionParts(rawValue: 1 << 28)
    static let borrowingLayers = SecondVersionParts(rawValue: 1 << 29)
    static let layerInputs = SecondVersionParts(rawValue: 1 << 30)
    /// The model feature flag for an encoder whose structure differs from BERT's. Its parameters
    /// are a byte of flags and the size of the dense layers after pooling.
    static let encoderParts = SecondVersionParts(rawValue: 1 << 31)
}

extension SecondVersionParts {
    init(_ shape: ModelShape) {
        self = []
        addNormsAndScales(of: shape)
        addAttention(of: shape)
        addFeedForward(of: shape.feedForward)
        if let recurrence = shape.recurrence {
            insert(.recurrence)
            if recurrence.deltaNet != nil { insert(.deltaNet) }
            if recurrence.deltaNet?.takesKeysInTurn == true { insert(.keysInTurn) }
        }
    }

    private mutating func addNormsAndScales(of shape: ModelShape) {
        if shape.norms.hasOnlyPostNorms { insert(.onlyPostNorms) }
        if shape.norms.postEpsilon != nil { insert(.postEpsilon) }
        if shape.norms.normsEmbedding { insert(.embeddingNorm) }
        if shape.residualScale != 1 { insert(.residualScale) }
        if shape.scalesLayers { insert(.layerScale) }
        if shape.encoder != .init() { insert(.encoderParts) }
        if shape.head.scale != 1 { insert(.logitScale) }
        let divisors = shape.rotation.divisors + shape.rotation.longDivisors
        if divisors.contains(where: { $0 > 1e6 }) { insert(.stillPairs) }
    }

    private mutating func addAttention(of shape: ModelShape) {
        let attention = shape.attention
        if attention.normsRows { insert(.rowNorms) }
        if attention.normsValues { insert(.valueNorms) }
        if attention.takesValuesFromKeys { insert(.valuesFromKeys) }
        if attention.hasSinks { insert(.sinks) }
        if attention.isGated { insert(.gatedAttention) }
        if !attention.unrotatedLayers.isEmpty { insert(.unrotatedLayers) }
        if attention.windowedHeads != nil { insert(.windowedHeads) }
        if attention.growth != nil { insert(.growth) }
        if attention.latent != nil { insert(.latent) }
        if attention.borrowingLayerCount != 0 { insert(.borrowingLayers) }
        if shape.layerInputSize != 0 { insert(.layerInputs) }
    }

    private mutating func addFeedForward(of feedForward: ModelShape.FeedForward) {
        let experts = feedForward.experts
        if !feedForward.sizes.isEmpty { insert(.sizesByLayer) }
        if feedForward.activation == .clampedSilu { insert(.clampedSilu) }
        if feedForward.hasBias && experts.count > 0 { insert(.biasedExperts) }
        if experts.areIndependent { insert(.independentShares) }
        if experts.hasSelectionBias { insert(.selectionBias) }
        if experts.scale != 1 { insert(.expertScale) }
        if experts.groupCount != 1 { insert(.expertGroups) }
        if experts.sharedSize != 0 { insert(.sharedExpert) }
        if experts.isSharedGated { insert(.gatedSharedExpert) }
        if experts.haveOwnNorms { insert(.ownNorms) }
    }
}

extension ByteWriter {
    /// Writes the version 2 part of a model's encoded hyperparameters: the feature flags, followed
    /// by each feature's parameters.
    mutating func write(_ parts: SecondVersionParts, of shape: ModelShape) {
        write(parts.rawValue)
        if let epsilon = shape.norms.postEpsilon { write(epsilon.bitPattern) }
        let (attention, experts) = (shape.attention, shape.feedForward.experts)
        write(layers: attention.unrotatedLayers)
        if let heads = attention.windowedHeads {
            writeVarint(heads.count)
            writeVarint(heads.size)
        }
        if let growth = attention.growth {
            write(growth.weight.bitPattern)
            writeVarint(growth.period)
        }
        if let latent = attention.latent {
            for number in [latent.queryRank, latent.rank, latent.valueSize] { writeVarint(number) }
        }
        if let recurrence = shape.recurrence {
            writeVarint(recurrence.rowCount)
            write(layers: recurrence.layers)
            if let net = recurrence.deltaNet {
                for number in [net.keyHeadCount, net.valueHeadCount, net.headSize] {
                    writeVarint(number)
                }
            }
        }
        for size in shape.feedForward.sizes { writeVarint(size) }
        if parts.contains(.expertScale) { write(experts.scale.bitPattern) }
        if parts.contains(.expertGroups) {
            writeVarint(experts.groupCount)
            writeVarint(experts.usedGroupCount)
        }
        if parts.contains(.sharedExpert) { writeVarint(experts.sharedSize) }
        if parts.contains(.residualScale) { write(shape.residualScale.bitPattern) }
        if parts.contains(.logitScale) { write(shape.head.scale.bitPattern) }
        if parts.contains(.borrowingLayers) { writeVarint(attention.borrowingLayerCount) }
        if parts.contains(.layerInputs) { writeVarint(shape.layerInputSize) }
        if parts.contains(.encoderParts) { write(shape.encoder) }
    }

    private mutating func write(_ encoder: ModelShape.EncoderParts) {
        let bits = [
            encoder.isRotated, encoder.normsFirst, encoder.hasPlainEmbedding,
            encoder.skipsFirstNorm, encoder.hasPositionBias,
        ]
        write(layers: bits)
        writeVarint(encoder.denseSize)
    }
}

extension ShapeFields {
    /// Reads the version 2 feature flags of a model's encoded hyperparameters, and each feature's
    /// parameters. Redundant values, such as a scale of 1 or empty flags for a version 1
    /// architecture, are rejected later as non-canonical.
    mutating func readParts(_ reader: inout ByteReader) throws(WireError) {
        parts = SecondVersionParts(rawValue: try reader.readUInt32())
        shape.norms.hasOnlyPostNorms = parts.contains(.onlyPostNorms)
        shape.norms.normsEmbedding = parts.contains(.embeddingNorm)
        if parts.contains(.postEpsilon) { shape.norms.postEpsilon = try reader.readFloat() }
        try readAttentionParts(&reader)
        try readRecurrence(&reader)
        try readFeedForwardParts(&reader)
        if parts.contains(.residualScale) { shape.residualScale = try reader.readFloat() }
        if parts.contains(.logitScale) { shape.head.scale = try reader.readFloat() }
        if parts.contains(.borrowingLayers) {
            shape.attention.borrowingLayerCount = try reader.readCount(limit: Limits.layerCount)
        }
        if parts.contains(.layerInputs) {
            shape.layerInputSize = try reader.readCount(limit: Limits.hiddenSize)
        }
        if parts.contains(.encoderParts) {
            let bits = try reader.readLayers(5)
            shape.encoder.isRotated = bits[0]
            shape.encoder.normsFirst = bits[1]
            shape.encoder.hasPlainEmbedding = bits[2]
            shape.encoder.skipsFirstNorm = bits[3]
            shape.encoder.hasPositionBias = bits[4]
            shape.encoder.denseSize = try reader.readCount(limit: Limits.layerWidth)
        }
    }

    private mutating func readAttentionParts(_ reader: inout ByteReader) throws(WireError) {
        shape.attention.normsRows = parts.contains(.rowNorms)
        shape.attention.normsValues = parts.contains(.valueNorms)
        shape.attention.takesValuesFromKeys = parts.contains(.valuesFromKeys)
        shape.attention.hasSinks = parts.contains(.sinks)
        shape.attention.isGated = parts.contains(.gatedAttention)
        if parts.contains(.unrotatedLayers) {
            shape.attention.unrotatedLayers = try reader.readLayers(shape.layerCount)
        }
        if parts.contains(.windowedHeads) {
            shape.attention.windowedHeads = .init(
                count: try reader.readCount(limit: Limits.headCount),
                size: try reader.readCount(limit: Limits.headSize))
        }
        if parts.contains(.growth) {
            shape.attention.growth = .init(
                weight: try reader.readFloat(),
                period: try reader.readCount(limit: Limits.contextLength))
        }
        if parts.contains(.latent) {
            shape.attention.latent = .init(
                queryRank: try reader.readCount(limit: Limits.hiddenSize),
                rank: try reader.readCount(limit: Limits.hiddenSize),
                valueSize: try reader.readCount(limit: Limits.headSize))
        }
    }

    private mutating func readRecurrence(_ reader: inout ByteReader) throws(WireError) {
        guard parts.contains(.recurrence) else {
            guard parts.isDisjoint(with: [.deltaNet, .keysInTurn]) else { throw .invalid }
            return
        }
        var own = ModelShape.Recurrence(
            rowCount: try reader.readCount(limit: Limits.convolutionRowCount),
            layers: try reader.readLayers(shape.layerCount), deltaNet: nil)
        if parts.contains(.deltaNet) {
            own.deltaNet = .init(
                keyHeadCount: try reader.readCount(limit: Limits.headCount),
                valueHeadCount: try reader.readCount(limit: Limits.headCount),
                headSize: try reader.readCount(limit: Limits.headSize),
                takesKeysInTurn: parts.contains(.keysInTurn))
        }
        shape.recurrence = own
    }

    private mutating func readFeedForwardParts(_ reader: inout ByteReader) throws(WireError) {
        if parts.contains(.sizesByLayer) {
            guard shape.layerCount <= Limits.layerCount else { throw .overLimit }
            for _ in 0..<shape.layerCount {
                shape.feedForward.sizes.append(try reader.readCount(limit: Limits.layerWidth))
            }
        }
        shape.feedForward.experts.areIndependent = parts.contains(.independentShares)
        shape.feedForward.experts.hasSelectionBias = parts.contains(.selectionBias)
        if parts.contains(.expertScale) { shape.feedForward.experts.scale = try reader.readFloat() }
        if parts.contains(.expertGroups) {
            shape.feedForward.experts.groupCount = try reader.readCount(limit: Limits.expertCount)
            shape.feedForward.experts.usedGroupCount = try reader.readCount(
                limit: Limits.expertCount)
        }
        if parts.contains(.sharedExpert) {
            shape.feedForward.experts.sharedSize = try reader.readCount(limit: Limits.layerWidth)
        }
        shape.feedForward.experts.isSharedGated = parts.contains(.gatedSharedExpert)
        shape.feedForward.experts.haveOwnNorms = parts.contains(.ownNorms)
    }
}
