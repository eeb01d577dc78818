import Circle
import Discovery
import Glibc
import Identity
import MeshNode
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Store

/// Works out which circle a node or a command belongs to: its fleet, or else the computers that are
/// linked by invite codes.
extension Settings {
    /// The key with which a command proves that it belongs to the local node's circle, or nil if
    /// this user has none.
    func circleKey() throws -> CircleKey? {
        guard Fleet(swarm: try swarmName()) == nil else { return .fleet }
        return try circleSecret().map(CircleKey.secret)
    }

    /// The secret in the code from `--join`, or else that of the local node.
    func circleSecret() throws -> [UInt8]? {
        if let secret = invitation()?.circleSecret { return secret }
        guard let directory = try? dataDirectory() else { return nil }
        let own = DataDirectory.circleSecret(in: directory.path)
        let saved = joined()?.circleSecret
        guard string("data") == nil, directory.runningNode() == nil else { return own ?? saved }
        return saved ?? DataDirectory.circleSecret(in: Installation.path) ?? own
    }

    /// Gives the settings of `bored node` its circle, its name, and what it does for that circle.
    func addCircle(to loop: inout NodeLoopSettings, ofNodeIn directory: DataDirectory) throws {
        var circle = CircleSettings()
        circle.name = try nodeName()
        (circle.hasInventory, circle.takesLayers) = (true, true)
        circle.takesModels = !flag("no-shared-models")
        circle.servesDuring = loop.presence?.policy.reasonsForOutsidersOnly ?? []
        if Fleet(swarm: try swarmName()) != nil {
            circle.key = .fleet
            circle.isHome = isHome
            if isHome, circle.takesModels {
                loop.node.weightsPerSecond = try NodeSpeed.measure(loop, in: directory)
            }
        } else {
            let joined = joined()?.circleSecret
            circle.key = .secret(directory.keepCircleSecret(joined: joined, group: try group()))
            circle.greetsPeers = joined != nil
        }
        loop.node.circle = circle
    }

    /// Whether the swarm is a fleet that `bored invite` has created.
    var isHome: Bool { joined().map { $0.isHome && $0.admitsToFleet } ?? false }

    /// The node's name: the one from `--name`, the fleet member's, or this computer's host name.
    func nodeName() throws(UsageError) -> String {
        func isValid(_ name: String) -> Bool {
            name.isPlain && (1...Limits.nodeNameByteCount).contains(name.utf8.count)
        }
        guard let typed = string("name").map({ String($0.trimmingSpaces) }) else {
            return [joined()?.memberName ?? "", hostName()].first(where: isValid) ?? "unnamed"
        }
        guard isValid(typed) else {
            throw UsageError("--name takes plain text of 1 to \(Limits.nodeNameByteCount) bytes.")
        }
        return typed
    }
}

/// This computer's host name, without its domain.
private func hostName() -> String {
    var buffer = [CChar](repeating: 0, count: 256)
    // The length leaves room for the terminator.
    guard unsafe gethostname(&buffer, buffer.count - 1) == 0 else { return "" }
    let bytes = buffer.map { UInt8(truncatingIfNeeded: $0) }.prefix { $0 != 0 && $0 != 0x2E }
    return String(decoding: bytes, as: UTF8.self)
}
