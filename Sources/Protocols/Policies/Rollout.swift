public import Primitives

/// The rules in a fleet's policy: the current ones for a percentage of the nodes, and the previous
/// ones for the other nodes and for a rollback.
public struct Rollout: Hashable, Sendable {
    public var current: NodeRules
    public var previous: NodeRules
    /// The share of a fleet's nodes that follow the current rules, from 0 to 100.
    public var percent: Int

    public init(
        current: NodeRules = NodeRules(), previous: NodeRules = NodeRules(), percent: Int = 100
    ) {
        (self.current, self.previous, self.percent) = (current, previous, percent)
    }

    /// Whether a node follows a policy's current rules. The choice depends only on the node's ID,
    /// so raising the percentage never moves a node back.
    public func includes(_ node: NodeID) -> Bool {
        let bytes = node.bytes
        return (Int(bytes[30]) | Int(bytes[31]) << 8) % 100 < percent
    }

    public func rules(for node: NodeID) -> NodeRules { includes(node) ? current : previous }

    /// The rollout with which a fleet moves on to the given rules. The nodes that are left out
    /// follow the last rules that were rolled out completely.
    public func advanced(to rules: NodeRules, percent: Int) -> Rollout {
        let isSettled = self.percent == 100 && rules != current
        return Rollout(current: rules, previous: isSettled ? current : previous, percent: percent)
    }

    /// The rollout that returns all of a fleet's nodes to the previous rules.
    public var rolledBack: Rollout { Rollout(current: previous, previous: current) }

    /// Decodes the rules of a signed policy. No bytes at all mean no rules.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        self.init()
        guard !bytes.isEmpty else { return }
        var reader = ByteReader(bytes)
        percent = Int(try reader.readUInt8())
        guard percent <= 100 else { throw .invalid }
        current = try NodeRules(decoding: try reader.readBlob(limit: bytes.count))
        previous = try NodeRules(decoding: try reader.readBlob(limit: bytes.count))
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(percent))
        writer.writeBlob(current.encoded)
        writer.writeBlob(previous.encoded)
        return writer.bytes
    }
}
