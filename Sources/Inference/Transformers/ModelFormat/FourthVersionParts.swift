import Primitives
import Tensors

/// The feature flags that version 4 adds to a model's encoded hyperparameters (see model-format.md
/// on shapes). The features' parameters follow the flags, in flag order.
struct FourthVersionParts: OptionSet {
    let rawValue: UInt32

    static let hyperConnections = FourthVersionParts(rawValue: 1 << 0)
    static let indexer = FourthVersionParts(rawValue: 1 << 1)
    static let indexerNeighbours = FourthVersionParts(rawValue: 1 << 2)
    static let reusingLayers = FourthVersionParts(rawValue: 1 << 3)
    static let ngrams = FourthVersionParts(rawValue: 1 << 4)
    static let sigmoidGate = FourthVersionParts(rawValue: 1 << 5)
    static let unrotated = FourthVersionParts(rawValue: 1 << 6)
    static let mamba = FourthVersionParts(rawValue: 1 << 7)
    static let decayBound = FourthVersionParts(rawValue: 1 << 8)
    static let balancing = FourthVersionParts(rawValue: 1 << 9)
    static let gatedKeys = FourthVersionParts(rawValue: 1 << 10)
    static let compressed = FourthVersionParts(rawValue: 1 << 11)
    static let squaredRelu = FourthVersionParts(rawValue: 1 << 12)
    static let gateLimit = FourthVersionParts(rawValue: 1 << 13)
    static let absentLayers = FourthVersionParts(rawValue: 1 << 14)
    static let ungatedExperts = FourthVersionParts(rawValue: 1 << 15)
    static let latentExperts = FourthVersionParts(rawValue: 1 << 16)
    static let rootSoftplus = FourthVersionParts(rawValue: 1 << 17)
    static let hashedLayers = FourthVersionParts(rawValue: 1 << 18)
    static let draftHead = FourthVersionParts(rawValue: 1 << 19)
    static let separateKeys = FourthVersionParts(rawValue: 1 << 20)
    static let folding = FourthVersionParts(rawValue: 1 << 21)
    static let relativeAttention = FourthVersionParts(rawValue: 1 << 22)
    static let depthAttention = FourthVersionParts(rawValue: 1 << 23)
    static let loop = FourthVersionParts(rawValue: 1 << 24)
    static let softCaps = FourthVersionParts(rawValue: 1 << 25)
    static let delayedWeights = FourthVersionParts(rawValue: 1 << 26)
    static let sharedEntries = FourthVersionParts(rawValue: 1 << 27)
    static let laterNgramLayers = FourthVersionParts(rawValue: 1 << 28)
}

extension FourthVersionParts {
    init(_ shape: ModelShape) {
        self = []
        if shape.hyperConnections != nil { insert(.hyperConnections) }
        if let indexer = shape.attention.indexer {
            insert(.indexer)
            if indexer.style == .neighbouringPairs { insert(.indexerNeighbours) }
            if !indexer.reusingLayers.isEmpty { insert(.reusingLayers) }
            if indexer.keys == .gated { insert(.gatedKeys) }
            if indexer.keys == .separate { insert(.separateKeys) }
        }
        if shape.ngrams != nil { insert(.ngrams) }
        if shape.recurrence?.deltaNet?.gatesWithSigmoid == true { insert(.sigmoidGate) }
        if shape.rotation.size == 0 { insert(.unrotated) }
        if shape.recurrence?.mamba != nil { insert(.mamba) }
        if shape.recurrence?.deltaNet?.decayBound != nil { insert(.decayBound) }
        if shape.hyperConnections?.balancing != nil { insert(.balancing) }
        if shape.attention.compressed != nil { insert(.compressed) }
        let (feedForward, experts) = (shape.feedForward, shape.feedForward.experts)
        if feedForward.activation == .squaredRelu { insert(.squaredRelu) }
        if feedForward.limit != nil { insert(.gateLimit) }
        if !feedForward.absentLayers.isEmpty { insert(.absentLayers) }
        if experts.count > 0, !feedForward.isGated { insert(.ungatedExperts) }
        if experts.latentSize > 0 { insert(.latentExperts) }
        if experts.usesRootSoftplus { insert(.rootSoftplus) }
        if experts.hashedLayerCount > 0 { insert(.hashedLayers) }
        if shape.isDraftHead { insert(.draftHead) }
        if shape.folding != nil { insert(.folding) }
        if shape.attention.relative != nil { insert(.relativeAttention) }
        if shape.depthAttention != nil { insert(.depthAttention) }
        if shape.depthAttention?.loop != nil { insert(.loop) }
        if feedForward.softCaps != nil { insert(.softCaps) }
        if shape.hyperConnections?.balancing?.isDelayed == true { insert(.delayedWeights) }
        if shape.sharedEntries != nil { insert(.sharedEntries) }
        if shape.ngrams?.laterLayers.isEmpty == false { insert(.laterNgramLayers) }
    }
}

extension ByteWriter {
    mutating func writeFourthVersion(of shape: ModelShape) {
        write(FourthVersionParts(shape).rawValue)
        if let connections = shape.hyperConnections {
            for number in [connections.streamCount, connections.rank] { writeVarint(number) }
        }
        if let indexer = shape.attention.indexer {
            for number in [indexer.headCount, indexer.headSize, indexer.budget, indexer.groupSize] {
                writeVarint(number)
            }
            write(layers: indexer.reusingLayers)
        }
        if let ngrams = shape.ngrams { write(ngrams) }
        if let space = shape.recurrence?.mamba {
            write(varints: [space.headCount, space.headSize, space.stateSize, space.groupCount])
        }
        if let bound = shape.recurrence?.deltaNet?.decayBound { write(bound.bitPattern) }
        if let balancing = shape.hyperConnections?.balancing {
            writeVarint(balancing.roundCount)
            write(balancing.epsilon.bitPattern)
            write(layers: [balancing.weighsHead])
        }
        if let own = shape.attention.compressed {
            write(varints: [own.queryRank, own.window, own.outputGroupCount, own.outputRank])
            write(varints: own.groupSizes)
        }
        let (feedForward, experts) = (shape.feedForward, shape.feedForward.experts)
        if let limit = feedForward.limit { write(limit.bitPattern) }
        write(layers: feedForward.absentLayers)
        let sizes = [experts.latentSize, experts.hashedLayerCount, shape.targetHiddenSize]
        write(varints: sizes.filter { $0 > 0 })
        write(layers: shape.attention.indexer?.fullLayers ?? [])
        if let folding = shape.folding { write(folding) }
        if let own = shape.attention.relative { write(own) }
        if let own = shape.depthAttention { writeVarint(own.span) }
        if let loop = shape.depthAttention?.loop {
            write(varints: [loop.start, loop.count, loop.passCount, loop.rank])
        }
        if let caps = feedForward.softCaps {
            for cap in [caps.gate, caps.up] { write(cap.bitPattern) }
        }
        if let own = shape.sharedEntries { write(own) }
        if let layers = shape.ngrams?.laterLayers, !layers.isEmpty {
            write(varints: [layers.count] + layers)
        }
    }

    mutating func write(varints numbers: [Int]) {
        for number in numbers { writeVarint(number) }
    }

    private mutating func write(_ ngrams: ModelShape.Ngrams) {
        for number in [
            ngrams.layer, ngrams.headSize, ngrams.convolutionRowCount, ngrams.boundaryID,
            ngrams.multipliers.count, ngrams.rowCounts.count,
        ] { writeVarint(number) }
        for multiplier in ngrams.multipliers { write(multiplier) }
        for count in ngrams.rowCounts { writeVarint(count) }
    }
}

extension ShapeFields {
    /// Reads the version 4 feature flags and each feature's parameters. Unknown flags, and flags
    /// without the feature that they modify, are rejected later as non-canonical.
    mutating func readFourthVersion(_ reader: inout ByteReader) throws(WireError) {
        let parts = FourthVersionParts(rawValue: try reader.readUInt32())
        if parts.contains(.hyperConnections) {
            shape.hyperConnections = .init(
                streamCount: try reader.readCount(limit: Limits.streamCount),
                rank: try reader.readCount(limit: Limits.hiddenSize))
        }
        if parts.contains(.indexer) {
            var indexer = ModelShape.Attention.Indexer(
                headCount: try reader.readCount(limit: Limits.indexerHeadCount),
                headSize: try reader.readCount(limit: Limits.headSize),
                budget: try reader.readCount(limit: Limits.indexerBudget))
            indexer.groupSize = try reader.readCount(limit: Limits.indexerBudget)
            if parts.contains(.indexerNeighbours) { indexer.style = .neighbouringPairs }
            if parts.contains(.reusingLayers) {
                indexer.reusingLayers = try reader.readLayers(shape.layerCount)
            }
            shape.attention.indexer = indexer
        }
        if parts.contains(.ngrams) { shape.ngrams = try Self.readNgrams(&reader) }
        shape.recurrence?.deltaNet?.gatesWithSigmoid = parts.contains(.sigmoidGate)
        try readMixers(parts, &reader)
        try readFeedForward(parts, &reader)
        if parts.contains(.draftHead) {
            shape.targetHiddenSize = try reader.readCount(limit: Limits.hiddenSize)
        }
        if parts.contains(.separateKeys) {
            let layers = try reader.readLayers(shape.layerCount)
            shape.attention.indexer?.fullLayers = layers
            shape.attention.indexer?.keys = .separate
        }
        if parts.contains(.folding) { shape.folding = try .init(from: &reader) }
        try readLayerLinks(parts, &reader)
    }

    /// Reads the parameters of Inkling and DeepSeek V4.1, whose layers draw on earlier ones.
    private mutating func readLayerLinks(_ parts: FourthVersionParts, _ reader: inout ByteReader)
        throws(WireError)
    {
        if parts.contains(.relativeAttention) {
            shape.attention.relative = try .init(from: &reader)
        }
        if parts.contains(.depthAttention) {
            shape.depthAttention = .init(span: try reader.readCount(limit: Limits.layerCount))
        }
        if parts.contains(.loop) {
            let sizes = try reader.readSizes(4)
            shape.depthAttention?.loop = .init(
                start: sizes[0], count: sizes[1], passCount: sizes[2], rank: sizes[3])
        }
        if parts.contains(.softCaps) {
            shape.feedForward.softCaps = .init(
                gate: try reader.readFloat(), up: try reader.readFloat())
        }
        shape.hyperConnections?.balancing?.isDelayed = parts.contains(.delayedWeights)
        if parts.contains(.sharedEntries) {
            let own = try ModelShape.SharedEntries(from: &reader, layerCount: shape.layerCount)
            shape.attention.compressed?.shared = own
        }
        if parts.contains(.laterNgramLayers) {
            let count = try reader.readCount(limit: Limits.ngramLayerCount)
            let layers = try reader.readSizes(count)
            shape.ngrams?.laterLayers = layers
        }
    }

    private mutating func readMixers(_ parts: FourthVersionParts, _ reader: inout ByteReader)
        throws(WireError)
    {
        if parts.contains(.unrotated) { shape.rotation.size = 0 }
        if parts.contains(.mamba) {
            let sizes = try reader.readSizes(4)
            shape.recurrence?.mamba = .init(
                headCount: sizes[0], headSize: sizes[1], stateSize: sizes[2], groupCount: sizes[3])
        }
        if parts.contains(.decayBound) {
            let bound = try reader.readFloat()
            shape.recurrence?.deltaNet?.decayBound = bound
        }
        if parts.contains(.balancing) {
            let balancing = ModelShape.HyperConnections.Balancing(
                roundCount: try reader.readCount(limit: Limits.balancingRoundCount),
                epsilon: try reader.readFloat(), weighsHead: try reader.readLayers(1)[0])
            shape.hyperConnections?.balancing = balancing
        }
        if parts.contains(.gatedKeys) { shape.attention.indexer?.keys = .gated }
        guard parts.contains(.compressed) else { return }
        guard shape.layerCount <= Limits.layerCount else { throw .overLimit }
        let sizes = try reader.readSizes(4)
        shape.attention.compressed = .init(
            queryRank: sizes[0], window: sizes[1], outputGroupCount: sizes[2], outputRank: sizes[3],
            groupSizes: try reader.readSizes(shape.layerCount))
        shape.attention.indexer?.keys = .overlapping
    }

    private mutating func readFeedForward(_ parts: FourthVersionParts, _ reader: inout ByteReader)
        throws(WireError)
    {
        if parts.contains(.squaredRelu) { shape.feedForward.activation = .squaredRelu }
        if parts.contains(.gateLimit) { shape.feedForward.limit = try reader.readFloat() }
        if parts.contains(.absentLayers) {
            shape.feedForward.absentLayers = try reader.readLayers(shape.layerCount)
        }
        if parts.contains(.latentExperts) {
            shape.feedForward.experts.latentSize = try reader.readCount(limit: Limits.hiddenSize)
        }
        shape.feedForward.experts.usesRootSoftplus = parts.contains(.rootSoftplus)
        if parts.contains(.hashedLayers) {
            let count = try reader.readCount(limit: Limits.layerCount)
            shape.feedForward.experts.hashedLayerCount = count
        }
    }

    private static func readNgrams(_ reader: inout ByteReader) throws(WireError)
        -> ModelShape.Ngrams
    {
        var ngrams = ModelShape.Ngrams(
            layer: try reader.readCount(limit: Limits.layerCount), multipliers: [], rowCounts: [],
            headSize: try reader.readCount(limit: Limits.headSize),
            convolutionRowCount: try reader.readCount(limit: Limits.convolutionRowCount),
            boundaryID: try reader.readCount(limit: Limits.vocabularyCount))
        let length = try reader.readCount(limit: Limits.ngramLength * Limits.ngramLayerCount)
        let headCount = try reader.readCount(limit: Limits.ngramHeadCount)
        for _ in 0..<length { ngrams.multipliers.append(try reader.readUInt64()) }
        for _ in 0..<headCount {
            ngrams.rowCounts.append(try reader.readCount(limit: Limits.ngramWeightCount))
        }
        return ngrams
    }
}

extension ByteReader {
    mutating func readSizes(_ count: Int) throws(WireError) -> [Int] {
        var sizes: [Int] = []
        for _ in 0..<count { sizes.append(try readCount(limit: Limits.layerWidth)) }
        return sizes
    }
}
