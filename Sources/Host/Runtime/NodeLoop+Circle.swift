public import Circle
import Identity
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store

/// Keeps what a node knows of its circle across restarts, and does what the circle's members ask.
extension NodeLoop {
    /// Resumes the models of an earlier run. Call this after adding the configured ones.
    public mutating func restoreCircle(_ models: SharedModels) {
        let (store, now) = (store, SystemClock.now())
        let saved = directory.flatMap { DataDirectory.inventories(in: $0.path) }
        boxedNode.value.restore(
            models, stored: { store?.model($0)?.signed }, at: now, into: &outbox)
        node.restore(
            saved.flatMap { $0.circle == models.circle ? $0 : nil }
                ?? InventoryTable(circle: models.circle), at: now)
        guard let storeWatch else { return }
        let needs = storeWatch.needs(given: node.storeFacts(at: now), at: now)
        give(.disk(.inventory(storeWatch.inventory(of: node.id), needs)))
    }

    func keep(_ list: MemberList) {
        // A client leaves the file to a node in the same directory, whose write it could undo.
        guard let fleet, let directory, let member = node.ownCertificate?.member,
            !node.isTransient || directory.runningNode()?.swarm != .fleet(fleet)
        else { return }
        // Nor is it worth a write to record whom one command has seen.
        if node.isTransient,
            DataDirectory.members(of: fleet, in: directory.path)?.differs(from: list) == false
        {
            return
        }
        do { try directory.keep(list, of: fleet, as: member) } catch {
            warn("the fleet's member list is in force, but a restart will lose changes: \(error)")
        }
    }

    func delete(_ model: Digest) {
        disk.submit { [store, storeWatch, answers, warn, id = node.id] in
            do { try store?.delete(model) } catch { warn("cannot delete \(model.short): \(error)") }
            if let storeWatch { answers.post(.disk(.inventory(storeWatch.inventory(of: id), nil))) }
        }
    }

    func setPause(_ isPaused: Bool) {
        do {
            if isPaused { try directory?.pause(until: nil) } else { try directory?.resume() }
        } catch { warn("\(error)") }
        watch?.wake()
    }
}
