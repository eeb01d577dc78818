public import Primitives

/// The rules in a fleet's policy: the current ones for a percentage of the nodes, and the previous
/// ones for the other nodes and for a rollback.
public struct Rollout: Hashable, Sendable {
    public var current: NodeRules
    public var previous: NodeRules
    /// The share of a fleet's nodes that follow the current rules, from 0 to 100.
    public var percent: Int
    /// Nil while rendezvous is off. It applies to all nodes, and outlasts a rollback.
    public var rendezvousSecret: Bytes32?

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
        var next = self
        (next.current, next.previous, next.percent) = (
            rules, isSettled ? current : previous, percent
        )
        return next
    }

    /// The rollout that returns all of a fleet's nodes to the previous rules.
    public var rolledBack: Rollout {
        var next = self
        (next.current, next.previous, next.percent) = (previous, current, 100)
        return next
    }

    /// Decodes the rules of a signed policy. No bytes at all mean no rules.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        self.init()
        guard !bytes.isEmpty else { return }
        var reader = ByteReader(bytes)
        percent = Int(try reader.readUInt8())
        guard percent <= 100 else { throw .invalid }
        var rules = ByteReader(try reader.readBlob(limit: bytes.count))
        current = try NodeRules(from: &rules)
        if let secret = try? rules.readBlob(limit: 32), secret.count == 32 {
            rendezvousSecret = Bytes32(secret)
        }
        rules = ByteReader(try reader.readBlob(limit: bytes.count))
        previous = try NodeRules(from: &rules)
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(percent))
        writer.writeBlob(current.encoded + (rendezvousSecret.map { [32] + $0.bytes } ?? []))
        writer.writeBlob(previous.encoded)
        return writer.bytes
    }
}
