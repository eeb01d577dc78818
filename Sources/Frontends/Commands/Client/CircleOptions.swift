import Circle
import Discovery
import Identity
import Membership
import MeshNode
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Sessions
import Store

extension Settings {
    /// Gives the settings of `bored node` its circle, its name, and what it does for that circle.
    ///
    /// - Parameter secret: The secret of the circle to join, unless an invite code has one.
    func addCircle(
        to loop: inout NodeLoopSettings, ofNodeIn directory: DataDirectory, sharing secret: [UInt8]?
    ) throws {
        var circle = CircleSettings()
        circle.name = try nodeName()
        (circle.hasInventory, circle.takesLayers) = (true, true)
        circle.takesModels = !flag(.noSharedModels)
        circle.servesDuring = loop.presence?.policy.reasonsForOutsidersOnly ?? []
        if swarm.isFleet {
            circle.key = .fleet
            circle.isHome = mesh.isHome
            if let member = loop.node.sessions.door?.member.id {
                loop.node.sessions.door?.members?.describe(
                    member, name: circle.name, node: try directory.keys().id)
            }
            if mesh.isHome, circle.takesModels {
                loop.node.weightsPerSecond = try NodeSpeed.measure(loop, in: directory)
            }
        } else {
            let joined = mesh.code?.circleSecret ?? secret
            circle.key = .secret(directory.keepCircleSecret(joined: joined, group: try group()))
            circle.greetsPeers = joined != nil
        }
        loop.node.circle = circle
    }

    /// The node's name: the one from `--name`, the fleet member's, or this computer's host name.
    func nodeName() throws(UsageError) -> String {
        guard let typed = string(.name).map({ String($0.trimmingSpaces) }) else {
            return ComputerName.standard(given: mesh.code?.memberName)
        }
        guard ComputerName.isValid(typed) else {
            throw UsageError("--name takes plain text of 1 to \(Limits.nodeNameByteCount) bytes.")
        }
        return typed
    }
}
