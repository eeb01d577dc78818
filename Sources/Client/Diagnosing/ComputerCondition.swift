import Glibc
public import Identity
public import Membership
import MeshSession
import Platform
import Primitives
public import Runtime
import Sensors
public import Store
public import Wire
import Workloads

/// What can be found out about this computer without the network. Making one reads files and asks
/// the local node, so a display that refreshes keeps it for a while.
public struct ComputerCondition: Sendable {
    /// How the node that runs on this computer was found.
    public enum NodePlace: Hashable, Sendable {
        /// Through its data directory.
        case folder
        /// The default port is in use, presumably by the system service's node, whose data
        /// directory this user can't read.
        case port
        case none
    }

    public enum Membership: Sendable {
        /// The computer is in no fleet.
        case none
        case status(MembershipStatus)
        case unreadable

        /// Whether the computer is off its household's list, which explains why it is alone.
        public var isDelisted: Bool { if case .status(.delisted) = self { true } else { false } }

        /// Whether the fleet's nodes, even the local one, refuse this user's commands.
        public var isShutOut: Bool {
            switch self {
            case .none: false
            case .status(let status): status.hasEnded
            case .unreadable: true
            }
        }
    }

    /// This user's data directory. Nil if it can't be created or used.
    public let directory: DataDirectory?
    /// The local node, which may be the installed service's.
    public let node: RunningNode?
    /// The way to that node, unless this user may not control it.
    public let control: ControlClient?
    /// The running node's model directory, or the service's, which is readable even by users who
    /// cannot query its node.
    let modelsPath: String
    private let otherPath: String
    public var place: NodePlace
    public var swarm = Swarm.public
    public var membership = Membership.none
    /// Whether the user has named bootstrap peers, or has joined with a code that names some.
    public var hasPeers = false
    public var isInvited = false
    /// The local node's report. Without a node, it may say what one would do.
    public var presence: PresenceReport?
    /// The findings that don't depend on the mesh. Those about a stored model have its digest.
    private(set) var findings: [(model: Digest?, finding: Finding)] = []
    /// The lowest sequence number that the node may sign next, which is a past time.
    private(set) var firstSequence: UInt64 = 0
    private(set) var exposure: Exposure?
    /// The API server, if other computers can reach it.
    private(set) var openServer: RunningServer?
    /// Whether strangers can run a curated swarm's models here.
    private(set) var isLent = false
    /// The models that the local node should serve, but does not store.
    public var unstoredModels: [String] = []

    /// Finds the local node.
    ///
    /// - Parameters:
    ///   - other: Where to look if none runs on `directory`.
    ///   - announced: The node that is known to run if it can't be asked.
    public init(_ directory: DataDirectory?, other: ControlClient, announced: RunningNode?) {
        (self.directory, otherPath) = (directory, other.path)
        if let directory, let own = directory.runningNode() {
            (control, node) = (ControlClient(path: directory.path), own)
            modelsPath = ModelStore(in: directory).path
        } else {
            let running = other.runningNode()
            (control, node) = (running == nil ? nil : other, running ?? announced)
            modelsPath = other.path + "/models"
        }
        place = node == nil ? .none : .folder
        presence = control?.askPresence()
    }

    /// The data directory of the local node, or else this user's.
    public var path: String? { control?.path ?? directory?.path }

    /// The node's model store, or this user's if the node's is missing or unreadable.
    public var store: ModelStore? {
        // The C string outlives the call.
        if unsafe access(modelsPath, R_OK | X_OK) == 0 { return ModelStore(path: modelsPath) }
        return directory.map { ModelStore(in: $0) }
    }

    public mutating func add(_ more: [Finding]) { findings += more.map { (nil, $0) } }

    /// Examines the data directory, the stored models and the CPU.
    ///
    /// - Parameter damaged: The pieces that have just been hashed, and are damaged.
    public mutating func examine(damaged: [PieceEntry] = []) {
        firstSequence = directory?.firstSequence(wallMilliseconds: wallMilliseconds()) ?? 0
        add(directory.map { Diagnosis.data($0.condition()) } ?? [othersDirectory])
        add(activity + warnings + accessFaults + Diagnosis.cpu())
        if let store {
            findings += Diagnosis.damage(in: store, found: damaged)
            add([Diagnosis.store(store.models())])
        }
        openServer = [directory?.path, otherPath].compactMap { $0.flatMap(RunningServer.init) }
            .first(where: \.servesNetwork)
        guard let node else { return }
        let folder = control?.path ?? Installation.path
        exposure = Exposure(of: node, in: folder)
        isLent = CuratedSwarmFiles(in: folder).hasJoined && !AccessAudit(of: folder).hasEndedLending
    }

    /// Asks systemd whether the installed services run.
    ///
    /// - Parameter isUserInFleet: Whether this user's own data directory has joined a fleet.
    public mutating func examineServices(isUserInFleet: Bool) {
        add(["bored-node", "bored-serve"].compactMap(Diagnosis.service))
        if RunningNode.ofInstalledService()?.swarm.isFleet == false, isUserInFleet,
            node?.warnings.contains(where: { $0.subject == .accessFiles && $0.isFault }) != true
        {
            add([Diagnosis.servicesOutsideFleet])
        }
    }

    private var othersDirectory: Finding {
        // The underlying error contains the path, so it is not shown.
        node != nil
            ? Finding(.dataDirectory, .good, "Belongs to another user, whose node is running.")
            : Finding(
                .dataDirectory, .fault, "Cannot be created or used.",
                "Choose a directory that you own with --data. Run bored key to see the exact error."
            )
    }

    private var warnings: [Finding] {
        // The job sandbox may have been installed since the node started.
        (node?.warnings ?? []).filter {
            $0.subject != .jobs || WebAssemblyWorkload.missingRuntime != nil
        }
    }

    /// The node's tensor-parallel groups and disk cache. Without a node, commands keep a cache.
    private var activity: [Finding] {
        let signals = presence?.signals ?? []
        let own = directory.map { DiskCache(in: $0) }
        var cache = signals.first { $0.name == PresenceReport.cacheSignal }?.value
        if control?.path != directory?.path, let count = own?.usage.byteCount, count > 0 {
            cache? += " Your own commands have saved \(sizeText(count)); see bored clear-cache."
        }
        let names = [PresenceReport.groupSignal, PresenceReport.backlogSignal]
        return signals.filter { names.contains($0.name) }
            .map { Finding(.thisNode, .good, $0.value) }
            + ((cache ?? own?.sentence).map { [Finding(.promptCache, .good, $0)] } ?? [])
    }

    /// The damaged access files of this user's data directory that no node has reported.
    private var accessFaults: [Finding] {
        guard let directory else { return [] }
        let reported = node?.warnings.map(\.sentence) ?? []
        var findings = AccessAudit(of: directory.path).faults
            .filter { !reported.contains($0.sentence) }.map {
                Finding(.accessFiles, $0.effect == .none ? .hint : .fault, $0.sentence, $0.remedy)
            }
        do { _ = try directory.roster() } catch {
            findings.append(
                Finding(
                    .accessFiles, .fault,
                    "The file fleet/roster, which has the fleet's key, is damaged.",
                    "Restore it with bored fleet restore. A home fleet also works without it."))
        }
        return findings
    }
}
