public import Primitives
public import Wire

/// What a node reports about itself to its fleet: the policy that it follows, the layers that it
/// holds, and its work since it started.
public struct MemberStatus: Hashable, Sendable {
    /// The loaded layers of a model that a node serves.
    public struct Model: Hashable, Sendable {
        public var digest: Digest
        /// The name of a served model, or empty while the node is still looking for its manifest.
        public var name: String
        public var layers: LayerRange

        public init(_ digest: Digest, name: String, layers: LayerRange) {
            (self.digest, self.name, self.layers) = (digest, name, layers)
        }
    }

    public var name = ""
    public var presence = Presence.idle
    /// The sequence number of the fleet policy that a node obeys, or 0 if it has none.
    public var policySequence: UInt64 = 0
    /// Whether a staged rollout has left a node on the previous rules of its fleet's policy.
    public var followsPreviousRules = false
    public var overrides: OwnerOverrides = []
    /// A node's work for others since it started, in thousandths of a unit.
    public var milliunits: UInt64 = 0
    public var tokenCount: UInt64 = 0
    public var requestCount: UInt64 = 0
    /// The stages and steps that a node has refused since it started, plus the stages that expired.
    public var failureCount: UInt64 = 0
    public var models: [Model] = []
    /// The peers whose keys the node has seen in use on two computers at once.
    public var clonedNodes: [NodeID] = []
    /// The sequence number of the newest revocation list that the node has, or 0 if it names none.
    public var revocationSequence: UInt64 = 0

    public init() {}

    /// Decodes a node's status. Trailing bytes are ignored, so that later versions can add fields.
    init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        name = try reader.readName()
        guard let presence = Presence(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.presence = presence
        policySequence = try reader.readVarint()
        followsPreviousRules = try reader.readUInt8() != 0
        overrides = OwnerOverrides(rawValue: try reader.readUInt8())
        (milliunits, tokenCount) = (try reader.readVarint(), try reader.readVarint())
        (requestCount, failureCount) = (try reader.readVarint(), try reader.readVarint())
        for _ in 0..<(try reader.readCount(limit: 2 * Limits.modelsPerNode)) {
            let (digest, name) = (try reader.read32(Digest.self), try reader.readName())
            let (lower, upper) = (Int(try reader.readUInt16()), Int(try reader.readUInt16()))
            guard lower <= upper, upper <= Limits.layerCount else { throw .invalid }
            models.append(Model(digest, name: name, layers: LayerRange(lower, upper)))
        }
        guard let count = try? reader.readCount(limit: Limits.clonedNodeCount) else { return }
        for _ in 0..<count {
            guard let node = try? reader.read32(NodeID.self) else { return }
            clonedNodes.append(node)
        }
        revocationSequence = (try? reader.readVarint()) ?? 0
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.writeString(name)
        writer.write(presence.rawValue)
        writer.writeVarint(policySequence)
        writer.write(UInt8(followsPreviousRules ? 1 : 0))
        writer.write(overrides.rawValue)
        for count in [milliunits, tokenCount, requestCount, failureCount] {
            writer.writeVarint(count)
        }
        writer.writeVarint(models.count)
        for model in models {
            writer.write(model.digest)
            writer.writeString(model.name)
            writer.write(UInt16(model.layers.lower))
            writer.write(UInt16(model.layers.upper))
        }
        if !clonedNodes.isEmpty || revocationSequence > 0 { writer.writeVarint(clonedNodes.count) }
        for node in clonedNodes { writer.write(node) }
        if revocationSequence > 0 { writer.writeVarint(revocationSequence) }
        return writer.bytes
    }
}

/// The parts of a fleet's policy for which a node's own, stricter settings apply.
public struct OwnerOverrides: OptionSet, Hashable, Sendable {
    public static let models = OwnerOverrides(rawValue: 1 << 0)
    public static let hours = OwnerOverrides(rawValue: 1 << 1)
    public static let memory = OwnerOverrides(rawValue: 1 << 2)
    public static let threads = OwnerOverrides(rawValue: 1 << 3)
    public static let dailyTraffic = OwnerOverrides(rawValue: 1 << 4)

    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Finds the settings of a node's owner that restrict the node more than its fleet's rules do.
    /// A memory or thread limit counts only if the fleet has one, because every node has both.
    ///
    /// - Parameter takesModels: Whether the owner lets the fleet choose the node's models.
    public init(owner: NodeRules, takesModels: Bool, fleet: NodeRules) {
        self = []
        if !takesModels, !fleet.models.isEmpty { insert(.models) }
        if !owner.hours.isEmpty, owner.hours != fleet.hours { insert(.hours) }
        if owner.memoryByteLimit ?? .max < fleet.memoryByteLimit ?? 0 { insert(.memory) }
        if owner.threadLimit ?? .max < fleet.threadLimit ?? 0 { insert(.threads) }
        if owner.dailyByteLimit ?? .max < fleet.dailyByteLimit ?? .max { insert(.dailyTraffic) }
    }
}

extension ByteReader {
    fileprivate mutating func readName() throws(WireError) -> String {
        let name = try readString(limit: Limits.statusNameByteCount)
        guard name.isPlain else { throw .invalid }
        return name
    }
}
