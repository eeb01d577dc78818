public import Identity
public import Primitives

/// A provider record: a node's signed, expiring statement that it holds a range of a model's
/// layers. It is stored in the DHT under its topics, so that holders can be found outside a node's
/// neighborhood.
public struct Ad: Hashable, Sendable {
    public let record: NodeRecord
    /// A record with a higher sequence number replaces the same node's earlier record for the
    /// model.
    public let sequence: UInt64
    /// How long the record is valid after its creation.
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

    /// Whether the node record is authentic and its owner signed this provider record.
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
    /// Layers per topic. A provider record is stored under every block that its range overlaps.
    public static let layersPerBlock = 8

    public static func layers(of model: Digest, block: Int) -> NodeID {
        NodeID(Digest.of(model, block, for: .layerTopic).raw)
    }

    /// The topic for looking up a model by name.
    public static func name(_ name: String) -> NodeID {
        NodeID(Digest.of(Array(name.utf8), for: .nameTopic).raw)
    }

    /// The block of a model's layers that one topic covers.
    public struct Block: Hashable, Sendable {
        public let model: Digest
        public let number: Int

        /// The held layers as offsets within this block. Empty if the holding is for another model.
        public func places(of holding: Holding) -> Range<Int> {
            let first = number * layersPerBlock
            guard holding.model == model else { return 0..<0 }
            let lower = min(max(holding.layers.lower - first, 0), layersPerBlock)
            let upper = min(max(holding.layers.upper - first, 0), layersPerBlock)
            return lower..<max(lower, upper)
        }
    }

    /// Returns the block of `holding` that `topic` covers, or nil if there is none.
    public static func block(of topic: NodeID, among holding: Holding) -> Block? {
        guard !holding.layers.isEmpty else { return nil }
        let last = (holding.layers.upper - 1) / layersPerBlock
        return (holding.layers.lower / layersPerBlock...last)
            .first { layers(of: holding.model, block: $0) == topic }
            .map { Block(model: holding.model, number: $0) }
    }

    /// Returns the topics of all blocks that `holding` overlaps, in order.
    public static func layers(of holding: Holding) -> [NodeID] {
        guard !holding.layers.isEmpty else { return [] }
        let last = (holding.layers.upper - 1) / layersPerBlock
        return (holding.layers.lower / layersPerBlock...last).map {
            layers(of: holding.model, block: $0)
        }
    }
}
