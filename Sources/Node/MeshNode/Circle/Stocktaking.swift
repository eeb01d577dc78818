import Circle
import Primitives

/// What a node or client knows of the model stores in its circle, and whom it is waiting for.
struct Stocktaking: Sendable {
    /// The least time between two requests for one node's inventory.
    private static let askInterval = Interval.milliseconds(400)
    /// How long a node may take to send its inventory before it counts as offline.
    private static let answerTime = Interval.seconds(4)
    /// How often the table is saved only to record when its nodes were last seen.
    private static let saveInterval = Interval.hours(1)
    /// How long the requests that were waiting for a deleted model may go on asking for it.
    private static let afterDeletionTime = Interval.minutes(1)

    /// The contents of this node's store, once the driver has reported them.
    var own: Inventory?
    var wakeTarget: WakeTarget?
    var table = InventoryTable()
    var unixSeconds: UInt64 = 0
    private var asked = OrderedTable<NodeID, (at: Instant, unansweredSince: Instant?)>()
    /// The clients that have asked this node most recently.
    private var askers: [NodeID] = []
    private var nextSave = Instant.origin
    /// The models that members have had deleted lately, with the stamps of their copies then.
    private var deletions: [(model: Digest, stamps: [UInt64], until: Instant)] = []

    mutating func noteDeletion(of model: Digest, at now: Instant) {
        let deletion = (model, copies(of: model).map(\.stamp), now + Self.afterDeletionTime)
        deletions = (deletions + [deletion]).suffix(Limits.modelsPerNode)
    }

    /// Whether a model was deleted a moment ago, and nobody has stored it again.
    func isJustDeleted(_ model: Digest, at now: Instant) -> Bool {
        guard let last = deletions.last(where: { $0.model == model }), now < last.until else {
            return false
        }
        return !copies(of: model).contains {
            $0.hasPiece.contains(true) && !last.stamps.contains($0.stamp)
        }
    }

    private func copies(of model: Digest) -> [ModelCopy] {
        (table.inventories + [own].compactMap(\.self)).compactMap { $0.copy(of: model) }
    }

    /// Returns those of the given nodes that are due to be asked, and stops waiting for all others.
    mutating func ask(_ nodes: [NodeID], at now: Instant) -> [NodeID] {
        asked.removeAll { node, _ in !nodes.contains(node) }
        let due = nodes.filter { node in asked[node].map { $0.at + Self.askInterval <= now } ?? true
        }
        for node in due { asked[node] = (now, asked[node]?.unansweredSince ?? now) }
        return due
    }

    /// Takes a peer's reply. Returns the deletions that await the peer, and whether its store has
    /// changed.
    ///
    /// - Parameter speakers: The nodes that can be asked themselves, and of which hearsay counts
    ///   only until they have answered.
    mutating func take(_ inventories: [Inventory], from peer: NodeID, speakers: [NodeID])
        -> (due: [Deletion], hasChanged: Bool)
    {
        asked.update(peer) { $0.unansweredSince = nil }
        let before = table.inventories
        var due: [Deletion] = []
        for var inventory in inventories {
            let isFirstHand = inventory.node == peer
            guard
                isFirstHand || !speakers.contains(inventory.node)
                    || !before.contains(where: { $0.node == inventory.node })
            else { continue }
            if isFirstHand { inventory.seenAt = unixSeconds }
            due += table.update(inventory, isFirstHand: isFirstHand)
        }
        let (old, new) = (before.first { $0.node == peer }, inventories.first)
        return (
            due,
            old?.copies != new?.copies || old?.name != new?.name
                || old?.wakeTarget != new?.wakeTarget
        )
    }

    /// Whether a node is yet to send its inventory, and still has time to.
    func isAwaited(_ node: NodeID, at now: Instant) -> Bool {
        guard let request = asked[node] else { return true }
        return request.unansweredSince != nil && !isSilent(node, at: now)
    }

    func isSilent(_ node: NodeID, at now: Instant) -> Bool {
        asked[node]?.unansweredSince.map { $0 + Self.answerTime <= now } ?? false
    }

    /// The inventories to send to a client, which asks the other running nodes itself. A node that
    /// has just crashed still counts as running, so the first reply lists all.
    mutating func reply(to client: NodeID, from inventories: [Inventory], running: [NodeID])
        -> [Inventory]
    {
        let isFirst = !askers.contains(client)
        if isFirst { askers = (askers + [client]).suffix(Limits.inventoryNodeCount) }
        return inventories.filter {
            isFirst || !running.contains($0.node) || table.awaitsDeletion(on: $0.node)
        } + table.departed
    }

    /// The present contents of this node's store, and how to wake its computer.
    func inventory(memoryMebibytes: some BinaryInteger) -> Inventory? {
        guard var inventory = own else { return nil }
        (inventory.takenAt, inventory.seenAt) = (unixSeconds, unixSeconds)
        if let wakeTarget {
            inventory.wakeTarget = wakeTarget
            inventory.wakeMemoryMebibytes = UInt64(memoryMebibytes)
        }
        return inventory
    }

    /// What deletes a model on the computers that are not running now, departed ones included.
    func deletions(of model: Digest, in inventories: [Inventory], except running: [NodeID])
        -> [Deletion]
    {
        (inventories + table.departed).filter { !running.contains($0.node) }
            .compactMap { $0.deletion(of: model) }
    }

    /// Forgets the nodes that will not return. Returns them, and whether the table needs saving.
    mutating func review(
        notesDepartures: Bool, isRunning: (NodeID) -> Bool, hasDeparted: (NodeID) -> Bool
    ) -> (gone: [NodeID], hasChanged: Bool) {
        let before = table.departed.map(\.copies)
        var gone: [NodeID] = []
        if notesDepartures {
            gone = table.noteDepartures(own: own?.copies ?? []) { hasDeparted($0) }
        }
        if own != nil {
            gone += table.review(
                atUnixSeconds: unixSeconds, isRunning: isRunning, isRevoked: hasDeparted)
        }
        return (gone, !gone.isEmpty || table.departed.map(\.copies) != before)
    }

    mutating func takeSaveTurn(at now: Instant) -> Bool {
        guard nextSave <= now else { return false }
        nextSave = now + Self.saveInterval
        return true
    }
}

extension Inventory {
    var chatModels: [(model: Digest, node: NodeID)] {
        copies.filter { $0.kind == .chat }.map { ($0.model, node) }
    }

    var withoutWakeTarget: Inventory {
        var plain = self
        plain.wakeTarget = nil
        return plain
    }

    /// What deletes this computer's present copy of a model, or nil if it has none.
    func deletion(of model: Digest) -> Deletion? {
        copy(of: model).map { Deletion(of: model, on: node, stamp: $0.stamp) }
    }
}
