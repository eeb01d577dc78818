import Discovery
import Glibc
import Identity
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Sessions
import Store
import Wire

/// Finds bootstrap peers for a command, and starts the client-only node through which commands such
/// as `bored health` observe the mesh. The node serves no layers and is marked transient, so peers
/// keep it out of their tables.
enum ClientNode {
    /// Starts a client-only node for a command, and connects it to bootstrap peers.
    ///
    /// - Parameters:
    ///   - identity: The keys that sign requests.
    ///   - neighbourhoodLimit: The number of node states to keep. Defaults to that of a regular
    ///     node.
    ///   - isObserver: Whether the node reports on the mesh, and so keeps the states of quiet
    ///     nodes.
    static func start(
        _ settings: Settings, store: ModelStore?, contacts: [PeerAddress],
        identity: borrowing ClientIdentity = ClientIdentity(), neighbourhoodLimit: Int? = nil,
        isObserver: Bool = false, watchesSignals: Bool = true
    ) throws -> NodeLoop {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: identity.firstSequence)
        node.flags = [.transient]
        node.isObserver = isObserver
        if let neighbourhoodLimit { node.neighbourhoodLimit = neighbourhoodLimit }
        // Bind to all addresses even if every bootstrap peer is local, because other nodes may not
        // be.
        var loopSettings = NodeLoopSettings(
            node: node, listen: PeerAddress(high: 0, low: 0, port: 0))
        try settings.addTrust(to: &loopSettings)
        try settings.addMembership(to: &loopSettings, for: identity.keys.id)
        var loop = try NodeLoop(keys: identity.keys, settings: loopSettings, store: store)
        if watchesSignals { try loop.watchSignals() }
        loop.with { node, now, outbox in node.meet(contacts, at: now, into: &outbox) }
        return loop
    }

    /// The bootstrap peers: those from `--peer`, else the local node, else nodes on the local
    /// network. Throws if there are none.
    static func contacts(_ settings: Settings, _ directory: DataDirectory?) throws -> BootstrapPeers
    {
        if let contacts = try known(settings, directory) { return contacts }
        let swarm = try settings.swarmName()
        if let found = neighbours(settings, swarm, patience: DiscoverySettings.searchTime) {
            return found
        }
        throw CommandError(
            "No node of swarm '\(swarm)' is running on this machine"
                + (settings.looksAround ? " or the local network. " : ". ")
                + "Start one with bored node, or specify one with --peer ADDR:PORT.",
            exitCode: exitCode(settings))
    }

    /// A command's bootstrap peers, or nil if there are none. The local network is not searched if
    /// this machine can run the model itself, so that the prompt stays private.
    static func contactsIfAny(
        _ settings: Settings, _ directory: DataDirectory?
    ) throws -> BootstrapPeers? {
        if let contacts = try known(settings, directory) { return contacts }
        if try settings.askedStore().answers(settings.string("model")) { return nil }
        return neighbours(
            settings, try settings.swarmName(), patience: DiscoverySettings.lookTime)
    }

    /// Discovers nodes on the local network. Returns nil if none responds in time.
    private static func neighbours(
        _ settings: Settings, _ swarm: String, patience: Interval
    ) -> BootstrapPeers? {
        guard settings.looksAround else { return nil }
        let found = LocalNetwork.look(for: SwarmKey(name: swarm), patience: patience)
        guard let first = found.first else { return nil }
        Console.note("(using the node at \(first), found on the local network)")
        return BootstrapPeers(addresses: found, swarm: swarm)
    }

    private static func known(
        _ settings: Settings, _ directory: DataDirectory?
    ) throws -> BootstrapPeers? {
        let swarm = try settings.swarmName()
        guard settings.list("peer").isEmpty else {
            return BootstrapPeers(
                addresses: try settings.contacts(exitCode: exitCode(settings)), swarm: swarm)
        }
        let addresses = ownNode(directory, swarm: swarm).map { [$0] } ?? settings.fleetContacts
        return addresses.isEmpty ? nil : BootstrapPeers(addresses: addresses, swarm: swarm)
    }

    private static func exitCode(_ settings: Settings) -> Int32 {
        settings.command.name == "health" ? 2 : 1
    }

    /// The address of the local node: the data directory's, or else the installed service's.
    static func ownNode(_ directory: DataDirectory?, swarm: String) -> PeerAddress? {
        if let running = directory?.runningNode() {
            return running.swarm == swarm ? running.reachableAddress : nil
        }
        if let service = ServiceFollowing.node(), PortState(of: service.reachableAddress) != .closed
        {
            return service.swarm == swarm ? service.reachableAddress : nil
        }
        let usual = PeerAddress(127, 0, 0, 1, port: 7777)
        return swarm == "public" && PortState(of: usual) != .closed ? usual : nil
    }

    /// The error for when no bootstrap peer responds.
    static func nobodyAnswers(at contacts: BootstrapPeers, exitCode: Int32 = 1) -> CommandError {
        CommandError(
            contacts.whyNobodyAnswers(state: PortState.init(of:)), exitCode: exitCode)
    }
}

extension ClientNode {
    /// The error for when no bootstrap peer responds, for callers that have only addresses because
    /// the swarm is public or its name is irrelevant.
    static func nobodyAnswers(at addresses: [PeerAddress], exitCode: Int32 = 1) -> CommandError {
        nobodyAnswers(
            at: BootstrapPeers(addresses: addresses, swarm: "public"), exitCode: exitCode)
    }
}

/// The addresses that a command contacts first, and the swarm it joins.
struct BootstrapPeers {
    var addresses: [PeerAddress]
    var swarm: String

    /// Explains why no bootstrap peer responded and what to do, based on probing their UDP ports.
    ///
    /// - Parameter state: Probes one address.
    func whyNobodyAnswers(state: (PeerAddress) -> PortState) -> String {
        guard let first = addresses.first else {
            return "No peer was found. Specify one with --peer ADDR:PORT."
        }
        let places = Self.list(addresses)
        // A few addresses are enough to diagnose them all.
        let states = Set(addresses.prefix(3).map(state))
        let revocation =
            Fleet(swarm: swarm) == nil
            ? "" : " A fleet's nodes also ignore members that were revoked."
        switch (states.first, states.count) {
        case (.closed, 1):
            return
                "No response from \(places): no node is running there. Start one with bored node."
        case (.noRoute, 1):
            return "No route to \(places). Check that this machine's network is up and supports "
                + "\(first.isIPv4 ? "IPv4" : "IPv6")."
        case (.silent, 1) where addresses.allSatisfy(\.isLoopback):
            return
                "No node of swarm '\(swarm)' responds at \(places), although the port is in use. "
                + "The node may be busy or in another swarm (see --swarm)." + revocation
        default:
            return
                "No response from \(places). Check that a node of swarm '\(swarm)' is running "
                + "there and that its firewall allows UDP port \(first.port)." + revocation
        }
    }

    /// Formats peer addresses for a message: lists the first three and counts the rest.
    static func list(_ addresses: [PeerAddress]) -> String {
        let shown = addresses.prefix(3).map(\.description).joined(separator: ", ")
        let others = addresses.count - 3
        return others > 0 ? "\(shown) and \(others) other addresses" : shown
    }
}

extension RunningNode {
    /// The address at which a client reaches the local node, which is loopback if the node is bound
    /// to all interfaces.
    var reachableAddress: PeerAddress {
        address.isWildcard ? PeerAddress(127, 0, 0, 1, port: address.port) : address
    }
}

/// Unix time in milliseconds, the starting point for the sequence numbers that a node signs.
func wallMilliseconds() -> UInt64 {
    var time = timespec()
    // The pointer refers to a local variable.
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    return UInt64(max(0, time.tv_sec)) * 1_000 + UInt64(time.tv_nsec / 1_000_000)
}
