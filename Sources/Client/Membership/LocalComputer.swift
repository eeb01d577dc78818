import Discovery
import Glibc
import Identity
public import Platform
import Primitives
import Runtime
public import Store

/// This computer's node, API server and commands, which change their swarm together: the installed
/// services', or else those of the user's data directory.
public struct LocalComputer {
    public enum Scope: Sendable {
        /// The installed services, unless the user names a data directory or runs a node.
        case automatic
        /// The installed services, whose swarm only root can change afterward.
        case services
        case dataDirectory
    }

    /// How long a node may take to start again.
    private static let restartTime = Interval.seconds(30)

    public let isInstalled: Bool
    private let scope: Scope
    private let directory: DataDirectory?
    private let node: ControlClient
    private let note: (String) -> Void
    /// Root's way, which works without a running node.
    private var services: ServiceMembership?

    /// Throws if this user may not move the computer.
    ///
    /// - Parameter note: Shows the user a remark.
    public init(
        _ open: @autoclosure () throws -> DataDirectory, scope: Scope,
        note: @escaping (String) -> Void
    ) throws {
        let directory = scope == .services ? nil : try open()
        (self.directory, self.scope, self.note) = (directory, scope, note)
        isInstalled =
            directory.map {
                scope == .automatic && $0.isDefault && Installation.isPresent
                    && $0.runningNode() == nil
            } ?? true
        node = isInstalled ? .service : ControlClient(path: directory?.path ?? "")
        guard isInstalled else { return }
        if scope != .services, let refusal = node.refusal { throw DataError(refusal) }
        if scope == .services || ServiceSwarm.isChosenByRoot || node.runningNode() == nil {
            services = try ServiceMembership(note: note)
        }
    }

    public var isRunning: Bool { node.runningNode() != nil }
    public var runningNode: RunningNode? { node.runningNode() }
    public var curated: CuratedSwarmFiles { CuratedSwarmFiles(in: node.path) }

    /// Whether the installed service has joined a swarm, or is configured to use one.
    public static var hasServiceJoined: Bool {
        ServiceSwarm.isChosenByRoot || DataDirectory.hasJoined(in: Installation.path)
    }

    /// Throws if the running node would refuse to change its swarm.
    public func requireMovable() throws {
        if scope == .automatic, services == nil, let option = node.runningNode()?.fixingOption {
            throw SwarmSwitch.refusal(for: option)
        }
        if services == nil, node.path == Installation.path, ServiceSwarm.isChosenByRoot, isRunning {
            throw MembershipError.needsRoot
        }
    }

    /// Saves a change. If it is of the computer's own swarm, waits until a running node has moved.
    public func change(_ change: SwarmChange) throws {
        guard !change.isCurated(in: node.path) else { return try lend(change) }
        let before = Files.stamp(node.path + "/node.json")
        let isFixed = scope == .dataDirectory && node.runningNode()?.fixingOption != nil
        // An older node knows only one way to leave.
        let request = change == .leaveOwn && !curated.hasJoined ? .leave : change
        if let services {
            try services.change(change)
        } else if !isFixed, try node.changeSwarm(request.line) {
            try awaitRestart(in: change.code?.swarm ?? .public, after: before)
        } else if let directory, !isInstalled, isFixed || directory.runningNode() == nil {
            try change.save(in: directory)
            if isFixed { note("Restart the local node to apply this.") }
        } else {
            throw Self.silence
        }
        // A swarm that the user joined alone would hide the services'.
        if isInstalled { try directory?.forgetInvitation() }
    }

    /// Erases the cached prompts of the node, the API server and this user.
    public func eraseCaches() throws(DataError) {
        try CacheErasure.erase(directory, includesService: isInstalled)
    }

    private func lend(_ change: SwarmChange) throws {
        if let services {
            try services.act { try $0.lend(to: change.code) }
        } else if !isInstalled {
            try directory?.lend(to: change.code)
        } else if try !node.changeSwarm(change.line) {
            throw Self.silence
        }
        // The running node deletes the second node's key and layers.
        let end = SystemClock.now() + Self.restartTime
        while change == .leave, isRunning, Files.isDirectory(curated.nodePath),
            SystemClock.now() < end
        {
            usleep(100_000)
        }
    }

    private static let silence = DataError(
        "The local node did not respond. Restart it, and try again.")

    private func awaitRestart(in swarm: Swarm, after before: Files.Stamp?) throws {
        let end = SystemClock.now() + Self.restartTime
        // A node lists its models once it has started.
        while Files.stamp(node.path + "/node.json") == before
            || node.runningNode().map({ $0.swarm != swarm || $0.models.isEmpty }) ?? true
        {
            guard SystemClock.now() < end else {
                throw DataError(
                    "The change is saved, but the node has not started again. See bored status.")
            }
            usleep(50_000)
        }
    }
}
