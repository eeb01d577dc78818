import Identity
import Membership
import Store

/// Whether the owner has chosen whom this computer talks to, and what holds if not.
extension Settings {
    /// Whether the options or a saved invite code name a mesh. If not, the command only meets
    /// whoever is on the local network.
    var hasChosenMesh: Bool {
        guard mesh.closure == nil else { return false }
        return [.peer, .swarm, .fleet, .trust].contains(where: isSet) || mesh.code != nil
            || swarm != .public
    }

    /// Whether `bored invite` has been run for the data directory or for the installed service.
    func hasInvited(_ directory: DataDirectory) -> Bool {
        DataDirectory.hasInvited(in: directory.path)
            || mesh.data == nil && DataDirectory.hasInvited(in: Installation.path)
    }

    /// Whether a node with these options talks to no other computer.
    func isClosed(_ directory: DataDirectory) -> Bool {
        mesh.closure != nil || mesh.isClosedByDefault && !hasChosenMesh && !hasInvited(directory)
    }

    /// The same for a client, which follows the local node unless its options name a mesh.
    func isClientClosed(_ directory: DataDirectory) -> Bool {
        mesh.closure != nil
            || !hasChosenMesh && askedNode(directory)?.isClosed ?? isClosed(directory)
    }
}
