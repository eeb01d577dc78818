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
}

extension FourthVersionParts {
    init(_ shape: ModelShape) {
        self = []
        if shape.hyperConnections != nil { insert(.hyperConnections) }
        if let indexer = shape.attention.indexer {
            insert(.indexer)
            if indexer.style == .neighbouringPairs { insert(.indexerNeighbours) }
            if !indexer.reusingLayers.isEmpty { insert(.reusingLayers) }
        }
        if shape.ngrams != nil { insert(.ngrams) }
        if shape.recurrence?.deltaNet?.gatesWithSigmoid == true { insert(.sigmoidGate) }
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
        guard let ngrams = shape.ngrams else { return }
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
    }

    private static func readNgrams(_ reader: inout ByteReader) throws(WireError)
        -> ModelShape.Ngrams
    {
        var ngrams = ModelShape.Ngrams(
            layer: try reader.readCount(limit: Limits.layerCount), multipliers: [], rowCounts: [],
            headSize: try reader.readCount(limit: Limits.headSize),
            convolutionRowCount: try reader.readCount(limit: Limits.convolutionRowCount),
            boundaryID: try reader.readCount(limit: Limits.vocabularyCount))
        let length = try reader.readCount(limit: Limits.ngramLength)
        let headCount = try reader.readCount(limit: Limits.ngramHeadCount)
        for _ in 0..<length { ngrams.multipliers.append(try reader.readUInt64()) }
        for _ in 0..<headCount {
            ngrams.rowCounts.append(try reader.readCount(limit: Limits.ngramWeightCount))
        }
        return ngrams
    }
}
