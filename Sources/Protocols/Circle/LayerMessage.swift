public import Primitives
public import Wire

/// The circle's messages about which layers a node holds. See "Layouts" in Protocol.md.
public enum LayerMessage: Hashable, Sendable {
    case askCapacity(Digest)
    case capacity(Capacity)
    case holdLayers(LayerRange, of: Digest, Purpose)
    case ownerLayers([OwnerHolding])
    /// Asks a node to unload a model once it has been unused for so many seconds.
    case keepModel(Digest, seconds: Int)
    case loadedRanges([LoadedRange])

    /// Why a client wants a node to hold layers.
    public enum Purpose: UInt8, Sendable {
        /// Only download them, for a better layout.
        case store
        /// Make them the node's share once its requests have ended.
        case next
        /// Make them the node's share for a request that is waiting.
        case now
        /// Load them for the clients on the node's own computer, whether or not that is idle.
        case owner
    }

    /// The longest time in `keepModel`, which is 34 years.
    public static let keepSecondsMaximum = 1 << 30

    private static var amounts: [WritableKeyPath<Capacity, UInt64>] {
        [
            \.weightsPerSecond, \.memoryByteCount, \.freeByteCount, \.cacheByteCount,
            \.usableByteCount, \.diskByteCount,
        ]
    }

    var kind: MessageKind {
        switch self {
        case .askCapacity: .askCapacity
        case .capacity: .capacity
        case .holdLayers: .holdLayers
        case .ownerLayers: .ownerLayers
        case .keepModel: .keepModel
        case .loadedRanges: .loadedRanges
        }
    }

    func write(into writer: inout ByteWriter) {
        switch self {
        case .askCapacity(let model): writer.write(model)
        case .capacity(let capacity):
            writer.write(capacity.model)
            for amount in Self.amounts { writer.writeAmount(capacity[keyPath: amount]) }
            writer.writeVarint(capacity.layerLimit)
            writer.writeLayers(capacity.share)
            writer.writeVarint(capacity.isStored.count)
            writer.writeBits(capacity.isStored)
        case .holdLayers(let layers, let model, let purpose):
            writer.write(model)
            writer.writeLayers(layers)
            writer.write(purpose.rawValue)
        case .ownerLayers(let all):
            writer.writeVarint(all.count)
            for each in all {
                each.holding.write(into: &writer)
                writer.write(each.state.rawValue)
            }
        case .keepModel(let model, let seconds):
            writer.write(model)
            writer.writeVarint(seconds)
        case .loadedRanges(let ranges):
            writer.writeVarint(ranges.count)
            for range in ranges {
                writer.write(range.model)
                writer.writeLayers(range.layers)
                writer.write(range.reason.rawValue)
            }
        }
    }

    init(_ kind: MessageKind?, from reader: inout ByteReader) throws(WireError) {
        switch kind {
        case .askCapacity: self = .askCapacity(try reader.read32(Digest.self))
        case .capacity:
            var capacity = Capacity(for: try reader.read32(Digest.self))
            for amount in Self.amounts { capacity[keyPath: amount] = try reader.readAmount() }
            capacity.layerLimit = try reader.readCount(limit: Limits.layerCount)
            capacity.share = try reader.readLayers()
            capacity.isStored = try reader.readBits(try reader.readCount(limit: Limits.layerCount))
            self = .capacity(capacity)
        case .holdLayers:
            let (model, layers) = (try reader.read32(Digest.self), try reader.readLayers())
            guard let purpose = Purpose(rawValue: try reader.readUInt8()) else { throw .invalid }
            self = .holdLayers(layers, of: model, purpose)
        case .ownerLayers:
            var all: [OwnerHolding] = []
            for _ in 0..<(try reader.readCount(limit: Limits.modelsPerNode + 1)) {
                let holding = try Holding(from: &reader)
                let state = OwnerHolding.State(rawValue: try reader.readUInt8())
                all.append(OwnerHolding(holding, state ?? .declined))
            }
            self = .ownerLayers(all)
        case .keepModel:
            let model = try reader.read32(Digest.self)
            self = .keepModel(model, seconds: try reader.readCount(limit: Self.keepSecondsMaximum))
        case .loadedRanges:
            var ranges: [LoadedRange] = []
            for _ in 0..<(try reader.readCount(limit: 2 * Limits.modelsPerNode)) {
                let model = try reader.read32(Digest.self)
                let layers = try reader.readLayers()
                guard let reason = ClaimReason(rawValue: try reader.readUInt8()) else { continue }
                ranges.append(LoadedRange(model: model, layers: layers, reason: reason))
            }
            self = .loadedRanges(ranges)
        default: throw .invalid
        }
    }
}

/// Layers that a node has been asked to load for its owner alone.
public struct OwnerHolding: Hashable, Sendable {
    /// What has become of them.
    public enum State: UInt8, Sendable {
        case loading, ready
        /// The client may load them itself.
        case declined
        /// The computer as a whole has no memory for them.
        case noMemory
    }

    public var holding: Holding
    public var state: State

    public init(_ holding: Holding, _ state: State) {
        (self.holding, self.state) = (holding, state)
    }

    /// A refusal, which lists no layers.
    public init(refusing model: Digest, _ state: State) {
        self.init(
            Holding(model: model, layers: LayerRange(0, 0), layerCount: 0, hasEnds: false), state)
    }
}
