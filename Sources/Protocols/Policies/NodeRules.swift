public import Primitives

/// What a fleet's policy asks of a node: models to serve, working hours and resource limits.
public struct NodeRules: Hashable, Sendable {
    /// A model that a fleet's nodes serve.
    public struct Model: Hashable, Sendable {
        public var digest: Digest
        /// How many nodes of a neighborhood should hold each layer, or nil to follow the demand.
        public var replicaCount: Int?

        public init(_ digest: Digest, replicaCount: Int? = nil) {
            (self.digest, self.replicaCount) = (digest, replicaCount)
        }
    }

    /// A daily period of work, in minutes since a node's local midnight. It may span midnight.
    public struct Period: Hashable, Sendable {
        public var start: Int
        public var end: Int

        public init(start: Int, end: Int) { (self.start, self.end) = (start, end) }
    }

    public var models: [Model] = []
    /// The times of day at which a node works for others. Empty means always.
    public var hours: [Period] = []
    /// The most memory that a node uses for model weights, or nil for no limit.
    public var memoryByteLimit: UInt64?
    public var threadLimit: Int?
    /// The traffic per day after which a node stops working for others, or nil for no limit.
    public var dailyByteLimit: UInt64?

    public init() {}

    /// Decodes a node's rules. Other fields may follow them.
    init(from reader: inout ByteReader) throws(WireError) {
        for _ in 0..<(try reader.readCount(limit: Limits.modelsPerNode)) {
            let (digest, count) = (try reader.read32(Digest.self), Int(try reader.readUInt8()))
            guard count <= Limits.policyReplicaCount else { throw .overLimit }
            guard !models.contains(where: { $0.digest == digest }) else { throw .invalid }
            models.append(Model(digest, replicaCount: count == 0 ? nil : count))
        }
        for _ in 0..<(try reader.readCount(limit: Limits.policyPeriodCount)) {
            let (start, end) = (Int(try reader.readUInt16()), Int(try reader.readUInt16()))
            guard max(start, end) < 1_440 else { throw .invalid }
            hours.append(Period(start: start, end: end))
        }
        memoryByteLimit = try reader.readLimit()
        threadLimit = try reader.readLimit().map { Int($0) }
        dailyByteLimit = try reader.readLimit()
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.writeVarint(models.count)
        for model in models {
            writer.write(model.digest)
            writer.write(UInt8(model.replicaCount ?? 0))
        }
        writer.writeVarint(hours.count)
        for period in hours {
            writer.write(UInt16(period.start))
            writer.write(UInt16(period.end))
        }
        writer.writeVarint(memoryByteLimit ?? 0)
        writer.writeVarint(threadLimit ?? 0)
        writer.writeVarint(dailyByteLimit ?? 0)
        return writer.bytes
    }
}

extension ByteReader {
    /// Reads a resource limit of a fleet's policy, in which 0 means that there is none.
    fileprivate mutating func readLimit() throws(WireError) -> UInt64? {
        let limit = try readVarint()
        guard limit < 1 << 62 else { throw .overLimit }
        return limit == 0 ? nil : limit
    }
}
