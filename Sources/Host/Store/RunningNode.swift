import Glibc
public import Identity
import JSON
import Networking
public import Platform
public import Primitives

/// How to reach the running node of a data directory: the contents of `node.json`.
public struct RunningNode: Hashable, Sendable {
    public var address: PeerAddress
    public var processID: Int
    public var swarm: Swarm
    public var id: NodeID
    /// The names of the models that the node serves, in the configured order.
    public var models: [String]
    /// Whether the node's owner chose its mesh by naming a peer, a swarm or an invite code, rather
    /// than leaving it to meet whoever is on the local network.
    public var hasChosenMesh = false
    /// Whether the node talks to no other computer.
    public var isClosed = false
    /// Whether the node offers the memory that other programs leave, and not a fixed amount.
    public var hasLiveBudget = false
    /// The command that closes a node which is open to anyone although nobody has chosen that.
    public var closeCommand: String?
    /// The option that keeps commands from moving the node to another swarm, if any.
    public var fixingOption: String?
    /// The model for prompts that name none, if the node was configured with none.
    public var defaultModel: String?
    /// What the node has noticed about its computer.
    public var warnings: [Finding] = []

    public init(
        address: PeerAddress, processID: Int, swarm: Swarm, id: NodeID, models: [String] = []
    ) {
        self.address = address
        self.processID = processID
        self.swarm = swarm
        self.id = id
        self.models = models
    }

    /// The running node's address, process ID, swarm and models as one line of JSON, for
    /// `node.json`. Other containers on this machine cannot reach the node over loopback, so the
    /// line also names its network namespace and an external address.
    public var json: String {
        let outside = reachableAddresses(of: address).filter { !$0.isLoopback }
        var line = JSONLine()
        line.add("address", address.description)
        line.add("pid", processID)
        line.add("swarm", swarm.name)
        line.add("id", id.description)
        line.add("models", models)
        line.add("chosenMesh", hasChosenMesh)
        line.add("network", Self.ownNetwork)
        line.add("outside", outside.first?.description ?? "")
        if isClosed { line.add("closed", true) }
        if hasLiveBudget { line.add("liveBudget", true) }
        if let closeCommand { line.add("closeCommand", closeCommand) }
        if let fixingOption { line.add("fixingOption", fixingOption) }
        if let defaultModel { line.add("defaultModel", defaultModel) }
        if !warnings.isEmpty { line.add("warnings", warnings.map(\.json)) }
        return line.text + "\n"
    }

    package init?(json bytes: [UInt8]) {
        guard let value = try? JSONValue(parsing: bytes),
            let bound = value["address"]?.string.flatMap({ PeerAddress($0) }),
            let processID = value["pid"]?.integer, let swarm = value["swarm"]?.string,
            let id = value["id"]?.string.flatMap({ Bytes32(hexadecimal: $0) })
        else { return nil }
        let network = value["network"]?.string ?? ""
        let isNear = network.isEmpty || network == Self.ownNetwork
        let outside = value["outside"]?.string.flatMap { PeerAddress($0) }
        self.init(
            address: isNear ? bound : outside ?? bound, processID: processID,
            swarm: Swarm(name: swarm), id: NodeID(id),
            models: value["models"]?.array?.compactMap(\.string) ?? [])
        hasChosenMesh = value["chosenMesh"] == .bool(true)
        isClosed = value["closed"] == .bool(true)
        hasLiveBudget = value["liveBudget"] == .bool(true)
        closeCommand = value["closeCommand"]?.string
        fixingOption = value["fixingOption"]?.string
        defaultModel = value["defaultModel"]?.string
        warnings = (value["warnings"]?.array ?? []).map(Finding.init(json:))
    }

    /// Identifies this process's network namespace (namespaces(7)).
    static var ownNetwork: String { Files.linkTarget("/proc/self/ns/net") ?? "" }
}

extension DataDirectory {
    /// Writes `node.json`, which tells other commands how to reach the running node. Only the
    /// holder of the data directory's lock may call this. If the disk is full, the node runs
    /// without the file, and other commands must be given its address.
    public func announce(_ node: RunningNode, holding lock: borrowing DataLock) throws(DataError) {
        do {
            try Files.write(Array(node.json.utf8), to: file("node.json"), isDurable: false)
        } catch {
            if !error.isOfFullDisk { throw DataError(error) }
        }
    }

    /// Removes `node.json` from the data directory, so that other commands no longer find a running
    /// node there.
    public func withdraw(holding lock: borrowing DataLock) {
        // A leftover file is recognized as stale, because no process holds the lock.
        try? Files.remove(file("node.json"))
    }

    /// How to reach the node that is running on this data directory, even in another container; nil
    /// if there is none.
    public func runningNode() -> RunningNode? {
        guard let bytes = try? Files.read(file("node.json"), limit: 4_096),
            let node = RunningNode(json: bytes), let lock = try? File(file("lock"), O_RDWR),
            lock.isLocked
        else { return nil }
        return node
    }
}

extension RunningNode {
    /// The installed service's node as described in its `node.json`, which anyone can read. A node
    /// that was killed leaves the file behind.
    public static func ofInstalledService(
        _ readFile: (String) -> [UInt8]? = { try? FileBytes.read($0) }
    ) -> RunningNode? {
        readFile(Installation.path + "/node.json").flatMap { RunningNode(json: $0) }
    }

    /// The address at which a client reaches the local node, which is loopback if the node is bound
    /// to all interfaces.
    public var reachableAddress: PeerAddress {
        address.isWildcard ? PeerAddress(127, 0, 0, 1, port: address.port) : address
    }
}
