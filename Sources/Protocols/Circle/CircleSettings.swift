import Identity
public import Primitives
public import Wire

/// Decides which peers belong to a node's circle, the computers that trust each other.
public enum CircleKey: Hashable, Sendable {
    /// A circle that consists of every peer, because only members of a fleet can connect.
    case fleet
    /// A circle of the peers that know a secret, which invite codes pass on.
    case secret([UInt8])

    public static let byteCount = 16

    /// The tag with which the sender of a message proves that it belongs to the circle. It names
    /// both ends of the session, so that nobody else can replay it.
    public func proof(from sender: NodeID, to recipient: NodeID) -> [UInt8] {
        guard case .secret(let secret) = self else {
            return Array(repeating: 0, count: Self.byteCount)
        }
        return keyedHash16(key: secret, Array("bored circle".utf8) + sender.bytes + recipient.bytes)
    }
}

/// How a node takes part in its circle, the computers that trust each other.
public struct CircleSettings: Sendable {
    /// Nil if the node belongs to no circle.
    public var key: CircleKey?
    /// Whether the node asks each new peer if it is in the circle. A node that has only invited
    /// others waits to be asked.
    public var greetsPeers = true
    /// The name that the circle knows this node by. Clients have none.
    public var name = ""
    /// The reasons for not being idle during which the node still serves its circle.
    public var servesDuring: [Presence] = []
    /// Whether the circle may make this node download and serve models.
    public var takesModels = true
    /// Whether the driver reports what its store holds, so that the node can tell its circle.
    public var hasInventory = false
    /// Whether the driver can load layers for the owner, and knows its speed for layouts.
    public var takesLayers = false
    /// Whether the circle is a fleet of one household, whose members may pause each other.
    public var isHome = false

    public init() {}
}
