import Discovery
import Generating
import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// Turns a command's options into its bootstrap peers and its session on the mesh.
extension Settings {
    /// Starts the temporary node through which a command observes or manages the mesh, and contacts
    /// its bootstrap peers.
    ///
    /// - Parameters:
    ///   - stateLimit: The number of node states to keep. Defaults to that of a regular node.
    ///   - isObserver: Whether the node reports on the mesh, and so keeps the states of quiet
    ///     nodes.
    func joinMesh(
        through addresses: [PeerAddress], store: ModelStore? = nil, stateLimit: Int? = nil,
        isObserver: Bool = false, watchesSignals: Bool = true
    ) throws -> MeshSession {
        let identity = ClientIdentity()
        var loop = NodeLoopSettings(
            clientOf: swarm, firstSequence: identity.firstSequence)
        loop.node.isObserver = isObserver
        if let stateLimit { loop.node.neighbourhoodLimit = stateLimit }
        try addTrust(to: &loop)
        try addMembership(to: &loop, for: identity.keys.id)
        var session = try MeshSession(
            keys: identity.keys, settings: loop, store: store, watchesSignals: watchesSignals)
        session.join(through: addresses)
        return session
    }

    /// The bootstrap peers: those from `--peer`, else the local node, else nodes on the local
    /// network. Throws if there are none.
    func bootstrapPeers(_ directory: DataDirectory?) throws -> BootstrapPeers {
        let search = try peerSearch(directory)
        if let peers = try namedPeers() ?? search.known() { return peers }
        // A node that is too busy to respond looks like none at all, so only --wait waits for one.
        let timeout = max(DiscoverySettings.searchTime, isSet(.wait) ? try seconds(.wait) : .zero)
        if let peers = announced(search.neighbors(within: timeout)) { return peers }
        throw CommandError(
            "No node of \(search.swarm.title) is running on this machine"
                + (looksAround ? " or the local network. " : ". ")
                + "Start one with \(Installation.startCommand), or specify one with "
                + "--peer ADDR:PORT.",
            exitCode: noPeerExitCode)
    }

    /// The bootstrap peers, or nil if there are none. The local network is not searched if this
    /// machine can run the model itself, so that the prompt stays private.
    func bootstrapPeersIfAny(_ directory: DataDirectory?) throws -> BootstrapPeers? {
        let search = try peerSearch(directory)
        if let peers = try namedPeers() ?? search.known() { return peers }
        if try askedStore().answers(string(.model)) { return nil }
        return announced(search.neighbors(within: DiscoverySettings.lookTime))
    }

    /// The bootstrap peers for a prompt to a model. Nil if this machine can run the model, or knows
    /// that it generates no text, which opening it will report.
    func bootstrapPeers(_ directory: DataDirectory, for model: String) throws -> BootstrapPeers? {
        let store = try askedStore()
        if try store.writesText(model) || store.model(named: model)?.generatesText == false {
            return nil
        }
        do {
            return try bootstrapPeers(directory)
        } catch var error as CommandError {
            error.description =
                "Model '\(model)' is missing or incomplete here. To download it, run: bored pull "
                + "\(shellQuoted(model))\nIf another computer has it: \(error)"
            throw error
        }
    }

    /// The bootstrap peers that are known without searching the local network, if any.
    func knownPeers() throws -> BootstrapPeers? {
        try namedPeers() ?? peerSearch(try? dataDirectory()).known()
    }

    func peerSearch(_ directory: DataDirectory?) throws -> PeerSearch {
        var search = PeerSearch(swarm: swarm, directory: directory)
        (search.fleetAddresses, search.usesLocalNetwork) = (fleetContacts, looksAround)
        return search
    }

    private func namedPeers() throws -> BootstrapPeers? {
        guard !mesh.peers.isEmpty else { return nil }
        return BootstrapPeers(
            addresses: try contacts(exitCode: noPeerExitCode), swarm: swarm)
    }

    private func announced(_ discovered: BootstrapPeers?) -> BootstrapPeers? {
        if let first = discovered?.addresses.first {
            Console.note("(using the node at \(first), found on the local network)")
        }
        return discovered
    }

    private var noPeerExitCode: Int32 { command.name == "health" ? 2 : 1 }
}

extension CommandError {
    static var noLocalNode: CommandError {
        CommandError(
            "No local node is running. Start one with \(Installation.startCommand), or pass --data "
                + "DIR."
        )
    }

    /// The error for when no bootstrap peer responds, with the cause and what to do.
    init(noResponseFrom peers: BootstrapPeers, exitCode: Int32 = 1) {
        self.init(peers.silenceText, exitCode: exitCode)
    }
}

extension BootstrapPeers {
    fileprivate var silenceText: String {
        guard let first = addresses.first else {
            return "No peer was found. Specify one with --peer ADDR:PORT."
        }
        let places = Self.list(addresses)
        let revocation =
            !swarm.isFleet
            ? "" : " A fleet's nodes also ignore members that were revoked."
        switch silence() {
        case let cause
        where cause != .noRoute && swarm.curated != nil && !first.isLoopback:
            return
                "The curated swarm's node at \(places) does not respond. Check that this network "
                + "allows UDP, try again later, or ask the curator for a new code."
        case .notRunning:
            return
                "No response from \(places): no node is running there. Start one with "
                + "\(Installation.startCommand)."
        case .noRoute:
            return "No route to \(places). Check that this machine's network is up and supports "
                + "\(first.isIPv4 ? "IPv4" : "IPv6")."
        case .portInUse:
            return
                "No node of \(swarm.title) responds at \(places), although the port is in use. "
                + "The node may be busy or in another swarm (see --swarm)." + revocation
        case .unexplained:
            return
                "No response from \(places). Check that a node of \(swarm.title) is running "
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

extension ClientIdentity {
    /// The client identity (signing keys) named by `--as`, or else an ephemeral one.
    static func of(_ settings: Settings) throws -> ClientIdentity {
        guard let name = settings.string(.as), !settings.flag(.alone) else {
            return ClientIdentity()
        }
        guard DataDirectory.isIdentityName(name) else {
            throw UsageError(
                "--as takes 1 to \(Limits.clientNameByteCount) letters, digits, - and _.")
        }
        let data = try settings.dataDirectory()
        do throws(DataError) { return try ClientIdentity(named: name, in: data) } catch {
            // A name from the environment or a configuration file applies to every command, and a
            // server holds it for as long as it runs.
            guard !settings.typedNames.contains(.as) else { throw error }
            Console.note("(using a new key. \(error))")
            return ClientIdentity()
        }
    }
}

extension Swarm {
    /// What messages call a swarm. A fleet's is named after its key, which tells users nothing.
    var title: String {
        switch self {
        case .open(let name): "swarm '\(TerminalText.shown(name))'"
        case .fleet: "the fleet"
        case .curated: "the curated swarm"
        }
    }
}
