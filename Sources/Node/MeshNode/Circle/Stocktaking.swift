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

    mutating func answered(by node: NodeID) { asked.update(node) { $0.unansweredSince = nil } }

    /// Whether a node is yet to send its inventory, and still has time to.
    func isAwaited(_ node: NodeID, at now: Instant) -> Bool {
        guard let request = asked[node] else { return true }
        return request.unansweredSince != nil && !isSilent(node, at: now)
    }

    func isSilent(_ node: NodeID, at now: Instant) -> Bool {
        asked[node]?.unansweredSince.map { $0 + Self.answerTime <= now } ?? false
    }

    mutating func isNewAsker(_ client: NodeID) -> Bool {
        guard !askers.contains(client) else { return false }
        askers = (askers + [client]).suffix(Limits.inventoryNodeCount)
        return true
    }

    mutating func takeSaveTurn(at now: Instant) -> Bool {
        guard nextSave <= now else { return false }
        nextSave = now + Self.saveInterval
        return true
    }
}

extension Inventory {
    /// What deletes this computer's present copy of a model, or nil if it has none.
    func deletion(of model: Digest) -> Deletion? {
        copy(of: model).map { Deletion(of: model, on: node, stamp: $0.stamp) }
    }
}
