import APIServer
import Diagnosing
import Discovery
import FleetAdministration
import Glibc
import Identity
import Ledger
import Membership
import MeshNode
import MeshSession
import Networking
import Platform
import Primitives
import Runtime
import Store
import Synchronization
import Wire

/// Gathers what a `Diagnosis` needs, as a command's options direct.
struct Checkup {
    let computer: ComputerCondition
    let sight: MeshSight

    /// - Parameter hashesModels: Whether to read every stored piece, which can take minutes.
    init(_ settings: Settings, hashesModels: Bool = false) throws {
        computer = try ComputerCondition(settings, hashesModels: hashesModels)
        sight =
            try (computer.membership.isShutOut ? nil : Self.look(from: computer, settings))
            ?? MeshSight(fleet: settings.report(on: FleetSnapshot()))
    }

    /// Asks the local node, the nodes of `--peer`, or else the other computers of a fleet.
    private static func look(from computer: ComputerCondition, _ settings: Settings) throws
        -> MeshSight?
    {
        guard computer.path != nil || computer.node != nil else { return nil }
        let client = try settings.following(computer.node)
        let contacts: [PeerAddress] =
            if computer.hasPeers {
                try settings.contactNames().flatMap { (try? $0.addresses()) ?? [] }
            } else if let node = computer.node?.reachableAddress ?? settings.nodeAtUsualPort {
                [node]
            } else if client.swarm.isFleet {
                (try? client.ownComputers())?.addresses ?? []
            } else { [] }
        guard !contacts.isEmpty else { return nil }
        var session = try client.joinMesh(through: contacts, isObserver: true)
        let sight = try session.health(within: try settings.seconds(.wait)).map {
            try session.sight($0, settings)
        }
        try session.leave()
        return sight
    }
}

extension MeshSession {
    /// Completes a health report with what the user's computers store.
    mutating func sight(_ report: HealthReport, _ settings: Settings) throws -> MeshSight {
        let fleet = settings.report(on: try takeStock())
        return MeshSight(report, states: loop.node.knownStates, fleet: fleet)
    }
}

/// Keeps the condition of this computer for a display that refreshes.
final class RecentCondition: Sendable {
    private static let lifetime = Interval.seconds(5)

    private let settings: Settings
    private let latest = Mutex<(condition: ComputerCondition?, until: Instant)>((nil, .origin))

    init(_ settings: Settings) { self.settings = settings }

    var current: ComputerCondition? {
        latest.withLock { latest in
            let start = SystemClock.now()
            guard latest.until <= start else { return latest.condition }
            let condition = try? ComputerCondition(settings)
            // Checking a large database may take long, and must not keep a thread busy.
            latest = (condition, start + max(Self.lifetime, SystemClock.now().since(start) * 20))
            return condition
        }
    }
}

extension ComputerCondition {
    fileprivate init(_ settings: Settings, hashesModels: Bool = false) throws {
        let directory = try? settings.dataDirectory()
        self.init(
            directory, other: settings.mesh.data.map { ControlClient(path: $0) } ?? .service,
            announced: directory.flatMap(settings.askedNode)
                ?? (settings.isBesideService ? .ofRunningService : nil))
        guard directory != nil || node != nil else {
            examine()
            return
        }
        if node == nil, settings.nodeAtUsualPort != nil { place = .port }
        let client = try settings.following(node)
        (swarm, hasPeers) = (client.swarm, try !settings.contactNames().isEmpty)
        isInvited = client.mesh.code?.addresses.isEmpty == false
        do {
            membership = try client.membership().map { .status($0.status(of: node?.id)) } ?? .none
        } catch { membership = .unreadable }
        let store = store
        examine(damaged: hashesModels ? store.map(Self.hashPieces) ?? [] : [])
        if settings.isBesideService && directory?.runningNode() == nil
            || directory?.path == Installation.path
        {
            examineServices(isUserInFleet: settings.swarm.isFleet)
        }
        unstoredModels = (node?.models ?? []).filter { (try? store?.model(named: $0)) == nil }
        add(ledgerFindings + serverFindings)
        if presence == nil, settings.command.option(.run) != nil, let directory {
            presence = PresenceReport.measure(try settings.presence(), directory)
        }
    }

    private static func hashPieces(in store: ModelStore) -> [PieceEntry] {
        let pieces = store.models().flatMap(\.manifest.pieces).filter(store.isComplete)
        let byteCount = Set(pieces).reduce(0) { $0 + $1.byteCount }
        if byteCount > 1 << 30 { Console.note("(checking \(size(byteCount)) of stored models)") }
        return store.verify(pieces)
    }

    /// A ledger that works, or that this user may not see, gives no finding.
    private var ledgerFindings: [Finding] {
        guard let path, !EarningsReport.isDenied(path) else { return [] }
        let report = try? EarningsReport(in: path, on: .last ... .last, electricity: Electricity())
        guard report == nil || report?.problem != nil else { return [] }
        let sentence = "Damaged, locked or not writable, so work is not being recorded."
        return [Finding(.ledger, .fault, sentence, "Run bored earnings to see the exact error.")]
    }

    /// Who has the API server's keys, and which of their files are damaged.
    private var serverFindings: [Finding] {
        guard let path else { return [] }
        let isOthers = Files.owner(of: path)?.user != geteuid()
        let report = isOthers ? control?.askServerFaults() : nil
        let faults = report.flatMap(ServerFault.all) ?? ServerFault.all(in: path)
        let sharing = Finding(
            .webUI, .hint, "Shared with the devices that have its key.",
            "To end that, run bored page --unshare.")
        let isShared =
            Files.stamp(path + "/phone-key") != nil && !faults.contains { $0.subject == .webUI }
        return faults + (isShared ? [sharing] : [])
    }
}

extension Settings {
    /// The options with which a client joins the local node's swarm, or that of `--peer`.
    fileprivate func following(_ node: RunningNode?) throws -> Settings {
        guard mesh.peers.isEmpty, let other = node?.swarm, other != swarm else { return self }
        return try Settings.visiting(other, from: mesh.data)
    }

    /// Finds the service's node for users who cannot read its directory.
    fileprivate var nodeAtUsualPort: PeerAddress? {
        mesh.data == nil ? PeerSearch(swarm: swarm, directory: nil).localNode : nil
    }
}
