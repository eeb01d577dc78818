public import Circle
import Networking
import Primitives
import Wire

/// The offline computers that a model needs, and that this one can wake.
public struct Sleepers: Sendable {
    public let computers: [Inventory]
    /// Why the model can't run until they are up.
    public let obstacle: FleetModel.Obstacle

    /// Finds the fewest computers whose waking removes an obstacle. Nil if waking does not help.
    ///
    /// - Parameter canRun: Whether the model could run in a fleet, in which no one can be woken.
    init?(
        removing obstacle: FleetModel.Obstacle?, in fleet: FleetSnapshot,
        canRun: (FleetSnapshot) -> Bool
    ) {
        var needed = fleet.members.filter { $0.state == nil && $0.inventory.wakeTarget != nil }
            .map(\.inventory).sorted { $0.wakeMemoryMebibytes < $1.wakeMemoryMebibytes }
        guard let obstacle, !needed.isEmpty, canRun(fleet.waking(needed)) else { return nil }
        for spare in needed where needed.count > 1 {
            let others = needed.filter { $0.node != spare.node }
            if canRun(fleet.waking(others)) { needed = others }
        }
        (computers, self.obstacle) = (needed.sorted { $0.name < $1.name }, obstacle)
    }

    public var names: String { computers.map(\.name).joined(separator: " and ") }

    /// What a request says while it waits.
    public var notice: String { "waking \(names)" }

    /// What a request says when it gives up.
    public func failure(ofModel name: String) -> String {
        "\(name) can't run: \(names) did not wake. Turn \(computers.count == 1 ? "it" : "them") "
            + "on, and check that Wake-on-LAN is enabled there."
    }
}

extension FleetSnapshot {
    /// The fleet as it would be with the given computers up, and no others to wake.
    fileprivate func waking(_ computers: [Inventory]) -> FleetSnapshot {
        var fleet = self
        for (index, member) in members.enumerated() {
            fleet.members[index].inventory.wakeTarget = nil
            guard computers.contains(where: { $0.node == member.inventory.node }) else { continue }
            var state = NodeState(id: member.inventory.node, sequence: 0)
            state.memoryMebibytes = .init(clamping: member.inventory.wakeMemoryMebibytes)
            fleet.members[index].state = state
        }
        return fleet
    }
}

extension WakeTarget {
    /// Whether a magic packet from this computer would reach the adapter.
    var isOnLocalNetwork: Bool { WakeOnLAN.broadcast(reaching: host) != nil }
}
