import Identity
public import Store

/// Who can connect to this computer's own node, and so list, download and run what it serves.
public enum Exposure: Hashable, Sendable {
    /// Only this computer's processes.
    case local
    case members
    /// Anyone who can reach the node, and knows the name of its swarm.
    case open

    /// A curated swarm publishes the computer's address. The first node then closes, unless its
    /// owner has chosen whom it serves.
    public init(of node: RunningNode, in folder: String) {
        guard !node.swarm.isFleet else {
            self = .members
            return
        }
        let isLent =
            !node.hasChosenMesh && CuratedSwarmFiles(in: folder).hasJoined
            && !DataDirectory.hasInvited(in: folder)
        self = node.isClosed || isLent ? .local : .open
    }
}
