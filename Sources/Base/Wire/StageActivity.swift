public import Primitives

/// What a node tells an observer about one of its stages. Nothing in it is derived from the
/// request's entry or from its prompt. See "Activity" in Protocol.md.
public struct StageActivity: Hashable, Sendable {
    /// How a stage came into its chain.
    public enum Origin: UInt8, Sendable {
        case opening
        /// It replaced a stage that was lost.
        case failover
        /// Another stage handed over its KV cache.
        case migration
    }

    /// Counts the stages that the node has opened since it started.
    public var number: UInt64
    public var model: Digest
    public var layers: LayerRange
    /// The node that runs the following layers, unless that is the entry.
    public var next: NodeID?
    public var origin = Origin.opening
    public var hasEnded = false
    /// The tokens of the response that have passed through the stage.
    public var tokenCount = 0

    public init(number: UInt64, model: Digest, layers: LayerRange, next: NodeID? = nil) {
        (self.number, self.model, self.layers, self.next) = (number, model, layers, next)
    }

    /// The `activity` message that lists these stages.
    public static func encoded(_ stages: [StageActivity]) -> [UInt8] {
        precondition(stages.count <= Limits.activityStageCount)
        var writer = ByteWriter()
        writer.write(MessageKind.activity.rawValue)
        writer.writeVarint(stages.count)
        for stage in stages {
            writer.writeVarint(stage.number)
            writer.write(stage.model)
            for count in [stage.layers.lower, stage.layers.upper, stage.tokenCount] {
                writer.writeVarint(count)
            }
            writer.write(stage.origin.rawValue)
            writer.write(UInt8(stage.hasEnded ? 1 : 0) | (stage.next == nil ? 0 : 2))
            if let next = stage.next { writer.write(next) }
        }
        return writer.bytes
    }

    public static func decode(_ bytes: [UInt8]) throws(WireError) -> [StageActivity] {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == MessageKind.activity.rawValue else { throw .invalid }
        var stages: [StageActivity] = []
        for _ in 0..<(try reader.readCount(limit: Limits.activityStageCount)) {
            stages.append(try StageActivity(from: &reader))
        }
        try reader.finish()
        return stages
    }

    private init(from reader: inout ByteReader) throws(WireError) {
        (number, model) = (try reader.readVarint(), try reader.read32(Digest.self))
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        tokenCount = try reader.readCount(limit: Limits.positionCount)
        guard lower < upper, let origin = Origin(rawValue: try reader.readUInt8()) else {
            throw .invalid
        }
        let flags = try reader.readUInt8()
        (layers, self.origin, hasEnded) = (LayerRange(lower, upper), origin, flags & 1 != 0)
        if flags & 2 != 0 { next = try reader.read32(NodeID.self) }
    }
}

extension Limits {
    /// The most stages in an `activity` message. A node with more leaves out the running ones that
    /// it opened last.
    public static let activityStageCount = 128
    /// How many ended stages a node reports, and for how long after their last step.
    public static let endedStages = (count: 32, time: Interval.seconds(5))
}
