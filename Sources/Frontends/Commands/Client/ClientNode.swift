import Discovery
import Glibc
import Identity
import MeshNode
import Primitives
import Runtime
import Sessions
import Wire

/// A node that only asks: `bored prompt` and `bored health` join the mesh by one. It runs no
/// layers, and is marked as transient, so that other nodes don't keep it in their tables.
enum ClientNode {
    /// - Parameters:
    ///   - identity: the keys to ask with.
    ///   - neighbourhoodLimit: how many nodes' states it keeps; by default as many as any node.
    ///   - runsOwnLayers: whether it runs itself what nobody else can, for its own prompts.
    ///   - isObserver: whether it reports on the mesh, and so keeps the states of quiet nodes.
    static func start(
        _ settings: Settings, store: ModelStore?, contacts: [PeerAddress],
        identity: borrowing ClientIdentity = ClientIdentity(), neighbourhoodLimit: Int? = nil,
        runsOwnLayers: Bool = false, isObserver: Bool = false
    ) throws -> NodeLoop {
        var node = NodeSettings(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: identity.firstSequence)
        node.flags = [.transient]
        node.isObserver = isObserver
        node.allowsPrefixCache = identity.isLasting
        if let neighbourhoodLimit { node.neighbourhoodLimit = neighbourhoodLimit }
        if settings.isSet("wait") { node.outagePatience = .zero }
        node.runsOwnLayers = runsOwnLayers
        node.memoryByteCount = runsOwnLayers ? MachineMemory.byteCount : 0
        // Every address, also where all contacts are on this machine: the layers that they lack are
        // on others.
        var loopSettings = NodeLoopSettings(
            node: node, listen: PeerAddress(high: 0, low: 0, port: 0))
        if settings.command.option("threads") != nil {
            loopSettings.threadCount = try settings.threadCount()
            loopSettings.kernels = try settings.kernels()
        }
        try settings.addTrust(to: &loopSettings)
        try settings.addMembership(to: &loopSettings, for: identity.keys.id)
        var loop = try NodeLoop(keys: identity.keys, settings: loopSettings, store: store)
        try loop.watchSignals()
        loop.with { node, now, outbox in node.meet(contacts, at: now, into: &outbox) }
        return loop
    }

    /// The same, through what `contacts` has found.
    static func start(
        _ settings: Settings, store: ModelStore?, contacts: BootstrapPeers,
        identity: borrowing ClientIdentity = ClientIdentity(), neighbourhoodLimit: Int? = nil,
        runsOwnLayers: Bool = false
    ) throws -> NodeLoop {
        try start(
            settings, store: store, contacts: contacts.addresses, identity: identity,
            neighbourhoodLimit: neighbourhoodLimit, runsOwnLayers: runsOwnLayers)
    }

    /// The peers that `--peer` names, or else the node of this machine, or those of the local
    /// network. Throws where there is none.
    static func contacts(_ settings: Settings, _ directory: DataDirectory?) throws -> BootstrapPeers
    {
        if let contacts = try known(settings, directory) { return contacts }
        let swarm = try settings.swarmName()
        if let found = neighbours(settings, swarm, patience: DiscoverySettings.searchTime) {
            return found
        }
        throw CommandError(
            "No node of the swarm '\(swarm)' runs on this machine"
                + (settings.looksAround ? " or answers on this network: " : ": ")
                + "start one with bored node, or name one with --peer ADDR:PORT.",
            exitCode: exitCode(settings))
    }

    /// The same; nil where there is none, and where this machine can answer with a model that
    /// somebody brought or named: then nobody on the local network need know the question.
    static func contactsIfAny(
        _ settings: Settings, _ directory: DataDirectory?
    ) throws -> BootstrapPeers? {
        if let contacts = try known(settings, directory) { return contacts }
        if try settings.askedStore().answers(settings.string("model")) { return nil }
        return neighbours(
            settings, try settings.swarmName(), patience: DiscoverySettings.lookTime)
    }

    /// Nodes on the local network; nil where none answers in time.
    private static func neighbours(
        _ settings: Settings, _ swarm: String, patience: Interval
    ) -> BootstrapPeers? {
        guard settings.looksAround else { return nil }
        let found = LocalNetwork.look(for: SwarmKey(name: swarm), patience: patience)
        guard let first = found.first else { return nil }
        Console.note("(through the node at \(first), which was found on this network)")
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

    /// The node of this machine: the one of the data directory, or one that runs as a service and
    /// has a directory of its own.
    static func ownNode(_ directory: DataDirectory?, swarm: String) -> PeerAddress? {
        if let running = directory?.runningNode() {
            return running.swarm == swarm ? running.reachableAddress : nil
        }
        let usual = PeerAddress(127, 0, 0, 1, port: 7777)
        return swarm == "public" && PortState(of: usual) != .closed ? usual : nil
    }

    /// The error if no contact answers.
    static func nobodyAnswers(at contacts: BootstrapPeers, exitCode: Int32 = 1) -> CommandError {
        CommandError(
            contacts.whyNobodyAnswers(state: PortState.init(of:)), exitCode: exitCode)
    }
}

extension ClientNode {
    /// The same for addresses alone, where the swarm is the public one or its name makes no
    /// difference.
    static func nobodyAnswers(at addresses: [PeerAddress], exitCode: Int32 = 1) -> CommandError {
        nobodyAnswers(
            at: BootstrapPeers(addresses: addresses, swarm: "public"), exitCode: exitCode)
    }
}

/// Whom a command asks first, and in which swarm.
struct BootstrapPeers {
    var addresses: [PeerAddress]
    var swarm: String

    /// One sentence: what is wrong, as far as the network says, and what to do.
    ///
    /// - Parameter state: what the network says of one address.
    func whyNobodyAnswers(state: (PeerAddress) -> PortState) -> String {
        guard let first = addresses.first else {
            return "No peer was found: name one with --peer ADDR:PORT."
        }
        let places = Self.list(addresses)
        // A few of them show what is the matter with all.
        let states = Set(addresses.prefix(3).map(state))
        switch (states.first, states.count) {
        case (.closed, 1):
            return "Nobody answers at \(places): no node runs there, so start one with bored node."
        case (.noRoute, 1):
            return "This machine has no way to \(places): is its network on, and has it "
                + "\(first.isIPv4 ? "IPv4" : "IPv6")?"
        case (.silent, 1) where addresses.allSatisfy(\.isLoopback):
            return "No node of the swarm '\(swarm)' answers at \(places), though something runs "
                + "there: is it busy, or in another swarm (--swarm)?"
        default:
            return
                "Nobody answers at \(places): is a node of the swarm '\(swarm)' running there, and "
                + "does its firewall let UDP port \(first.port) in?"
        }
    }

    /// The first few, and how many there are.
    static func list(_ addresses: [PeerAddress]) -> String {
        let shown = addresses.prefix(3).map(\.description).joined(separator: ", ")
        let others = addresses.count - 3
        return others > 0 ? "\(shown) and \(others) other addresses" : shown
    }
}

extension RunningNode {
    /// Loopback for a node that is bound to every interface.
    var reachableAddress: PeerAddress {
        address.isWildcard ? PeerAddress(127, 0, 0, 1, port: address.port) : address
    }
}

/// Milliseconds since 1970, from which sequence numbers begin.
func wallMilliseconds() -> UInt64 {
    var time = timespec()
    // The structure is this function's own.
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    return UInt64(max(0, time.tv_sec)) * 1_000 + UInt64(time.tv_nsec / 1_000_000)
}

/// The keys that a client signs its requests with: new ones for each prompt, so that nobody can
/// link a person's prompts; or, with `--as NAME`, lasting ones, so that nodes can reuse the KV
/// caches of the last prompt.
struct ClientIdentity: ~Copyable {
    let keys: NodeKeys
    let firstSequence: UInt64
    private let directory: DataDirectory?
    private let lock: DataLock?
    private let startedAt = SystemClock.now()

    /// Whether the keys last, so that nodes may keep KV caches for the next prompt.
    var isLasting: Bool { directory != nil }

    /// The identity that `--as` names, or a new one.
    static func of(_ settings: Settings, _ data: DataDirectory) throws -> ClientIdentity {
        guard let name = settings.string("as") else { return ClientIdentity() }
        guard DataDirectory.isIdentityName(name) else {
            throw UsageError(
                "--as takes 1 to \(Limits.clientNameByteCount) letters, digits, - and _.")
        }
        return try ClientIdentity(named: name, in: data)
    }

    /// New keys.
    init() {
        keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        firstSequence = wallMilliseconds()
        directory = nil
        lock = nil
    }

    /// The keys of this name, made at its first use. Throws while another prompt uses them.
    init(named name: String, in data: DataDirectory) throws(DataError) {
        let directory = try data.clientIdentity(named: name)
        let held = try directory.lock(
            otherwise:
                "A prompt by the name '\(name)' is under way: wait for it, or take another name.")
        let known = try directory.keys()
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        try directory.noteSequence(first)
        (keys, firstSequence) = (known, first)
        self.directory = directory
        lock = consume held
    }

    /// Records the sequence numbers that the prompt used.
    func leave() {
        // Without the file the clock alone makes the next ones higher.
        try? directory?.noteSequence(
            firstSequence + SystemClock.now().since(startedAt).milliseconds)
    }
}
