public import Circle
import Pieces
public import Pipelines
public import Primitives
import Tasks

/// What a node does about its computer's sleep: when it should stay awake, and how it is woken.
extension Node {
    /// Whether the node is running a stage or a task for its owner or its circle.
    public var isWorkingForCircle: Bool {
        guard isServing, !isCurated else { return false }
        let clients = pipelines.server.entries + (tasks.isWorkingForOthers ? tasks.clients : [])
        return (clients + backlogRunner.clients).contains { circle.contains($0) }
    }

    /// The bytes of models that the node has sent to its fleet, and received from it.
    public var fleetCopyByteCount: UInt64 {
        isInFleet && !isCurated ? pieceCore.counters.bytesServed + fetchedByteCount : 0
    }

    /// Tells the fleet which network adapter wakes this computer, or that none may.
    public mutating func setWakeTarget(
        _ target: WakeTarget?, at now: Instant, into outbox: inout Outbox
    ) {
        let target = isInFleet && !isCurated ? target : nil
        guard exchange(&stock.wakeTarget, with: target) != target else { return }
        for node in circle.connectedNodes { shareInventory(with: node) }
        settle(at: now, into: &outbox)
    }

    /// Gives a request its full timeout for finding stages again, while a computer wakes up.
    public mutating func renewPatience(of id: RequestID, at now: Instant) {
        if let request = router[id] { router.setPatience(request.patience, of: id, at: now) }
    }
}
