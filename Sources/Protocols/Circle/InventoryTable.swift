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

    /// The inventories of the circle's nodes, without the copies that are to be deleted.
    public var inventories: [Inventory] { remaining.filter { !$0.hasDeparted } }

    /// The same for the nodes that have taken a model's only copy out of a household.
    public var departed: [Inventory] { remaining.filter(\.hasDeparted) }

    private var remaining: [Inventory] {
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

    /// Reduces the inventories of a household's former members to the models that went with them,
    /// and returns the nodes that have newly departed. An inventory that has become empty stays,
    /// so that clients learn of that.
    ///
    /// - Parameter own: The copies on this computer.
    public mutating func noteDepartures(own: [ModelCopy], where hasDeparted: (NodeID) -> Bool)
        -> [NodeID]
    {
        let all = remaining
        guard all.contains(where: { $0.hasDeparted || hasDeparted($0.node) }) else { return [] }
        let kept = own + all.filter { !hasDeparted($0.node) }.flatMap(\.copies)
        let before = own + all.flatMap(\.copies)
        for var inventory in all {
            let wasDeparted = exchange(&inventory.hasDeparted, with: hasDeparted(inventory.node))
            guard wasDeparted || inventory.hasDeparted,
                let index = reported.firstIndex(where: { $0.node == inventory.node })
            else { continue }
            // A computer that comes back must not be told to delete what the fleet has given up.
            deletions.removeAll { $0.node == inventory.node }
            if inventory.hasDeparted {
                inventory.copies.removeAll {
                    !$0.isIrreplaceable(by: kept) || !wasDeparted && !$0.isComplete(among: before)
                }
            }
            reported[index] = inventory
            if !wasDeparted, inventory.copies.isEmpty { reported.remove(at: index) }
        }
        return all.filter { !$0.hasDeparted && hasDeparted($0.node) }.map(\.node)
    }

    /// Notes which nodes are running, and removes and returns those that are revoked or long gone.
    public mutating func review(
        atUnixSeconds now: UInt64, isRunning: (NodeID) -> Bool, isRevoked: (NodeID) -> Bool
    ) -> [NodeID] {
        for index in reported.indices where isRunning(reported[index].node) {
            reported[index].seenAt = now
        }
        let gone = reported.filter {
            isRevoked($0.node) && !$0.hasDeparted
                || $0.seenAt + Limits.inventoryLifetimeSeconds < now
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
