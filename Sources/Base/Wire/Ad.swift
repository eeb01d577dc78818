public import Identity
public import Primitives

/// A provider record: a node's signed, expiring statement that it holds a range of a model's
/// layers. It is stored in the DHT under its topics, so that holders can be found outside a node's
/// neighborhood.
public struct Ad: Hashable, Sendable {
    public let record: NodeRecord
    /// A provider record's sequence number. A record with a higher one replaces the same node's
    /// earlier record for the model.
    public let sequence: UInt64
    /// How long a provider record is valid after its creation, in seconds.
    public let lifetimeSeconds: UInt32
    public let holding: Holding
    /// The whole provider record in wire format, including the signature.
    public let encoded: [UInt8]

    public init(
        holding: Holding, sequence: UInt64, lifetimeSeconds: UInt32, record: NodeRecord,
        keys: NodeKeys
    ) {
        precondition(record.id == keys.id)
        self.record = record
        self.sequence = sequence
        self.lifetimeSeconds = lifetimeSeconds
        self.holding = holding
        var writer = ByteWriter(reserving: Limits.adByteCount)
        writer.write(record)
        writer.write(sequence)
        writer.write(lifetimeSeconds)
        holding.write(into: &writer)
        writer.write(keys.sign(writer.bytes).bytes)
        encoded = writer.bytes
    }

    /// Decodes a provider record without verifying its signatures. Use `isAuthentic` for that.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Limits.adByteCount else { throw .overLimit }
        var reader = ByteReader(bytes)
        record = try reader.readRecord()
        sequence = try reader.readUInt64()
        lifetimeSeconds = try reader.readUInt32()
        holding = try Holding(from: &reader)
        guard reader.remaining == 64 else { throw reader.remaining < 64 ? .truncated : .trailing }
        encoded = bytes
    }

    /// Verifies a provider record: the node record in it must be authentic, and that node must have
    /// signed it.
    public func isAuthentic(suite: CryptoSuite, puzzleBitCount: Int) -> Bool {
        record.isAuthentic(suite: suite, puzzleBitCount: puzzleBitCount)
            && suite.verify(
                Signature(Array(encoded.suffix(64))), of: Array(encoded.dropLast(64)),
                by: record.signingKey)
    }
}

/// Derives the DHT keys under which provider records are stored. They share the key space of node
/// IDs.
public enum Topic {
    /// The number of consecutive layers that share one DHT topic (key). A provider record is stored
    /// under every such block that its layer range overlaps.
    public static let layersPerBlock = 8

    public static func layers(of model: Digest, block: Int) -> NodeID {
        NodeID(Digest.of(model, block, for: .layerTopic).raw)
    }

    /// The topic under which a fleet's gateways announce themselves: that of no model's layers.
    public static let gateways = layers(of: Digest(.zero), block: 0)

    /// The DHT key (topic) for looking up a model's provider records by the model's name.
    public static func name(_ name: String) -> NodeID {
        NodeID(Digest.of(Array(name.utf8), for: .nameTopic).raw)
    }

    /// A block of a model's consecutive layers whose provider records are stored under one DHT key
    /// (topic).
    public struct Block: Hashable, Sendable {
        public let model: Digest
        public let number: Int

        /// The layers that a node holds within one DHT topic's block of layers, as offsets from the
        /// block's start. Empty if the node's layers are of another model.
        public func places(of holding: Holding) -> Range<Int> {
            let first = number * layersPerBlock
            guard holding.model == model else { return 0..<0 }
            let lower = min(max(holding.layers.lower - first, 0), layersPerBlock)
            let upper = min(max(holding.layers.upper - first, 0), layersPerBlock)
            return lower..<max(lower, upper)
        }
    }

    /// Returns the block of layers that the DHT key `topic` stands for, among the blocks that a
    /// node's layer range overlaps, or nil if there is none.
    public static func block(of topic: NodeID, among holding: Holding) -> Block? {
        guard !holding.layers.isEmpty else { return nil }
        let last = (holding.layers.upper - 1) / layersPerBlock
        return (holding.layers.lower / layersPerBlock...last)
            .first { layers(of: holding.model, block: $0) == topic }
            .map { Block(model: holding.model, number: $0) }
    }

    /// Returns the DHT keys (topics) under which a node publishes a range of layers that it holds:
    /// one for each block of layers that the range overlaps, in order.
    public static func layers(of holding: Holding) -> [NodeID] {
        guard !holding.layers.isEmpty else { return [] }
        let last = (holding.layers.upper - 1) / layersPerBlock
        return (holding.layers.lower / layersPerBlock...last).map {
            layers(of: holding.model, block: $0)
        }
    }
}
