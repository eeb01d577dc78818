public import Identity
public import Networking
public import Primitives

/// The addresses that a client contacts first, and the swarm that it joins.
public struct BootstrapPeers: Sendable {
    /// Why no bootstrap peer responds, as far as their UDP ports show.
    public enum Silence: Hashable, Sendable {
        /// No program listens on any of the ports.
        case notRunning
        case noRoute
        /// A program on this computer has the ports, but it is busy or in another swarm.
        case portInUse
        case unexplained
    }

    public var addresses: [PeerAddress]
    public var swarm: Swarm

    public init(addresses: [PeerAddress], swarm: Swarm) {
        (self.addresses, self.swarm) = (addresses, swarm)
    }

    /// Finds out why none of the peers responded.
    ///
    /// - Parameter probe: Probes one address.
    public func silence(probe: (PeerAddress) -> PortState = PortState.init(of:)) -> Silence {
        // A few addresses are enough to diagnose them all.
        let states = Set(addresses.prefix(3).map(probe))
        return switch (states.first, states.count) {
        case (.closed, 1): .notRunning
        case (.noRoute, 1): .noRoute
        case (.silent, 1) where addresses.allSatisfy(\.isLoopback): .portInUse
        default: .unexplained
        }
    }
}
