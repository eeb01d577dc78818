public import Circle
import Gossip
import Identity
import Pieces
public import Primitives
import Sessions
import Trust
import Wire

/// Lets every computer of a circle list the models of all, and delete one everywhere.
extension Node {
    // MARK: driver interface, as a node

    /// Restores what an earlier run knew of the circle's other nodes.
    public mutating func restore(_ saved: InventoryTable, at now: Instant) {
        stock.table = saved
        host(at: now) { $0.updateStoredLayers(given: $1) }
        for inventory in saved.inventories {
            circle.recall(CircleMember(id: inventory.node, name: inventory.name), at: now)
            sessions.admission?.members?.remember(
                inventory.node, name: inventory.name, node: inventory.node, seenAt: inventory.seenAt
            )
        }
    }

    /// Tells the node what its store holds. Other processes add and remove models there too.
    public mutating func setInventory(
        _ inventory: Inventory, at now: Instant, into outbox: inout Outbox
    ) {
        let before = exchange(&stock.own, with: inventory)
        guard before?.copies != inventory.copies || before?.isWritable != inventory.isWritable
        else { return }
        for old in before?.copies ?? [] {
            let (new, entry) = (inventory.copy(of: old.model), catalog[old.model])
            if new == nil, inventory.isWritable, entry?.isShared != false || old.isImported {
                forget(deleted: old.model, at: now)
            } else if let entry, let new, new.hasPiece != old.hasPiece {
                let (pieces, hasNews) = catalog.pieces(of: entry, given: new)
                if pieces != entry.pieces {
                    apply(catalog.piecesFound(pieces, of: new.model), at: now)
                }
                if hasNews { emit(.storeManifest(entry.manifest)) }
            }
        }
        for node in circle.connectedNodes { shareInventory(with: node) }
        emit(event: .inventoriesChanged)
        settle(at: now, into: &outbox)
    }

    // MARK: driver interface, as a client

    /// The chat models that running nodes store, and whose manifests this one lacks.
    public var unknownModels: [(model: Digest, node: NodeID)] {
        inventories.filter { isRunning($0.node) }.flatMap(\.chatModels).filter {
            manifest($0.model) == nil
        }
    }

    /// The known inventories of the circle's nodes, including those that have left.
    public var inventories: [Inventory] {
        (ownInventory.map { [$0] } ?? []) + stock.table.inventories
    }

    /// The last known inventories of a household's former members.
    public var departedInventories: [Inventory] {
        stock.table.departed + stock.table.inventories.filter { hasDeparted($0.node) }
    }

    /// The other nodes that are known to be in the circle, whether or not they are running.
    public var circleMembers: [CircleMember] {
        admission?.nodes(in: circle, own: id) { certificate(of: $0)?.member } ?? circle.members
    }

    public var isInFleet: Bool { circle.settings.key == .fleet }

    /// Asks the circle's running nodes for their inventories, unless it just did.
    public mutating func askInventories(at now: Instant, into outbox: inout Outbox) {
        for node in stock.ask(stocktakers, at: now) {
            circle.send(.askInventory, to: node, into: &outgoing)
        }
        settle(at: now, into: &outbox)
    }

    /// Whether some running node is yet to answer `askInventories`.
    public func awaitsInventories(at now: Instant) -> Bool {
        stocktakers.contains { stock.isAwaited($0, at: now) }
    }

    /// Whether a node that gossip still lists has failed to answer `askInventories`.
    public func isSilent(_ node: NodeID, at now: Instant) -> Bool {
        circle.member(node)?.hasInventory == true && stock.isSilent(node, at: now)
    }

    /// Asks the circle to delete a model: the running nodes now, and the others when they return.
    public mutating func askToDelete(_ model: Digest, at now: Instant, into outbox: inout Outbox) {
        let running = stocktakers.filter { !isSilent($0, at: now) }
        let later = stock.deletions(of: model, in: inventories, except: running)
        for node in running {
            let deletions = [Deletion(of: model, on: node)] + later
            circle.send(.deleteModel(deletions), to: node, into: &outgoing)
        }
        settle(at: now, into: &outbox)
    }

    public mutating func ask(
        _ node: NodeID, toPause isPaused: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        circle.send(.setPause(isPaused), to: node, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// The running nodes that may have an inventory. A large circle is not worth dialing.
    private var stocktakers: [NodeID] {
        let nodes = gossip.known.keys.filter { node in
            let mayHaveCircle = isInFleet && gossip.known[node]?.signed.record.software != nil
            return isRunning(node) && circle.member(node)?.hasInventory ?? mayHaveCircle
        }
        guard nodes.count > Limits.inventoryNodeCount else { return nodes }
        return Array(nodes.filter { sessions.isEstablished($0) }.prefix(Limits.inventoryNodeCount))
    }

    private func isRunning(_ node: NodeID) -> Bool {
        gossip.known[node].map { $0.signed.state.presence != .leaving } ?? false
    }

    // MARK: messages

    /// The store's contents, with what only the node knows: permissions, downloads and speeds.
    private var ownInventory: Inventory? {
        guard var inventory = stock.inventory(memoryMebibytes: ownState.memoryMebibytes) else {
            return nil
        }
        (inventory.name, inventory.isPausable) = (circle.settings.name, permits(.pause, by: id))
        inventory.copies = inventory.copies.map { stored in
            var copy = catalog.addingProgress(to: stored) { pieceCore.missingChunkCount(of: $0) }
            copy.isDeletable = permits(.deleteModel(isImported: copy.isImported), by: id)
            return copy
        }
        return inventory
    }

    mutating func shareInventory(with node: NodeID) {
        guard circle.members.count < Limits.inventoryNodeCount, let ownInventory else { return }
        send([ownInventory], to: node)
    }

    private mutating func send(_ inventories: [Inventory], to peer: NodeID) {
        let knowsWaking = knownRecord(of: peer)?.capabilities.contains(.wakeOnLAN) == true
        let readable = knowsWaking ? inventories : inventories.map(\.withoutWakeTarget)
        circle.send(.inventories(readable), to: peer, into: &outgoing)
    }

    mutating func sendInventories(to client: NodeID) {
        let running = inventories.map(\.node).filter { isRunning($0) && $0 != id }
        send(stock.reply(to: client, from: inventories, running: running), to: client)
    }

    mutating func receive(_ inventories: [Inventory], from peer: NodeID, at now: Instant) {
        let speakers = inventories.map(\.node).filter { isRunning($0) && !isSilent($0, at: now) }
        let (due, hasChanged) = stock.take(inventories, from: peer, speakers: speakers)
        for deletion in due { circle.send(.deleteModel([deletion]), to: peer, into: &outgoing) }
        if hasChanged {
            host(at: now) { $0.updateStoredLayers(given: $1) }
            saveInventories()
        }
    }

    mutating func receive(_ deletions: [Deletion], from peer: NodeID, at now: Instant) {
        guard !isTransient, !isCrowded else { return }
        for deletion in deletions where deletion.node != id { stock.table.keep(deletion) }
        saveInventories()
        guard let deletion = deletions.first(where: { $0.node == id }) else { return }
        let copy = stock.own?.copy(of: deletion.model)
        guard deletion.stamp == 0 || deletion.stamp == copy?.stamp,
            permits(.deleteModel(isImported: copy?.isImported ?? true), by: peer)
        else { return }
        if let copy { note(ofPeer: .deleted(model: copy.name), at: now) }
        stock.noteDeletion(of: deletion.model, at: now)
        forget(deleted: deletion.model, at: now)
        emit(.deleteModel(deletion.model))
    }

    /// Drops everything that the node has in memory of a model that is no longer stored.
    mutating func forget(deleted model: Digest, at now: Instant) {
        if !isTransient { circle.forgetModel(model) }
        upkeep.manifests = []
        host(at: now) {
            $0.stopServing(model, given: $1)
            $0.endStandIn(for: model, given: $1)
            $0.endOwnerClaim(on: model)
        }
        endGroups(of: model)
        apply(catalog.delete(model), at: now)
        pieceCore.withdraw(manifest: model)
    }

    /// Notes which nodes of the circle are running, and forgets those that will not return.
    mutating func reviewInventories(at now: Instant) {
        var reviewed = stock
        let (gone, hasChanged) = reviewed.review(
            notesDepartures: memberList != nil, isRunning: { isRunning($0) },
            hasDeparted: { hasDeparted($0) })
        stock = reviewed
        guard stock.own != nil else { return }
        for node in gone { circle.forgetMember(node) }
        if hasChanged || !circle.members.isEmpty && stock.takeSaveTurn(at: now) {
            saveInventories()
        }
    }

    private mutating func saveInventories() {
        guard !isTransient, !isCrowded else { return }
        emit(.keepInventories(stock.table))
        emit(event: .inventoriesChanged)
    }
}
