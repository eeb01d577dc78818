import Circle
import MeshNode
import Pieces
import Policies
import Primitives
import Simulation
import TestNetwork
import Wire

/// What a driver tells its node every few seconds: its memory, its store and its hub's pieces.
extension ScenarioRun {
    func pull(_ model: PieceModel, on index: Int) {
        let name = model.signed.manifest.name
        let versions = Self.versions.first { $0[0].signed.manifest.name == name } ?? []
        let number = versions.firstIndex { $0.digest == model.digest } ?? 0
        var record = ModelRecord(of: model.digest, name: name)
        record.version = UInt64(number + 1)
        record.previous = number > 0 ? versions[number - 1].digest : nil
        hosts[index].store.pull(model)
        hosts[index].records[name] = record
    }

    func look() {
        for peer in nodes where peer.isUp {
            let host = hosts[peer.host]
            if peer === host.node { lookAtComputer(of: peer) }
            fetchFromHub(for: peer)
            traceFacts(of: peer)
        }
        schedule(after: .seconds(2)) { [unowned self] in look() }
    }

    private func lookAtComputer(of peer: ScenarioPeer) {
        let host = hosts[peer.host]
        let available = min(host.memoryByteCount, peer.driver.availableByteCount)
        act(peer) { node, now, outbox in
            if host.settings?.memoryBudget != nil {
                node.setAvailableMemory(available, at: now, into: &outbox)
            }
            guard host.settings?.circle.hasInventory == true, !node.isCurated else { return }
            let needs = needs(of: host, given: node.storeFacts(at: now))
            node.setInventory(inventory(of: host, node: node.id), at: now, into: &outbox)
            node.setNeeds(needs, at: now, into: &outbox)
        }
    }

    private func inventory(of host: ScenarioHost, node: NodeID) -> Inventory {
        var inventory = Inventory(of: node)
        inventory.freeByteCount = 1 << 30
        inventory.copies = host.store.manifests.map(\.manifest).map { manifest in
            var copy = ModelCopy(
                of: manifest.digest, name: manifest.name,
                hasPiece: manifest.pieces.map { host.store.pieces.contains($0.root) })
            copy.isImported = !host.store.copies.contains(manifest.digest)
            copy.isDeletable = true
            copy.layersByteCount = UInt64(manifest.layerCount) * Self.layerByteCount
            return copy
        }
        return inventory
    }

    /// Follows the circle's updates: a store gets the pieces that it had of the earlier version,
    /// and then the name.
    private func needs(of host: ScenarioHost, given facts: StoreFacts) -> StoreNeeds {
        var needs = StoreNeeds()
        let stored = host.store.manifests.map(\.manifest)
        host.records.removeAll { _, record in !stored.contains { $0.digest == record.model } }
        for latest in facts.records.decisive {
            guard let old = stored.first(where: { $0.name == latest.name }),
                host.records[latest.name].map(latest.isLater) ?? true
            else { continue }
            guard let new = host.store.find(.digest(latest.model)) else {
                needs.manifests.append(latest.model)
                continue
            }
            let missing = old.pieces.indices.filter {
                host.store.pieces.contains(old.pieces[$0].root) && new.pieces[$0] != .complete
                    && facts.hasSource(ofPiece: $0, of: latest.model)
            }
            if missing.isEmpty {
                host.records[latest.name] = latest
            } else {
                needs.downloads.append(
                    .init(missing, of: new.manifest, pieces: new.pieces, isKept: new.isKept))
            }
        }
        needs.records = host.records.values
        for old in stored {
            guard let meant = host.records[old.name]?.model,
                host.store.manifests.drop(while: { $0.manifest.digest != old.digest }).dropFirst()
                    .contains(where: { $0.manifest.digest == meant }),
                let new = host.store.find(.digest(meant))
            else { continue }
            needs.superseded.append((old.digest, new.manifest))
        }
        return needs
    }

    /// Gets the pieces that a node orders from a hub, one at a time.
    private func fetchFromHub(for peer: ScenarioPeer) {
        let host = hosts[peer.host]
        guard !host.isFetchingFromHub, let order = peer.read({ $0.hubOrder }) else { return }
        host.isFetchingFromHub = true
        let text = "orders \(order.model.manifest.digest.short) \(order.pieceIndex) from the hub"
        trace.add(text, by: peer.name, at: now)
        schedule(after: .milliseconds(200)) { [unowned self, stopCount = peer.stopCount] in
            host.isFetchingFromHub = false
            guard peer.stopCount == stopCount else { return }
            host.store.pieces.insert(order.piece.root)
            act(peer) { $0.finish(order, isStored: true, at: $1, into: &$2) }
            fetchFromHub(for: peer)
        }
    }

    /// Adds to the trace what a real driver reads from its node, whenever that has changed.
    private func traceFacts(of peer: ScenarioPeer) {
        let facts = peer.read { node in
            let loaded = models.indices.filter { node.hasLoaded(models[$0].digest) }
            let shared = models.indices.filter { node.isShared(models[$0].digest) }
            let spare = node.spareMemoryByteCount(for: models[0].digest)
            return "has loaded \(loaded) shared \(shared) spare \(spare) "
                + "cache room \(node.cacheRoom ?? 0) overflow \(node.overflowByteCount) "
                + "owner \(node.isServingOwner) at rest \(node.isAtRest)"
        }
        if facts != peer.facts { trace.add(facts, by: peer.name, at: now) }
        peer.facts = facts
    }
}
