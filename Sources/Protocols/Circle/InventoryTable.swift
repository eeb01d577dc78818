public import Primitives

/// The inventories of a circle's other nodes, and the deletions that those have yet to carry out.
/// A node saves it across restarts, so that it can speak for computers that are off.
public struct InventoryTable: Hashable, Sendable {
    /// The inventories as they were reported, least recently updated first.
    private var reported: [Inventory] = []
    private var deletions: [Deletion] = []
    /// Identifies the swarm and circle that the table belongs to, so that no other inherits it.
    public let circle: Digest

    public init(circle: Digest = Digest(.zero)) { self.circle = circle }

    /// The inventories without the copies that are to be deleted.
    public var inventories: [Inventory] {
        reported.map { inventory in
            let doomed = deletions.filter { $0.node == inventory.node }.map(\.model)
            var rest = inventory
            rest.copies.removeAll { doomed.contains($0.model) }
            return rest
        }
    }

    /// Records an inventory, and returns the deletions that its node still has to carry out.
    ///
    /// - Parameter isFirstHand: Whether the node itself sent it. If not, it may be outdated.
    public mutating func update(_ inventory: Inventory, isFirstHand: Bool) -> [Deletion] {
        let known = reported.first { $0.node == inventory.node }
        guard isFirstHand || inventory.takenAt >= known?.takenAt ?? 0 else { return [] }
        reported = (reported.filter { $0.node != inventory.node } + [inventory])
            .suffix(Limits.inventoryNodeCount)
        deletions = deletions.filter(isOutstanding)
        return deletions.filter { $0.node == inventory.node }
    }

    /// Keeps a deletion until its node reports that the copy is gone.
    public mutating func keep(_ deletion: Deletion) {
        if isOutstanding(deletion), !deletions.contains(deletion) { deletions.append(deletion) }
    }

    public func awaitsDeletion(on node: NodeID) -> Bool { deletions.contains { $0.node == node } }

    private func isOutstanding(_ deletion: Deletion) -> Bool {
        let copy = reported.first { $0.node == deletion.node }?.copy(of: deletion.model)
        return copy?.stamp == deletion.stamp && copy?.isDeletable == true
    }

    /// Notes which nodes are running, and removes and returns those that are revoked or long gone.
    public mutating func review(
        atUnixSeconds now: UInt64, isRunning: (NodeID) -> Bool, isRevoked: (NodeID) -> Bool
    ) -> [NodeID] {
        for index in reported.indices where isRunning(reported[index].node) {
            reported[index].seenAt = now
        }
        let gone = reported.filter {
            isRevoked($0.node) || $0.seenAt + Limits.inventoryLifetimeSeconds < now
        }.map(\.node)
        reported.removeAll { gone.contains($0.node) }
        deletions.removeAll { gone.contains($0.node) }
        return gone
    }

    // MARK: storage

    private static let format: UInt8 = 1

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.format)
        writer.write(circle)
        writer.writeVarint(reported.count)
        for inventory in reported { inventory.write(into: &writer) }
        for deletion in deletions { deletion.write(into: &writer) }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == Self.format else { throw .invalid }
        circle = try reader.read32(Digest.self)
        for _ in 0..<(try reader.readCount(limit: Limits.inventoryNodeCount)) {
            reported.append(try Inventory(from: &reader))
        }
        while !reader.isAtEnd { keep(try Deletion(from: &reader)) }
    }
}
