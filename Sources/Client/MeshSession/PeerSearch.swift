public import Identity
public import Networking
import Platform
public import Primitives
import Runtime
public import Store

/// Finds bootstrap peers for a client whose user has named none: the node on this computer, else
/// those in a fleet's invite code, else nodes on the local network.
public struct PeerSearch: Sendable {
    public var swarm: Swarm
    /// The data directory whose node counts as this computer's.
    public var directory: DataDirectory?
    /// The addresses in the invite code of a fleet that this computer has joined.
    public var fleetAddresses: [PeerAddress] = []
    /// Whether the search may use mDNS.
    public var usesLocalNetwork = false

    public init(swarm: Swarm, directory: DataDirectory?) {
        (self.swarm, self.directory) = (swarm, directory)
    }

    /// The address of the local node: the data directory's, or else the installed service's.
    public var localNode: PeerAddress? {
        if let running = directory?.runningNode() {
            return running.swarm == swarm ? running.reachableAddress : nil
        }
        if let service = RunningNode.ofInstalledService(),
            PortState(of: service.reachableAddress) != .closed
        {
            return service.swarm == swarm ? service.reachableAddress : nil
        }
        let usual = PeerAddress(127, 0, 0, 1, port: 7777)
        return swarm == .public && PortState(of: usual) != .closed ? usual : nil
    }

    /// The peers that are known without asking the network, or nil if there are none.
    public func known() -> BootstrapPeers? {
        let addresses = localNode.map { [$0] } ?? fleetAddresses
        return addresses.isEmpty ? nil : BootstrapPeers(addresses: addresses, swarm: swarm)
    }

    /// Discovers nodes on the local network. Returns nil if none responds in time.
    public func neighbors(within timeout: Interval) -> BootstrapPeers? {
        guard usesLocalNetwork else { return nil }
        let found = LocalNetwork.look(for: swarm.key, patience: timeout)
        return found.isEmpty ? nil : BootstrapPeers(addresses: found, swarm: swarm)
    }

    /// The search as a function for a client that keeps looking for peers. It may block on DNS.
    ///
    /// - Parameter names: The peers that the user named. If there are any, no others are used.
    public func repeated(preferring names: [PeerName]) -> @Sendable () -> [PeerAddress] {
        let network = usesLocalNetwork ? LocalSearch(for: swarm.key) : nil
        return {
            guard names.isEmpty else { return names.flatMap { (try? $0.addresses()) ?? [] } }
            if let localNode { return [localNode] }
            return fleetAddresses + (network?.look() ?? [])
        }
    }
}
